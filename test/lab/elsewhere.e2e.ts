/** A project that was written for another cluster runs unchanged: its volumes, its databases and its LoadBalancers. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFiles } from '../../engine/testing/files.ts'
import { entryOfElsewhere, filesOfElsewhere, sharedPort } from '../support/apps/elsewhere.ts'
import { firstUp, useLab } from '../support/lab-fixture.ts'
import { changedIds } from '../support/run-playbook.ts'

const lab = useLab()

const get = (address: string): Promise<string> =>
  fetch(`http://${address}/`, { signal: AbortSignal.timeout(10_000) }).then(
    response => response.text(),
    (error: Error) => `${address}: ${error.cause ?? error}`,
  )

test(
  'any user writes to its volumes, PostgreSQL starts on both classes, and a LoadBalancer has its own port',
  async () => {
    lab.discard()
    const folder = join(lab.folder, 'elsewhere')
    writeFiles(folder, filesOfElsewhere)
    // The limit shortens a failure; the pods are ready once they have written their files and listen.
    await lab.extend({ apps: { elsewhere: entryOfElsewhere(folder) }, vars: { manifests: { readySeconds: 240 } } })
    const { exit, events } = await lab.up()
    expect.soft(exit, 'exit status of up').toBe(0)

    const node = (await lab.kubectl("get node cp -o jsonpath='{.status.addresses[0].address}'")).trim()
    const page = `${node}:32001 Ana`
    expect.soft(await get(`${node}:32001`), 'the announced address').toBe(page)
    expect.soft(await get(`${node}:${sharedPort}`), "the LoadBalancer's own port").toBe(page)
    const printed = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : [])).join('\n')
    expect.soft(printed).toContain(`${node}:${sharedPort}`)
    expect.soft(await lab.kubectl('get daemonsets --all-namespaces')).not.toMatch(/traefik|speaker/)

    const owners = (paths: string) => `stat -c %u ${paths} 2>&1 | xargs`
    const onWorker = owners('/srv/files/written /srv/volumes/default_local_*/written /srv/volumes/*.filled/written')
    expect.soft((await lab.on('worker1', onWorker)).trim()).toBe('1000 1000 1000')
    const onStorage = owners('/mnt/nfs-share/volumes/claims/default_shared_*/written')
    expect.soft((await lab.on('nfs', onStorage)).trim()).toBe('1000')
    for (const name of ['db-local', 'db-nfs']) {
      const query = `exec deploy/${name} -- psql -h /tmp -U postgres -qAtc 'create table t as select 7; table t'`
      expect.soft((await lab.kubectl(query).catch(String)).trim(), name).toBe('7')
    }

    const forward = lab.start('forward')
    await forward.until(event => event.type === 'notice' && !!event.data?.forwards)
    for (const port of [32001, sharedPort, sharedPort + 1])
      expect.soft(await get(`127.0.0.1:${port}`), `port ${port} of forward`).toBe(page)
    forward.kill('SIGINT')
    await forward.done

    expect.soft(changedIds(await lab.succeed('up')), 'changes of a second up').toEqual([])
    expect.soft(await lab.verify('volumes')).toEqual(['S5-05'])
  },
  firstUp,
)
