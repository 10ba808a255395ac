/**
 * Every drill is injected, `status` names its cause, the judge refuses it, and after the undo nothing differs and no
 * data is lost. Needs root.
 *
 * npm run e2e -- drills  [--inventory NAME] [--drift-each]
 * It builds the lab of inventory/ha.yaml, unless `--inventory` names one that is up.
 * Nothing repairs a difference between the drills, so one `drift` at the end finds it; `--drift-each` also finds its drill.
 */

import assert from 'node:assert'
import { randomUUID } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { drills } from '../../course/commands/drill/catalog.ts'
import type { Notice } from '../../engine/report/events.ts'
import type { ReportedCause } from '../../lab/commands/status/status.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds, type PlaybookResult, startCommand } from '../support/run-playbook.ts'

const { values } = parseArgs({ options: { inventory: { type: 'string' }, 'drift-each': { type: 'boolean' } } })

/** What `status` must say of each drill, and in its next command. */
const expected: Readonly<Record<string, RegExp>> = {
  'api-server': /^kube-apiserver on \S+ has no manifest .* mv /,
  'api-down': /^kube-apiserver on \S+ has no manifest .* mv /,
  'etcd-member': /^etcd on \S+ has no manifest .* mv /,
  'etcd-quorum': /^etcd on \S+ has no manifest .* mv /,
  leader: /^kube-scheduler on \S+ has no manifest .* mv /,
  scheduler: /^kube-scheduler on \S+ .*unknown flag: --kubeconfg .*kube-scheduler.yaml$/,
  'controller-manager': /^kube-controller-manager on \S+ has no manifest .* mv /,
  cordon: /^Node \S+ is cordoned.* uncordon /,
  requests: /^Deployment kube-system\/coredns: .*Insufficient cpu.* describe pod /,
  worker: /^Host \S+ is powered off .*up/,
  kubelet: /^kubelet on \S+ is stopped.* systemctl start kubelet$/,
  containerd: /^containerd on \S+ is stopped.* systemctl start containerd$/,
  'service-selector': /^Service \S+ has no endpoints: .*-old matches no pod .* --show-labels$/,
  'service-port': /^Service \S+ forwards port \d+ to targetPort 8088, on which nothing listens.* edit service /,
  forwarding: /^IP forwarding is off .* sysctl /,
  'dns-replicas': /^CoreDNS is scaled to 0 .* scale deployment coredns /,
  'dns-service': /^Service kube-system\/kube-dns has no endpoints/,
}

const own = values.inventory ? undefined : useNewLab({ name: 'drills', from: 'ha' })
const env = own?.env
const inventory = ['--inventory', values.inventory ?? own?.inventory ?? '']

const start = (command: string, ...args: readonly string[]) =>
  startCommand(command, [process.execPath, 'playbooks/lib/cli.mjs', command, '--json', ...inventory, ...args], env)
const andamio = (command: string, ...args: readonly string[]) => start(command, ...args).done

const dataOf = ({ events }: PlaybookResult): readonly NonNullable<Notice['data']>[] =>
  events.flatMap(event => (event.type === 'notice' && event.data ? [event.data] : []))
const causesOf = (result: PlaybookResult) =>
  dataOf(result).flatMap(({ cause }) => (cause as ReportedCause | undefined) ?? [])
const codeOf = ({ end }: PlaybookResult) => end?.failure?.code

async function succeed(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await andamio(command, ...args)
  expect(result.exit, `exit status of ${command} ${args.join(' ')}`).toBe(0)
  return result
}

const word = randomUUID()
const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'
const file = '/srv/drills-proof'

/** Runs one script on every host, and another on the control planes too. Returns the different outputs. */
async function onHosts(everywhere: string, onControlPlanes: string): Promise<readonly unknown[]> {
  const script = `set -e; ${everywhere}; if [ -e /etc/kubernetes/admin.conf ]; then ${onControlPlanes}; fi`
  return dataOf(await succeed('exec', 'all', '--', script)).map(({ output }) => String(output).trim())
}

const storeData = () =>
  onHosts(
    `echo ${word} >${file}; sync`,
    `${kubectl} create secret generic "drills-proof-$(hostname)" --from-literal word=${word} >/dev/null`,
  )

const removeData = () =>
  onHosts(`rm -f ${file}`, `${kubectl} delete secret "drills-proof-$(hostname)" --ignore-not-found`)

async function nothingDiffers(): Promise<void> {
  const drift = await andamio('drift')
  expect([drift.exit, changedIds(drift)], 'exit status of drift, and its differences').toEqual([0, []])
  const read = `${kubectl} get secret "drills-proof-$(hostname)" --output 'jsonpath={.data.word}' | base64 -d`
  const outputs = await onHosts(`cat ${file}`, read)
  assert(outputs.includes(`${word}\n${word}`), 'the Secrets and the files are as they were')
  assert(
    outputs.every(output => output === word || output === `${word}\n${word}`),
    `no host differs: ${outputs}`,
  )
}

const afterUndo = async () => (values['drift-each'] ? nothingDiffers() : undefined)

/** On a busy lab, a pod may take two minutes to start, and `status` one. */
const patienceSeconds = 180

/** A crashing program needs a moment to write its error, and a pod to be refused by the scheduler. */
async function named(name: string): Promise<readonly ReportedCause[]> {
  const isExpected = ({ text, next }: ReportedCause) => expected[name]?.test(`${text} ${next}`)
  const end = performance.now() + patienceSeconds * 1000
  for (;;) {
    const status = await andamio('status')
    const causes = causesOf(status).filter(({ isWarning, ...cause }) => !isWarning || isExpected(cause))
    if (causes.length > 0 && causes.every(isExpected)) {
      say(`${name}: status took ${status.seconds.toFixed(1)} s and ended with ${status.exit}`)
      return causes
    }
    assert(performance.now() < end, `status names ${name} and nothing else: ${JSON.stringify(causes)}`)
  }
}

/** Repeats a command while the lab is not ready: after a drill, or on a busy machine, a pod may fail a probe. */
async function onceReady(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const end = performance.now() + patienceSeconds * 1000
  for (;;) {
    const result = await andamio(command, ...args)
    if (codeOf(result) !== 'lab-not-ready' || performance.now() > end) return result
    say(`the lab is not ready for ${command} yet`)
  }
}

const inject = (...args: readonly string[]) => onceReady('drill', ...args)

async function injectAndUndo(name: string): Promise<void> {
  const injected = await inject(name, '--yes')
  expect(injected.exit, 'exit status of the drill').toBe(0)
  const [, judged] = await Promise.all([named(name), andamio('drill', 'judge')])
  expect(codeOf(judged), 'the verdict before the undo').toBe('drill-not-repaired')
  const undone = await succeed('drill', 'undo')
  say(`${name}: injected in ${injected.seconds.toFixed(0)} s, undone in ${undone.seconds.toFixed(0)} s`)
  await afterUndo()
}

async function repairByStatus(): Promise<void> {
  const name = 'controller-manager'
  expect((await inject(name, '--check')).exit, 'exit status of --check').toBe(2)
  await succeed('drill', name, '--yes')
  expect(dataOf(await succeed('drill', 'hint')).filter(({ hint }) => hint).length, 'hints').toBe(1)
  for (const { next } of await named(name))
    expect((await startCommand('next', ['sh', '-c', `${next} >&2`], env).done).exit, `exit status of ${next}`).toBe(0)
  expect(dataOf(await succeed('drill', 'judge')).at(-1)?.drill, 'the drill that the judge reveals').toEqual(name)
  await afterUndo()
}

async function badInput(): Promise<void> {
  expect(codeOf(await inject('kubelet')), 'a drill without an answer').toBe('cannot-ask')
  const forward = (value: number) => succeed('exec', 'workers', '--', `sysctl -qw net.ipv4.ip_forward=${value}`)
  await forward(0)
  const refused = await andamio('drill', 'kubelet', '--yes').finally(() => forward(1))
  expect(codeOf(refused), 'a drill on an unhealthy lab').toBe('lab-not-ready')
}

async function killAndUndo(): Promise<void> {
  const log = join(mkdtempSync(join(tmpdir(), 'andamio-drills-')), 'exec.log')
  const killed = start('drill', 'kubelet', '--yes', '--exec-log', log)
  let hasEnded = false
  void killed.done.then(() => {
    hasEnded = true
  })
  while (!hasEnded && !(existsSync(log) && readFileSync(log, 'utf8').includes('systemctl stop kubelet')))
    await sleep(20)
  assert(!hasEnded, 'the drill has stopped the kubelet, and still runs')
  killed.kill('SIGKILL')
  expect((await killed.done).end, 'the last event of the killed run').toEqual(undefined)
  rmSync(dirname(log), { recursive: true })
  await named('kubelet')
  expect(codeOf(await andamio('drill', 'cordon', '--yes')), 'a second drill').toBe('drill-active')
  await succeed('drill', 'undo')
  await afterUndo()
}

let impossible: readonly unknown[]

beforeAll(async () => {
  await own?.succeed('up')
  const status = await onceReady('status')
  expect([status.exit, causesOf(status)], 'exit status, and causes on the healthy lab').toEqual([0, []])
  // A run that was cut off may have left its data.
  await removeData()
  await storeData()
  impossible = dataOf(await succeed('drill')).flatMap(({ drill, needs }) => (needs ? [drill] : []))
  expect(drills.length - impossible.length, 'drills for which the lab has the hosts').toBeGreaterThanOrEqual(10)
}, firstUp)

for (const { name, summary } of drills)
  test(`${name}: ${summary}`, async () => {
    if (!impossible.includes(name)) return injectAndUndo(name)
    expect(codeOf(await andamio('drill', name, '--yes')), 'its error with too few hosts').toBe('drill-impossible')
  })
test('the judge accepts the repair that status names', repairByStatus)
test('a drill needs an answer and a healthy lab', badInput)
test('a drill that was killed is undone', killAndUndo)
test('nothing differs, and no data is lost', nothingDiffers)

afterEach(({ task }) => task.result?.state === 'fail' && succeed('drill', 'undo'))
if (!own) afterAll(removeData)
