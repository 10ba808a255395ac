/**
 * The life of a lab on this machine: check, up, up again, verify, a backup, a student's slips, a worker that dies, a worker
 * that is added and removed, down, nothing left. The test needs root, and the lab is an ordinary user's, who builds only its
 * images. With the argument `root`, it is root's; with `trixie`, the hosts run Debian 13.
 */

import assert from 'node:assert'
import { join } from 'node:path'
import { expect } from 'vitest'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { httpStatus } from '../../engine/process/daemon.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { runTool } from '../../kube/images/tool.ts'
import { listUndeclared } from '../../lab/state/entries.ts'
import { stepsToBuild } from '../../mirror/build-mirror.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { mirrorSteps } from '../../mirror/steps.ts'
import { causesIn, FileUser, followNext, warningsIn } from '../support/day/student.ts'
import { readExecLog } from '../support/exec-log.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { changedIds, type PlaybookResult, secondsOfPlay } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const isTrixie = process.argv.includes('trixie')
const user = process.argv.includes('root') ? undefined : useOrdinaryUser([...wholeMirror, crictlProgram], 'student')
const lab = useNewLab({ name: 'e2e', from: 'local', user, inventory: isTrixie ? { local: { release: 'trixie' } } : {} })
const hosts = ['cp', 'worker1', 'worker2', 'worker3', 'nfs']
const up = (...args: readonly string[]): Promise<PlaybookResult> => lab.run('up', ...args)

let predicted: string[] = []

step('check without a lab shows a complete plan, and creates nothing', async () => {
  const look = await up('--check')
  expect(look.exit, 'exit status').toBe(2)
  predicted = changedIds(look)
  assert(predicted.length > 50, `check shows a complete plan (${predicted.length} changes)`)
  expect(await lab.listLeftovers(), 'files that check created').toEqual([])
  figure('up --check on a bare machine', look.end?.seconds ?? 99, { atMost: 2 }, 's')
})

step(
  'up makes the predicted changes, and no others',
  async () => {
    const missing = await stepsToBuild(cacheFolder())
    const first = await up()
    expect(first.exit, 'exit status').toBe(0)
    expect.soft(changedIds(first), 'actual and predicted changes').toEqual(predicted)
    expect.soft(warningsIn(first).join('\n')).not.toContain('not confined')
    const mirror = secondsOfPlay(first, 'Build the mirror')
    figure(`mirror, ${missing.length} of ${mirrorSteps.length} steps to build`, mirror / 60, { atMost: 30 }, 'min')
    figure('first up, mirror built', (first.seconds - mirror) / 60, { atMost: 15 }, 'min')
  },
  firstUp,
)

step('the hosts run their release of Debian, without failed units', async () => {
  for (const host of hosts)
    expect(await lab.on(host, '. /etc/os-release; echo "$VERSION_ID"; systemctl --failed --quiet'), host).toBe(
      isTrixie ? '13\n' : '12\n',
    )
})

step('up again changes nothing', async () => {
  const log = join(lab.folder, 'second-up.log')
  const second = await up('--exec-log', log)
  expect(second.exit, 'exit status').toBe(0)
  figure('changes of a second up', changedIds(second).length, { atMost: 0 }, 'changes')
  figure('mutating commands of a second up', (await readExecLog(log)).writes.length, { atMost: 0 }, 'commands')
  const visits = second.events.filter(event => event.type === 'play.start').flatMap(event => event.hosts).length
  const ready = second.events.filter(event => event.type === 'host.ready').length
  figure(
    'round trips beyond one per target and play and one per host',
    (second.end?.roundTrips ?? 1e6) - visits - ready,
    { atMost: 0 },
    'round trips',
  )
})

step('check finds no changes', async () => {
  expect((await up('--check')).exit, 'exit status').toBe(0)
})

step('verify passes', async () => {
  const verified = await lab.run('verify')
  expect(verified.exit, 'exit status').toBe(0)
  expect(verified.events.filter(event => event.type === 'check.end' && event.passed).length).toBeGreaterThan(10)
  expect.soft(JSON.stringify(verified.events)).not.toMatch(/checked as root|keeps an earlier image/)
})

const files = new FileUser(lab)

step('a backup right after an upload has the file, and no warning', async () => {
  await files.upload()
  const file = join(lab.folder, 'lab.tar.age')
  const warnings = warningsIn(await lab.succeed('backup', '--out', file))
  expect(warnings.filter(text => !text.startsWith('Created the key'))).toEqual([])
  const key = join(lab.env.XDG_CONFIG_HOME, 'andamio/backup.key')
  const names = await runTool('sh', ['-c', 'age -d -i "$0" "$1" | tar -t', key, file], { timeoutSeconds: 120 })
  expect(names).toContain(`/FileManagerDir/${files.acknowledged[0]}\n`)
  expect(names).not.toContain('/verify-')
})

step('status names what a student has stopped or deleted, and up repairs it', async () => {
  expect(causesIn(await lab.succeed('status')), 'causes in a healthy lab').toEqual([])
  await lab.kubectl('delete namespace probe')
  await lab.kubectl('scale deployment server-deployment --replicas 0')
  await lab.on('nfs', 'systemctl stop docker-registry-pull; date -s "-10 min"')
  const status = await lab.run('status')
  expect(status.exit, 'exit status').toBe(70)
  expect(causesIn(status).map(({ text }) => text)).toEqual([
    'docker-registry-pull on nfs is stopped',
    expect.stringMatching(/^The clock of nfs is (59|60)\d s behind$/),
    'Namespace probe does not exist',
    'Deployment default/server-deployment is scaled to 0',
  ])
  await followNext(lab, status)
  expect(await files.findLost(), 'lost files').toEqual([])
})

step('up restarts a worker that died', async () => {
  await lab.killHost('worker2')
  expect((await up()).exit, 'exit status of the up that restarts it').toBe(0)
  figure('changes of the next up', changedIds(await up()).length, { atMost: 0 }, 'changes')
  expect((await lab.run('verify')).exit, 'exit status of verify').toBe(0)
})

step('a worker that is removed and created again at once joins, although its earlier node is still Ready', async () => {
  await lab.removeHost('worker3')
  expect(changedIds(await lab.succeed('up'))).toContain('worker3 kubeadm-join worker3')
})

step('adding a worker changes no other host except for the export', async () => {
  await lab.extend({ hosts: { worker4: smallHosts.worker1 } })
  const added = await up()
  expect(added.exit, 'exit status').toBe(0)
  const elsewhere = changedIds(added).filter(id => hosts.includes(id.split(' ')[0] ?? ''))
  expect(
    elsewhere.filter(id => !id.startsWith('nfs nfs-export ')),
    'changes on other hosts',
  ).toEqual([])
})

step('a worker can be removed again', async () => {
  await lab.rewrite()
  const predicted = changedIds(await up('--check'))
  const removed = await up('--yes')
  expect(removed.exit, 'exit status').toBe(0)
  expect(changedIds(removed), 'actual and predicted changes').toEqual(predicted)
  const place = (wanted: string) =>
    removed.events.findIndex(
      event => event.type === 'resource.end' && event.kind === wanted && event.outcome === 'changed',
    )
  assert(
    place('only-nodes') >= 0 && place('only-nodes') < place('nfs-export'),
    'the storage access ends after its node was drained, not before',
  )
  figure('changes of the next up', changedIds(await up()).length, { atMost: 0 }, 'changes')
})

step('a student has tools on the nodes, a namespace that lasts, and ports in the background', async () => {
  const andamio = (name: string, ...args: readonly string[]) =>
    runScript(lab.within, sh`node playbooks/lib/cli.mjs ${name} --inventory ${lab.inventory} ${args}`)
  const onNode =
    'which vim nano less jq wget nslookup nc k etcdctl && etcdutl version && sudo crictl ps && kubectl get nodes'
  expect.soft(await andamio('ssh', 'cp', '--', onNode).catch(String)).toMatch(/kube-apiserver.*worker1 +Ready/s)

  await andamio('kubectl', 'config', 'set-context', '--current', '--namespace=kube-system')
  expect.soft(await andamio('kubectl', 'get', 'deployments')).toContain('coredns')

  // It stays, for `down` to end it.
  const port = await findFreePort()
  await lab.succeed('forward', '--background', `${port}:30080`)
  await expect.poll(() => httpStatus(`http://127.0.0.1:${port}/healthz`)).toBe(200)
})

step('every entry of the state folder is declared', async () => {
  expect(listUndeclared(lab.stateFolder, ['file-manager'])).toEqual([])
})

step('down leaves nothing', async () => {
  await lab.down()
  await expect.poll(() => user?.listProcesses() ?? []).toEqual([])
})
