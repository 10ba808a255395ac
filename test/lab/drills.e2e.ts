/**
 * Every drill is injected, `status` names its cause, the judge refuses it, and after the undo nothing differs and no
 * data is lost. Needs root.
 *
 * npm run e2e -- drills [NAME...] [--inventory NAME] [--drift-at-end]
 * Without names it runs all steps. It builds the lab of inventory/ha.yaml, unless `--inventory` names one that is up.
 * Nothing repairs a difference between the drills, so one `drift` at the end finds it too, but not which drill left it.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { parse } from 'yaml'
import type { Notice } from '../../engine/report/events.ts'
import { didYouMean } from '../../engine/suggest.ts'
import { drills } from '../../lab/commands/drill/catalog.ts'
import type { Cause } from '../../lab/commands/status/causes.ts'
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import { changedIds, type PlaybookResult, project, startCommand } from '../support/run-playbook.ts'
import { SmallLab } from '../support/small-lab.ts'

const { values, positionals } = parseArgs({
  options: { inventory: { type: 'string' }, 'drift-at-end': { type: 'boolean' } },
  allowPositionals: true,
})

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
  'service-port': /^Service \S+ forwards port \d+ to targetPort 8088, which its pods refuse.* edit service /,
  forwarding: /^IP forwarding is off .* sysctl /,
  'dns-replicas': /^CoreDNS is scaled to 0 .* scale deployment coredns /,
  'dns-service': /^Service kube-system\/kube-dns has no endpoints/,
}

const ha = parse(readFileSync(join(project, 'inventory/ha.yaml'), 'utf8'))
const own = values.inventory ? undefined : await SmallLab.make({ name: 'drills', inventory: { ...ha, lab: 'drills' } })
const env = own ? { XDG_STATE_HOME: join(own.folder, 'state') } : {}
const inventory = ['--inventory', values.inventory ?? own?.inventory ?? '']

const start = (command: string, ...args: readonly string[]) =>
  startCommand(command, [process.execPath, 'playbooks/lib/cli.mjs', command, '--json', ...inventory, ...args], env)
const andamio = (command: string, ...args: readonly string[]) => start(command, ...args).done

const dataOf = ({ events }: PlaybookResult): readonly NonNullable<Notice['data']>[] =>
  events.flatMap(event => (event.type === 'notice' && event.data ? [event.data] : []))
const causesOf = (result: PlaybookResult) => dataOf(result).flatMap(({ cause }) => (cause as Cause | undefined) ?? [])
const codeOf = ({ end }: PlaybookResult) => end?.failure?.code

async function succeed(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await andamio(command, ...args)
  equal(result.exit, 0, `exit status of ${command} ${args.join(' ')}`)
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
  equal([drift.exit, changedIds(drift)], [0, []], 'exit status of drift, and its differences')
  const read = `${kubectl} get secret "drills-proof-$(hostname)" --output 'jsonpath={.data.word}' | base64 -d`
  const outputs = await onHosts(`cat ${file}`, read)
  holds(outputs.includes(`${word}\n${word}`), 'the Secrets and the files are as they were')
  holds(
    outputs.every(output => output === word || output === `${word}\n${word}`),
    `no host differs: ${outputs}`,
  )
}

const afterUndo = async () => (values['drift-at-end'] ? undefined : nothingDiffers())

/** On a busy lab, a pod may take two minutes to start, and `status` one. */
const patienceSeconds = 180

/** A crashing program needs a moment to write its error, and a pod to be refused by the scheduler. */
async function named(name: string): Promise<readonly Cause[]> {
  const isExpected = ({ text, next }: Cause) => expected[name]?.test(`${text} ${next}`)
  const end = performance.now() + patienceSeconds * 1000
  for (;;) {
    const status = await andamio('status')
    const causes = causesOf(status).filter(({ isWarning, ...cause }) => !isWarning || isExpected(cause))
    if (causes.length > 0 && causes.every(isExpected)) {
      say(`${name}: status took ${status.seconds.toFixed(1)} s and ended with ${status.exit}`)
      return causes
    }
    holds(performance.now() < end, `status names ${name} and nothing else: ${JSON.stringify(causes)}`)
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

let proven = 0

async function injectAndUndo(name: string): Promise<void> {
  const injected = await inject(name, '--yes')
  equal(injected.exit, 0, 'exit status of the drill')
  const [, judged] = await Promise.all([named(name), andamio('drill', 'judge')])
  equal(codeOf(judged), 'drill-not-repaired', 'the verdict before the undo')
  const undone = await succeed('drill', 'undo')
  say(`${name}: injected in ${injected.seconds.toFixed(0)} s, undone in ${undone.seconds.toFixed(0)} s`)
  await afterUndo()
  proven++
}

async function repairByStatus(): Promise<void> {
  const name = 'controller-manager'
  equal((await inject(name, '--check')).exit, 2, 'exit status of --check')
  await succeed('drill', name, '--yes')
  equal(dataOf(await succeed('drill', 'hint')).filter(({ hint }) => hint).length, 1, 'hints')
  for (const { next } of await named(name))
    equal((await startCommand('next', ['sh', '-c', `${next} >&2`], env).done).exit, 0, `exit status of ${next}`)
  equal(dataOf(await succeed('drill', 'judge')).at(-1)?.drill, name, 'the drill that the judge reveals')
  await afterUndo()
}

async function badInput(): Promise<void> {
  equal(codeOf(await inject('kubelet')), 'cannot-ask', 'a drill without an answer')
  const forward = (value: number) => succeed('exec', 'workers', '--', `sysctl -qw net.ipv4.ip_forward=${value}`)
  await forward(0)
  const refused = await andamio('drill', 'kubelet', '--yes').finally(() => forward(1))
  equal(codeOf(refused), 'lab-not-ready', 'a drill on an unhealthy lab')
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
  holds(!hasEnded, 'the drill has stopped the kubelet, and still runs')
  killed.kill('SIGKILL')
  equal((await killed.done).end, undefined, 'the last event of the killed run')
  rmSync(dirname(log), { recursive: true })
  await named('kubelet')
  equal(codeOf(await andamio('drill', 'cordon', '--yes')), 'drill-active', 'a second drill')
  await succeed('drill', 'undo')
  await afterUndo()
}

const steps: Readonly<Record<string, readonly [title: string, step: () => Promise<void>]>> = {
  ...Object.fromEntries(drills.map(({ name, summary }) => [name, [`${name}: ${summary}`, () => injectAndUndo(name)]])),
  repair: ['the judge accepts the repair that status names', repairByStatus],
  refuse: ['a drill needs an answer and a healthy lab', badInput],
  kill: ['a drill that was killed is undone', killAndUndo],
}

let hasData = false

await proof(
  'fault drills',
  async () => {
    const unknown = positionals.find(name => !Object.hasOwn(steps, name))
    if (unknown) throw new Error(`There is no step ${unknown}: ${didYouMean(unknown, Object.keys(steps), 'there are')}`)
    if (own) await prove('the lab is built', async () => equal((await own.up()).exit, 0, 'exit status of up'))
    await prove('status finds no cause on the healthy lab', async () => {
      const status = await onceReady('status')
      equal([status.exit, causesOf(status)], [0, []], 'exit status, and causes')
      say(`status took ${status.end?.seconds.toFixed(1)} s and ${status.end?.roundTrips} round trips`)
      hasData = true
      // A run that was cut off may have left its data.
      await removeData()
      await storeData()
    })
    const impossible = dataOf(await succeed('drill')).flatMap(({ drill, needs }) => (needs ? [drill] : []))
    const chosen = positionals.length > 0 ? positionals : Object.keys(steps)
    for (const name of chosen) {
      const [title, step] = steps[name] as (typeof steps)[string]
      const refuse = async () => equal(codeOf(await andamio('drill', name, '--yes')), 'drill-impossible', 'its error')
      // The steps do not build on each other, so the next one runs if the lab recovers.
      await (impossible.includes(name) ? prove(`${name} is refused: too few hosts`, refuse) : prove(title, step)).catch(
        () => succeed('drill', 'undo'),
      )
    }
    if (values['drift-at-end']) await prove('nothing differs, and no data is lost', nothingDiffers)
    if (positionals.length === 0) figure('drills that status names and undo removes', proven, { atLeast: 10 }, '')
  },
  async () => {
    if (own) await own.end()
    else if (hasData) await removeData()
  },
)
