/** A LoadBalancer answers where `up` says, without MetalLB, for the sources that it names, and after work with kubectl. */
import { Resolver } from 'node:dns/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { expect, test, vi } from 'vitest'
import { writeFiles } from '../../engine/testing/files.ts'
import { deployment, objectOf, textOf } from '../../kube/manifest/testing/objects.ts'
import { firstUp, useLab } from '../support/lab-fixture.ts'
import { changedIds } from '../support/run-playbook.ts'

const lab = useLab()

/** Like `expect.poll`, but the test goes on after a failure. */
async function expectSoon(what: string, read: () => Promise<unknown>, wanted: unknown): Promise<void> {
  const isThere = async () => isDeepStrictEqual(await read().catch(String), wanted)
  await vi.waitUntil(isThere, { timeout: 30_000, interval: 500 }).catch(() => undefined)
  expect.soft(await read().catch(String), what).toEqual(wanted)
}

const balancer = (name: string, ports: readonly number[], spec: object = {}) =>
  objectOf('v1', 'Service', name, {
    spec: {
      type: 'LoadBalancer',
      selector: { app: 'web' },
      ports: ports.map(port => ({ name: `http-${port}`, port, targetPort: 8080 })),
      ...spec,
    },
  })

/** The status of the probe's health page, or 0 if there is no answer. */
const get = (address: string): Promise<number> =>
  fetch(`http://${address}/healthz`, { headers: { connection: 'close' }, signal: AbortSignal.timeout(5000) }).then(
    ({ status }) => status,
    () => 0,
  )

const read = async (object: string, path: string): Promise<string> =>
  (await lab.kubectl(`get ${object} -o jsonpath='{${path}}'`)).trim()

const apply = (object: object) => lab.kubectl(`apply -f - <<'EOF'\n${JSON.stringify(object)}\nEOF`)

test(
  'it has its own ports, its source ranges hold, and it takes no port of the node',
  async () => {
    lab.discard()
    const [node, worker] = (await read('nodes cp worker1', '..status.addresses[0].address')).split(' ')
    const image = await read('-n probe deployment probe', '..containers[0].image')
    const readinessProbe = { httpGet: { path: '/healthz', port: 8080 }, periodSeconds: 1 }
    const web = balancer('web', [80, 18080])
    const objects = [
      deployment('web', { container: { image, args: ['-folder=/dev/shm', '-limit=0'], readinessProbe } }),
      web,
      balancer('second', [80]),
      balancer('local', [18081], { externalTrafficPolicy: 'Local' }),
      balancer('closed', [18082], { loadBalancerSourceRanges: [`${worker}/32`] }),
      balancer('bastion', [22], { loadBalancerSourceRanges: [`${worker}/32`] }),
    ]
    const folder = join(lab.folder, 'shop')
    writeFiles(folder, { 'all.yaml': textOf(objects) })
    const checks = ['web', 'local', 'closed'].map(name => ({ http: `service/${name}`, path: '/healthz' }))
    await lab.extend({ apps: { shop: { folder, test: checks } } })
    const { exit, events } = await lab.up()
    expect.soft(exit, 'exit status of up').toBe(0)

    const printed = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : [])).join('\n')
    const addressOf = (name: string) => new RegExp(`http://(\\S+) for default/${name}\\b`).exec(printed)?.[1] ?? ''
    const second = `${node}:${await read('service second', '..nodePort')}`
    expect
      .soft(['web', 'second', 'local', 'closed', 'bastion'].map(addressOf), printed)
      .toEqual([`${node}:80`, second, `${node}:18081`, `${node}:18082`, expect.stringMatching(/^127\.0\.0\.1:/)])
    const addresses = [`${node}:80`, `${node}:18080`, second, `${node}:18081`, `${node}:18082`]
    expect.soft(await Promise.all(addresses.map(get))).toEqual([200, 200, 200, 200, 0])
    const request = `curl -s -m 5 -o /dev/null -w '%{http_code}' http://${node}:18082/healthz || :`
    expect.soft([await lab.on('worker1', request), await lab.on('nfs', request)]).toEqual(['200', '000'])
    expect.soft(await read('services', '..ingress[*].ip')).toBe(Array(3).fill(node).join(' '))
    expect.soft(await lab.kubectl('get services,daemonsets -A -o yaml')).not.toMatch(/externalIPs|speaker/)

    const again = await lab.up()
    expect.soft([again.exit, changedIds(again)], 'a second up').toEqual([0, []])
    for (const command of ['status', 'drift']) expect.soft((await lab.run(command)).exit, command).toBe(0)

    const forward = lab.start('forward')
    await forward.until(event => event.type === 'notice' && !!event.data?.forwards)
    expect.soft(await Promise.all([addressOf('bastion'), '127.0.0.1:18081'].map(get)), 'forward').toEqual([200, 200])
    forward.kill('SIGINT')
    await forward.done

    await apply(web)
    expect.soft(await get(`${node}:80`), 'after kubectl apply').toBe(200)
    await lab.kubectl('delete service web')
    await expectSoon('after kubectl delete', () => get(`${node}:80`), 0)
    await apply(web)
    await expectSoon('after it is created again', () => get(`${node}:80`), 200)

    const dns = { selector: { 'k8s-app': 'kube-dns' }, ports: [{ port: 18053, targetPort: 53, protocol: 'UDP' }] }
    await apply({ ...balancer('dns', [], dns), metadata: { name: 'dns', namespace: 'kube-system' } })
    const resolver = new Resolver({ timeout: 2000, tries: 1 })
    resolver.setServers([`${node}:18053`])
    const clusterIp = await read('service web', '.spec.clusterIP')
    await expectSoon('UDP', () => resolver.resolve4('web.default.svc.cluster.local'), [clusterIp])

    // Each of these commands logs in with SSH, and connects to the API server.
    await apply(balancer('web', [22, 6443]))
    const readMessage = () => read('service web', '..conditions[0].message')
    await expectSoon('a port of the node', readMessage, 'the port 22/TCP belongs to the node')
    await lab.succeed('stop')
    expect.soft((await lab.up()).exit, 'up after stop').toBe(0)
    expect(await Promise.all(addresses.map(get)), 'after stop and up').toEqual([200, 200, 200, 200, 0])
  },
  firstUp,
)
