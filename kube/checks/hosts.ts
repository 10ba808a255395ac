import { adviseUp } from '../../engine/play/context.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { type Check, skipUnless } from '../../engine/play/steps/checks.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import type { Node, Pod } from '../api/objects.ts'
import { type BootInfo, bootScript, parseBootInfo } from '../nodes/node-reported.ts'
import { clusterOf, until } from './cluster-reader.ts'
import { findUnready } from './nodes.ts'

const stopSeconds = 120
const rebootSeconds = 600
/** Seconds until restarted nodes report and their pods run. On local hosts, a startup probe alone may take ten minutes. */
const settleSeconds = ({ lab }: Run): number => (lab.provider === 'local' ? 1200 : 600)

/** Whether a host that powers off can be started again from here. With `hours`, EC2 terminates it. */
export const canRestartHosts = (run: Run): boolean => !run.provider.hostsStay && run.lab.settings.hours === undefined

/** For a check that powers a worker off: skips it unless another worker stays, and `up` can start the host again. */
export function skipWithoutSpareWorker(run: Run, check: Check): Check {
  if (!canRestartHosts(run)) return { ...check, skip: 'needs hosts that can be started again after a poweroff' }
  return skipUnless((run.lab.groups.get('workers') ?? []).length > 1, 'needs two workers', check)
}

/** Powers a host off without a clean shutdown, and waits until its provider reports it as stopped. */
export async function stopHost(run: Run, host: string, command = 'systemctl poweroff --force'): Promise<void> {
  await runAndDisconnect(run, host, command)
  await until(run, `${host} to stop`, stopSeconds, async () => {
    await run.hosts.find()
    const state = run.hosts.found.get(host)?.is
    return state === 'stopped' ? true : `${host} is ${state ?? 'unknown'}`
  })
}

/** Starts the stopped hosts, as `up` does. An interrupted run starts none, and says so at its end. */
export async function startHosts(run: Run): Promise<void> {
  try {
    await hosts().perform(run)
  } finally {
    if (run.signal.aborted) run.ending.remind(`A check has stopped a host. ${adviseUp(run, 'Start it')}`)
  }
}

/** Stops a host as a power failure does, and starts it again: its programs get no signal, and unsynced data is lost. */
async function cutPower(run: Run, host: string): Promise<void> {
  try {
    await stopHost(run, host, 'poweroff --force --no-sync')
  } finally {
    await startHosts(run)
  }
}

/** Cuts a worker's power while `write` sends load through another one, if there is one. Returns `write`'s summary. */
export async function writeDuringPowerFailure(
  run: Run,
  worker: string,
  write: (run: Run, fault: () => Promise<unknown>, through: string) => Promise<string>,
): Promise<string> {
  const through = run.lab.groups.get('workers')?.find(name => name !== worker) ?? worker
  const fault = () => cutPower(run, worker).then(() => waitUntilLabReady(run))
  return `${worker}: ${await write(run, fault, through)}`
}

/** Reboots hosts, all at once, and waits for them. */
export async function rebootHosts(run: Run, names: readonly string[]): Promise<void> {
  const before = await readBootInfos(run, names)
  // A container exits instead of rebooting.
  const inContainers = run.provider.name === 'docker'
  await Promise.all(
    names.map(host => (inContainers ? stopHost : runAndDisconnect)(run, host, 'systemctl reboot --force')),
  )
  if (inContainers) await startHosts(run)
  await until(run, `${names.join(', ')} to reboot`, rebootSeconds, async () => {
    const now = await readBootInfos(run, names)
    const waiting = names.filter(host => (now.get(host)?.id ?? before.get(host)?.id) === before.get(host)?.id)
    return waiting.length === 0 ? true : `${waiting.join(', ')} did not reboot yet`
  })
}

/** Waits until everything in the lab runs, and ignores reports from before the hosts' last start. */
export async function waitUntilLabReady(run: Run): Promise<number> {
  const nodes = run.lab.groups.get('cluster') ?? []
  const reader = await clusterOf(run)
  let boots: ReadonlyMap<string, BootInfo> = new Map()
  return until(run, 'nodes and pods', settleSeconds(run), async () => {
    // Polling the hosts every second would take 10% of the CPU that they need to start their pods.
    if (boots.size < nodes.length) boots = await readBootInfos(run, nodes)
    const unreachable = nodes.filter(node => !boots.has(node))
    if (unreachable.length > 0) return `${unreachable.join(', ')} does not answer`
    const [liveNodes, pods] = await Promise.all([
      reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
      reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    ])
    return findUnready(nodes, liveNodes, pods, boots) ?? true
  })
}

/** Current boot of each host that answers. */
async function readBootInfos(run: Run, names: readonly string[]): Promise<ReadonlyMap<string, BootInfo>> {
  const answers = await Promise.all(
    names.map(async (host): Promise<(readonly [string, BootInfo])[]> => {
      const answer = await run
        .reach()
        .readOn(host, bootScript)
        .catch(() => undefined)
      return answer?.is === 'present' ? [[host, parseBootInfo(answer.state)]] : []
    }),
  )
  return new Map(answers.flat())
}

/** Runs a command that ends the connection. */
async function runAndDisconnect(run: Run, host: string, command: string): Promise<void> {
  const { connection } = await run.hosts.session(host)
  await connection.exec('sh -s', { stdin: `${command}\n`, timeoutSeconds: 30 }).catch(() => undefined)
}
