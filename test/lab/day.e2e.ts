/**
 * A day with the default lab: the file manager's client and two PostgreSQL databases write all the time, while backups are
 * made, things are deleted, and the laptop sleeps, loses power, and reboots with a full disk.
 * Arguments: `--backups N`, `--faults N`, `--seed N`.
 */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { afterAll, expect } from 'vitest'
import { labLayout } from '../../engine/state/layout.ts'
import { runTool } from '../../kube/images/tool.ts'
import { recordedProcess } from '../../providers/local/host-process.ts'
import { DatabaseUser, onNfs, onNode, readIdsInBackup, writeDatabases } from '../support/day/database.ts'
import { useLaptop } from '../support/day/laptop.ts'
import { addressOf, causesIn, FileUser, followNext, warningsIn } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { randomFrom } from '../support/random.ts'
import { project } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const number = (fallback: number) => ({ type: 'string', default: String(fallback) }) as const
const { values } = parseArgs({ options: { backups: number(3), faults: number(4), seed: number(1) } })
const lab = useNewLab({ name: 'day', from: 'local' })
const laptop = await useLaptop(lab)
const hosts = ['cp', 'worker1', 'worker2', 'worker3', 'nfs']
const places = [onNode, onNfs]
const files = new FileUser(lab)
let databases: readonly DatabaseUser[] = []
let uploading: Promise<void> | undefined
let isDayOver = false

async function stopUsers(): Promise<void> {
  isDayOver = true
  await Promise.all([uploading, ...databases.map(database => database.stop())])
}
afterAll(stopUsers)

async function keepUploading(): Promise<void> {
  // A failed upload was not acknowledged, which is all that counts.
  while (!isDayOver)
    await files.upload().then(
      () => sleep(5000),
      () => sleep(5000),
    )
}

const countWrites = (): readonly number[] => [files, ...databases].map(({ acknowledged }) => acknowledged.length)

/** The users' verdict: each can write again, and reads back all that was acknowledged. */
async function expectWorkingLab(): Promise<void> {
  const before = countWrites()
  const haveWritten = () => countWrites().map((count, index) => count > (before[index] ?? 0))
  await expect.poll(haveWritten, { timeout: minutes(3) }).not.toContain(false)
  expect(await files.findLost(), 'lost files').toEqual([])
  for (const database of databases) {
    const acknowledged = [...database.acknowledged]
    const ids = await database.readIds()
    expect(
      acknowledged.filter(id => !ids.has(id)),
      'lost rows',
    ).toEqual([])
  }
  say(`acknowledged so far: ${countWrites().join(', ')}`)
}

step(
  'the lab is built, and its users write',
  async () => {
    await lab.succeed('up', '--yes')
    for (const { host, folder } of places) await lab.on(host, `install -d -o 10001 -g 10001 ${folder}`)
    await writeDatabases(join(lab.folder, 'notes'), await addressOf(lab, 'nfs'))
    await lab.extend({ apps: { notes: './notes' } })
    await lab.succeed('up', '--yes')
    const node = await addressOf(lab, 'worker3')
    databases = places.map(place => new DatabaseUser(node, place))
    uploading = keepUploading()
    await expectWorkingLab()
  },
  firstUp,
)

const andamio = (...args: readonly string[]) =>
  runTool(process.execPath, [join(project, 'playbooks/lib/cli.mjs'), ...args], { env: lab.env, timeoutSeconds: 120 })

step('the everyday commands work while they write', async () => {
  expect(causesIn(await lab.succeed('status')), 'causes in a healthy lab').toEqual([])
  await lab.succeed('up', '--check')
  expect(await andamio('list')).toContain(lab.name)
  expect(await andamio('kubectl', '--inventory', lab.inventory, 'get', 'pods', '-A')).toContain('server-deployment')
  const forward = lab.start('forward')
  expect(await forward.until(event => event.type === 'notice' && !!event.data?.forwards), 'forwards').toBeDefined()
  forward.kill('SIGINT')
  await forward.done
  await lab.succeed('verify')
  expect(await lab.on('nfs', 'ls -AR /mnt/nfs-share'), 'the export after verify').not.toMatch(/verify-|\.token-/)
  await expectWorkingLab()
})

const key = join(lab.env.XDG_CONFIG_HOME, 'andamio/backup.key')
const countRestarts = () => lab.kubectl(`get pods -A -o jsonpath='{..containerStatuses[*].restartCount}'`)

async function backUp(name: string) {
  const file = join(lab.folder, name)
  await rm(file, { force: true })
  return {
    file,
    rows: databases.map(({ acknowledged }) => [...acknowledged]),
    names: [...files.acknowledged],
    result: await lab.succeed('backup', '--out', file),
  }
}

step('every backup has databases that start, with all rows that were acknowledged before it', async () => {
  const restarts = await countRestarts()
  const pauses: number[] = []
  for (let count = 0; count < Number(values.backups); count++) {
    const { file, rows, result } = await backUp('daily.tar.age')
    expect(
      warningsIn(result).filter(text => !text.startsWith('Created the key')),
      'warnings',
    ).toEqual([])
    pauses.push(...result.events.flatMap(event => (event.type === 'notice' && Number(event.data?.pauseSeconds)) || []))
    for (const [index, place] of places.entries()) {
      const ids = await readIdsInBackup(file, key, place)
      expect(
        rows[index]?.filter(id => !ids.has(id)),
        `rows that the copy of ${place.name} lacks`,
      ).toEqual([])
    }
  }
  say(`figure: longest of ${pauses.length} pauses: ${Math.max(...pauses).toFixed(1)} s`)
  expect(await countRestarts(), 'restarts of containers').toBe(restarts)
  await expectWorkingLab()
})

step('pods resume if the backup is killed during their pause', async () => {
  const file = join(lab.folder, 'killed.tar.age')
  const backup = lab.start('backup', '--out', file)
  await lab.on(
    onNode.host,
    'until grep -qsrx 1 --include cgroup.freeze /sys/fs/cgroup/kubepods.slice; do sleep 0.1; done',
    120,
  )
  backup.kill('SIGKILL')
  await backup.done
  await expectWorkingLab()
})

type Fault = readonly [title: string, cause: () => Promise<unknown>]

/** From the plan: each unit that runs, and each object. Without volumes, whose deletion has no effect while they are bound. */
async function listFaults(): Promise<readonly Fault[]> {
  const { events } = await lab.succeed('up', '--check')
  const listActive = (host: string) => lab.on(host, 'systemctl list-units --state active --plain --no-legend --full')
  const active = Object.fromEntries(await Promise.all(hosts.map(async host => [host, await listActive(host)])))
  return events.flatMap((event): readonly Fault[] => {
    if (event.type !== 'resource.end') return []
    const { host, kind, id } = event
    if (kind === 'systemd-unit' && active[host].includes(`${id} `))
      return [[`stop ${id} on ${host}`, () => lab.on(host, `systemctl stop ${id}`)]]
    const [, type = '', namespace, name] = /^(\w+) (?:(.+)\/)?(.+)$/.exec(id) ?? []
    if (kind !== 'manifest' || type === 'PersistentVolume') return []
    const flags = `${namespace ? `-n ${namespace}` : ''} --wait=${type !== 'PersistentVolumeClaim'}`
    return [[`delete ${id}`, () => lab.kubectl(`delete ${type} ${name} ${flags}`)] as const]
  })
}

async function expectPulls(): Promise<void> {
  const image = await lab.kubectl(`get deployment ${onNode.name} -o jsonpath='{..containers[0].image}'`)
  const flags = `--image-pull-policy Always --restart Never --overrides '{"spec":{"nodeName":"${onNode.host}"}}'`
  await lab.kubectl(`run pull --image ${image.trim()} ${flags} --command -- true`)
  await lab.kubectl(`wait pod pull --for 'jsonpath={.status.phase}=Succeeded' --timeout 2m`)
  await lab.kubectl('delete pod pull')
}

step(
  'status notices what is stopped or deleted, and its advice repairs it',
  async () => {
    const faults = (await listFaults()).toSorted(([one], [other]) => one.localeCompare(other))
    const random = randomFrom(Number(values.seed))
    say(`${faults.length} faults in the plan`)
    for (let count = 0; count < Number(values.faults) && faults.length > 0; count++)
      for (const [title, cause] of faults.splice(Math.floor(random() * faults.length), 1)) {
        say(`--- ${title}`)
        await cause()
        const status = await lab.run('status')
        if (status.exit === 0) {
          // Such as without a PodDisruptionBudget: that is only a warning, so the lab must work as it is.
          expect(causesIn(status), `warnings of status after: ${title}`).not.toEqual([])
          await Promise.all([expectWorkingLab(), expectPulls()])
          await lab.succeed('up')
        } else await followNext(lab, status)
        await Promise.all([expectWorkingLab(), expectPulls()])
      }
  },
  minutes(29),
)

step("a database's deleted claim gets its files back by the advice of status", async () => {
  await lab.kubectl(`delete pvc ${onNode.name} --wait=false`)
  await followNext(lab, await lab.run('status'))
  await expectWorkingLab()
})

step('after the laptop has slept, status names the clocks and up sets them', async () => {
  const groups = await Promise.all(hosts.map(host => recordedProcess(labLayout(lab.stateFolder).host(host))))
  const signal = (name: string) => groups.map(group => group && process.kill(-group.pid, name))
  // A suspend also stops the hosts' monotonic clock; a signal cannot, so the time of day is set back afterwards.
  signal('SIGSTOP')
  await sleep(45_000).finally(() => signal('SIGCONT'))
  await Promise.all(hosts.map(host => lab.on(host, 'date -s "-10 min"')))
  expect(causesIn(await lab.run('status')).map(({ part }) => part)).toContain('The clock of nfs')
  const { file } = await backUp('late.tar.age')
  await lab.kubectl('create configmap after-sleep')
  await lab.succeed('up')
  const losses = warningsIn(await lab.run('restore', file, '--check')).join('\n')
  await lab.kubectl('delete configmap after-sleep')
  expect(losses, 'what is newer than a backup with late clocks').toContain('ConfigMap default/after-sleep')
  await expect.poll(async () => causesIn(await lab.run('status')), { timeout: minutes(3) }).toEqual([])
  await expectWorkingLab()
})

step('status names an NFS server that hangs, and its advice repairs it', async () => {
  // Takes the place of the server's threads: it accepts connections, and never reads from them.
  await lab.on('nfs', 'rpc.nfsd 0; systemd-run --unit hang systemd-socket-activate --listen 2049 sleep infinity')
  const status = await lab.run('status')
  await lab.on('nfs', 'systemctl stop hang')
  expect(causesIn(status)[0]?.text).toBe('/mnt/nfs-share on nfs is exported, but the NFS server does not answer')
  expect(status.exit, 'exit status of status').toBe(70)
  figure('status while NFS hangs', status.seconds, { atMost: 20 }, 's')
  await followNext(lab, status)
  await expectWorkingLab()
})

step("with this machine's disk nearly full, status warns, and a backup fails without a copy on it", async () => {
  const file = join(lab.folder, 'full.tar.age')
  await rm(file, { force: true })
  await laptop.fillDisk(5e8)
  const [status, backup] = [await lab.run('status'), await lab.run('backup', '--out', file).finally(laptop.freeDisk)]
  expect(causesIn(status)).toMatchObject([{ part: 'the disk of this machine', isWarning: true }])
  expect([backup.exit, backup.end?.failure?.code]).toEqual([70, 'backup-incomplete'])
  expect(backup.end?.failure?.cause).toContain('a consistent copy of nfs:/mnt/nfs-share: this machine has no room')
  expect(existsSync(file), 'the file is kept').toBe(true)
  await expectWorkingLab()
})

step('up and verify pass while running containers seem older than the boot, as after a corrected clock', async () => {
  // An earlier step has set the clocks back and forth. A real sleep only leads to the step forward, which moves the time of
  // the boot. This machine's clock cannot follow, so the difference is allowed.
  await lab.extend({ apps: { notes: './notes' }, vars: { base: { maxClockSkewSeconds: 3600 } } })
  await Promise.all(hosts.map(host => lab.on(host, 'date -s "+30 min"')))
  await lab.succeed('up')
  await lab.succeed('verify', '--id', 'S1-A1')
  await lab.extend({ apps: { notes: './notes' } })
  await lab.succeed('up')
  // The node controller's grace period is 50 s.
  await expect(lab.kubectl('wait node/worker1 --for condition=Ready=Unknown --timeout 60s')).rejects.toThrow(
    'timed out',
  )
  await expectWorkingLab()
})

step('a power cut, and a reboot with little free disk, lose nothing that was acknowledged', async () => {
  await Promise.all(hosts.map(host => lab.killHost(host)))
  await laptop.reboot()
  await laptop.fillDisk(2e9)
  expect((await lab.run('status')).exit, 'exit status of status').toBe(69)
  await lab.succeed('up')
  await expectWorkingLab()
  await laptop.freeDisk()
})

step('stop and up lose nothing', async () => {
  await lab.succeed('stop')
  await lab.succeed('up')
  await expectWorkingLab()
})

step('a backup under writes is restored', async () => {
  const { file, rows, names } = await backUp('last.tar.age')
  await stopUsers()
  await lab.succeed('restore', file, '--yes')
  expect(await files.findLost(names), 'lost files').toEqual([])
  for (const [index, database] of databases.entries()) {
    const ids = await database.readIds()
    expect(
      rows[index]?.filter(id => !ids.has(id)),
      'lost rows',
    ).toEqual([])
  }
})
