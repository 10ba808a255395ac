// Stops and starts a lab around a checkpoint. Unlike `up`, a start creates no host, enlarges no disk and plays no role.
import { rm } from 'node:fs/promises'
import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loadExistingCa } from '../../../engine/pki/authority.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget, stopHosts } from '../../../engine/play/steps/hosts.ts'
import type { Provider, ProviderPlan } from '../../../engine/provider/provider.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { type AnyResource, operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { fetchAdminConf } from '../../../kube/api/cluster.ts'
import { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { findPart, restoreKeptParts } from '../../../mirror/lab-links.ts'
import { readLabParts } from '../../../mirror/lab-parts.ts'
import { startMirror } from '../../../mirror/serve.ts'
import { findChoice, findHypervisorBlocker } from '../../../providers/local/hypervisor.ts'
import { hostResolver } from '../../../providers/local/resolver.ts'
import { clockInSync, timeSync } from '../../../roles/base/clock.ts'
import { resolver } from '../../../roles/base/resolver.ts'
import { base } from '../../../roles/base/role.ts'
import { pauseForward, resumeForward } from '../../daemons/background-forward.ts'
import { providerFor } from '../../inventory/providers.ts'
import type { SavedHost } from '../../state/checkpoint-store/store.ts'
import { updateKubeconfig } from '../../steps/access/kubeconfig.ts'
import { noSupply } from '../../steps/sources/supply.ts'
import { resumeDrill } from './drill-faults.ts'
import { awaitPodsOn, awaitWorkingParts } from './working-parts.ts'

type Plans = ProviderPlan['hosts']

/** A clean shutdown, so that the disks have every acknowledged write. */
export async function shutDown(run: Run): Promise<void> {
  await disconnect(run)
  await stopHosts({ last: 'storage', isRestart: true }).perform(run)
}

/** Asks nothing of the hosts, which may be broken, and whose disks are about to be replaced. */
export async function powerOff(run: Run): Promise<void> {
  await disconnect(run)
  await play(run, 'Cut the power', [onlyProcesses(run.provider.destroy().hosts)])
  stopIfFailed(run)
  await run.hosts.find()
  if (run.lab.source === 'mirror') await noSupply().perform(run)
}

async function disconnect(run: Run): Promise<void> {
  if (!run.options.check) await rm(new KubectlSettings(run.lab.name, run.stateFolder).connectionFile, { force: true })
  await pauseForward().perform(run)
  await run.lease?.release()
  await run.hosts.disconnect()
}

/** Throws, while the lab is still untouched, if this machine could not start these hosts. */
export async function requireStartable(run: Run, hosts: readonly SavedHost[]): Promise<void> {
  if (hosts.length === 0) return
  const provider = await providerOf(run, hosts)
  if (!run.options.check) await provider.preflight()
  const [blocker] = (await provider.findBlockers?.()) ?? []
  if (blocker && !run.options.check) throw new AndamioError(blocker)
  if (blocker) run.ending.reportBlocker(blocker)
}

/** Why these hosts could not boot from a state folder: the lab's own, or a checkpoint's. */
export function findBootBlocker(
  run: Run,
  hosts: readonly SavedHost[],
  stateFolder = run.stateFolder,
): Failure | undefined {
  if (hosts.length === 0) return undefined
  // Parts are lost only with a cache on another file system, to which the lab can have no hard links.
  const parts = Object.values(readLabParts(stateFolder)?.parts ?? {})
  const missing = parts.filter(part => !findPart(cacheFolder(), stateFolder, part))
  if (missing.length === 0) return findHypervisorBlocker(findChoice({ lab: labOf(run, hosts), stateFolder }))
  return {
    code: 'checkpoint-impossible',
    message: 'The hosts cannot start without their parts of the mirror',
    place: cacheFolder(),
    cause: `the cache lacks ${missing.join(', ')}`,
    next: `Build the current parts in their place: ${commandFor(run.lab, 'up')}`,
  }
}

const startTitle = 'Start the hosts'

/** Boots the hosts from the parts that the state folder records now, restores the ways in and out, and awaits `working`. */
export async function start(run: Run, hosts: readonly SavedHost[], working: readonly string[]): Promise<void> {
  if (hosts.length === 0) return
  const { stateFolder } = run
  const names = hosts.map(({ name }) => name)
  if (run.options.check) return play(run, startTitle, [new Map(names.map(host => [host, [plannedStart(host)]]))])

  const blocker = findBootBlocker(run, hosts)
  if (blocker) throw new AndamioError(blocker)
  const parts = readLabParts(stateFolder)
  await restoreKeptParts(cacheFolder(), stateFolder)
  const plan = (await providerOf(run, hosts)).create()
  await play(run, startTitle, [new Map([[sharedTarget, plan.shared]]), onlyProcesses(plan.hosts)])
  await run.hosts.find(names)
  // A host that was saved broken must not keep the others from being usable.
  const booted = names.filter(host => !run.results.failures.has(host))
  if (parts?.source === 'mirror') await serveMirror(run)
  await play(run, 'Set clocks and resolvers', [new Map(booted.map(host => [host, clockAndResolver(run, host)]))], true)
  try {
    // A broken admin.conf is part of the lab as it was.
    const adminConf = await fetchAdminConf(run.reach()).catch(() => undefined)
    if (adminConf?.is === 'present') await updateKubeconfig().perform(run)
    stopIfFailed(run)
    await awaitWorkingParts(run, working)
    await resumeDrill(run, faulty => awaitPodsOn(run, faulty))
  } finally {
    // Last, so that the ports of the Services are open when the command ends.
    if (!run.signal.aborted) await resumeForward().perform(run)
  }
}

/** The lab with these hosts. Its addresses and hypervisor are those of the state folder, whatever the inventory says. */
function labOf({ lab }: Run, hosts: readonly SavedHost[]): Run['lab'] {
  const { subnet, hypervisor, ...settings } = lab.settings
  return {
    ...lab,
    settings,
    hosts: hosts.map(({ name, groups, size: { address, userData, ...size } }) => ({ name, groups, size, vars: {} })),
    selected: hosts.map(({ name }) => name),
  }
}

function providerOf(run: Run, hosts: readonly SavedHost[]): Promise<Provider> {
  const { stateFolder, emit, signal } = run
  return providerFor({ lab: labOf(run, hosts), stateFolder, cacheFolder: cacheFolder(), emit, signal })
}

const processKind = 'local-host'

/** Leaves out the hosts' disks and keys. */
const onlyProcesses = (plans: Plans): Plans =>
  new Map([...plans].map(([host, resources]) => [host, resources.filter(({ kind }) => kind === processKind)]))

/** In check mode the host was not stopped, so the provider would find nothing to do. */
const plannedStart = (id: string): AnyResource =>
  task({ kind: processKind, id }, operator, [{ attribute: 'running', before: false, after: true }], async () => {})

async function serveMirror({ provider, stateFolder, signal }: Run): Promise<void> {
  const [address, authority] = [provider.operatorAddress(), await loadExistingCa(stateFolder)]
  if (!address || !authority) return
  const namespace = await provider.findOperatorNamespace?.()
  await startMirror({ address, authority, namespace, stateFolder, cacheFolder: cacheFolder() }, signal)
}

const clockAndResolver = (run: Run, host: string): readonly AnyResource[] => [
  { ...clockInSync(run.view(host).varsOf(base).maxClockSkewSeconds, timeSync(), true), after: [] },
  resolver(hostResolver()),
]

/** Plays the stages in order, and the targets of each in parallel. The failure of a host is left to the caller. */
function play(run: Run, title: string, stages: readonly Plans[], isOnHosts = false): Promise<void> {
  const playTarget = ([target, resources]: readonly [string, readonly AnyResource[]]) =>
    playList(run, title, target, isOnHosts, async () => resources.map(resource => ({ resource, role: 'checkpoint' })))
  const hosts = stages.flatMap(stage => [...stage.keys()]).filter(target => target !== sharedTarget)
  return withPlay(run, title, hosts, async () => {
    for (const stage of stages) {
      await Promise.all([...stage].map(playTarget))
      if (run.signal.aborted || run.results.failures.has(sharedTarget)) stopIfFailed(run)
    }
  })
}
