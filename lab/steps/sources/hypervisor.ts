// Settles what local hosts run on. That comes before the mirror, which builds only the kernel that they need.
import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { readUnfinishedRun } from '../../../engine/play/ending/unfinished-run.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget, throwIfBlocked } from '../../../engine/play/steps/hosts.ts'
import { isRoot } from '../../../engine/process/identity.ts'
import type { Description } from '../../../engine/provider/provider.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { kernel } from '../../../mirror/kernel.ts'
import { findPart } from '../../../mirror/lab-links.ts'
import { readLabParts } from '../../../mirror/lab-parts.ts'
import { qemuKernel } from '../../../mirror/qemu-kernel.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import {
  describeChoice,
  findChoice,
  type LocalLab,
  recordedHypervisor,
  rememberTrial,
} from '../../../providers/local/hypervisor.ts'
import {
  availableMemory,
  describeTightMemory,
  installLocalPackages,
  whyUnsupported,
} from '../../../providers/local/preflight.ts'
import { listQemuPackages, loadQemu, type Obstacle, trialLimitSeconds, tryBoot } from '../../../providers/local/qemu.ts'

/** Replaces User Mode Linux with the lab's kernel; with none before a trial boot, which fetches its own. */
export function withLabKernel(run: LocalLab, steps: readonly MirrorStep[]): readonly MirrorStep[] {
  if (!steps.includes(kernel)) return steps
  const { name, needsTrial } = findChoice(run)
  return name === 'uml' ? steps : [...(needsTrial ? [] : [qemuKernel]), ...steps.filter(step => step !== kernel)]
}

/** An archive is for other machines too, so it has both kernels unless the inventory names one. */
export function listKernelsToExport(run: LocalLab): readonly MirrorStep[] {
  if (run.lab.provider !== 'local') return []
  const { name, by } = findChoice(run)
  return by === 'inventory' ? [{ qemu: qemuKernel, uml: kernel }[name]] : [kernel, qemuKernel]
}

/**
 * If a local host is about to start, says what it will run on, after a trial boot if that is needed. `importArchive`
 * comes before the trial, because the inventory's archive may have its kernel.
 */
export async function chooseHypervisor(run: Run, importArchive: () => Promise<void>): Promise<void> {
  const { lab, options } = run
  const needsStart = (host: string) => ['absent', 'stopped'].includes(run.hosts.found.get(host)?.is ?? 'absent')
  if (lab.provider !== 'local') return
  if (!hasHosts(run.hosts) || readUnfinishedRun(run.stateFolder))
    run.ending.remindIfEndedEarly(() => adviseAfterTimeout(run))
  const starting = lab.hosts.filter(({ name }) => lab.selected.includes(name) && needsStart(name))
  if (starting.length === 0) return
  if (findChoice(run).needsTrial && !options.check) {
    await throwIfBlocked(run)
    await run.provider.preflight()
    if (lab.mirror) await importArchive()
    rememberTrial(run, await tryQemu(run))
    await throwIfBlocked(run)
  }
  if (options.traits?.buildsLab) run.emit({ type: 'notice', level: 'info', text: describeChoice(findChoice(run)) })
  const sizes = starting.map(({ size }) => String(size.memory))
  const warning =
    findChoice(run).name === 'qemu' && !whyUnsupported() && describeTightMemory(sizes, await availableMemory())
  if (warning) run.ending.remind(warning)
}

/** Also the timeouts of programs on the hosts, such as kubeadm's. */
const isTimeout = ({ code, message, cause, stderr = [] }: Failure): boolean =>
  /timeout|timed.out|deadline exceeded|(within|after) \d+ (s|min)|unreachable|not-ready/i.test(
    [code, message, cause, ...stderr].join('\n'),
  )

/** The trial boots one guest for seconds. KVM may still be too slow for a lab, as inside another virtual machine. */
function adviseAfterTimeout(run: Run): Description | undefined {
  const isOnQemu = run.lab.hosts.some(
    ({ name }) => recordedHypervisor(labLayout(run.stateFolder).host(name)) === 'qemu',
  )
  if (!run.ending.reportedFailures.some(isTimeout) || !isOnQemu) return undefined
  return {
    text:
      'If this times out again, QEMU may be too slow on this machine. To change local.hypervisor, with all data, write ' +
      `\`local: { hypervisor: uml }\` in the inventory and run: ${commandFor(run.lab, 'stop')} && ${commandFor(run.lab, 'up')}`,
  }
}

/** Any failure is only an obstacle, since the lab can do without QEMU. */
async function tryQemu(run: Run): Promise<Obstacle | undefined> {
  const { emit, signal } = run
  try {
    if (isRoot()) await installLocalPackages(listQemuPackages(), emit)
    const qemu = await loadQemu(await provideKernel(run))
    emit({
      type: 'wait',
      host: sharedTarget,
      what: 'a trial boot on QEMU',
      limitSeconds: trialLimitSeconds(),
      seconds: 0,
    })
    return await tryBoot(qemu, signal)
  } catch (error) {
    signal.throwIfAborted()
    const lastLine = error instanceof AndamioError ? error.failure.stderr?.at(-1) : undefined
    return { cause: `QEMU or its kernel is not available (${lastLine ?? (error as Error).message})` }
  }
}

/** Returns its folder. A lab that has run on QEMU before still has it, also without the cache. */
async function provideKernel({ stateFolder, emit, signal }: Run): Promise<string> {
  const part = readLabParts(stateFolder)?.parts[qemuKernel.name]
  const kept = part && findPart(cacheFolder(), stateFolder, part)
  if (kept) return kept
  await buildMirror({ cacheFolder: cacheFolder(), emit, signal }, [qemuKernel])
  return folderOf(cacheFolder(), qemuKernel)
}
