import { say } from '../../test/support/log.ts'
import { machineSeconds } from '../processor.ts'
import type { Measured, Sample } from '../results.ts'
import { installRelease } from '../roles/install.ts'
import type { Cell } from './cells.ts'
import { type Contender, type ContenderName, contenders } from './contenders.ts'
import type { PeersEnvironment } from './environment.ts'
import { differences, fingerprintScript } from './fingerprint.ts'
import { aptTook } from './render/shell.ts'
import { describeSample, rotate } from './rounds.ts'
import { Stage } from './stage.ts'
import { timedRun } from './timed-run.ts'

/**
 * Measures one scenario. Throws if a contender fails, reports unexpected changes, or leaves a wrong result. After an
 * interrupt, it returns the complete rounds, or throws the signal's reason if there are none.
 */
export async function measure(
  cell: Cell,
  rounds: number,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<Measured['samples']> {
  const stage = await Stage.open(cell, peers)
  try {
    signal.throwIfAborted()
    if (stage.machines.native) await cell.project?.install(stage.folder, stage.machines.native)
    if (cell.contenders.includes('release-installed') && peers.release)
      await installRelease(stage.folder, peers.release)
    if (cell.from !== 'blank') await converge(cell, stage, peers, signal)
    const completeRounds: ReadonlyMap<ContenderName, Sample>[] = []
    for (let round = 1; round <= rounds && !signal.aborted; round++) {
      const samples = await takeRound(round, cell, stage, peers, signal)
      if (samples.size === cell.contenders.length) completeRounds.push(samples)
    }
    if (completeRounds.length === 0) signal.throwIfAborted()
    const samplesOf = (contender: ContenderName) => completeRounds.flatMap(samples => samples.get(contender) ?? [])
    return Object.fromEntries(cell.contenders.map(contender => [contender, samplesOf(contender)]))
  } finally {
    await stage.close()
  }
}

/** Runs every contender once. The signal cancels the current run and skips the others. */
async function takeRound(
  round: number,
  cell: Cell,
  stage: Stage,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<ReadonlyMap<ContenderName, Sample>> {
  const samples = new Map<ContenderName, Sample>()
  // The order changes with each round, because a run may profit from what the previous one has left in a cache.
  for (const contender of rotate(cell.contenders, round)) {
    const sample = await takeSample(contender, cell, stage, peers, signal).catch(error => {
      if (!signal.aborted || error !== signal.reason) throw error
    })
    if (sample === undefined) break
    samples.set(contender, sample)
    say(describeSample(round, contender, sample))
  }
  return samples
}

/**
 * Applies the work with each tool, because each may still find differences after another one. andamio comes last,
 * because it replaces whole files. A project is applied by andamio only.
 */
async function converge(cell: Cell, stage: Stage, peers: PeersEnvironment, signal: AbortSignal): Promise<void> {
  const order = cell.project
    ? (['release-installed', 'andamio-installed'] as const)
    : (['ansible', 'pyinfra', 'release', 'andamio'] as const)
  for (const name of order.filter(each => cell.contenders.includes(each))) {
    say(`${name} applies the work`)
    const contender: Contender = contenders[name]
    contender.refuse(await timedRun(contender.command(stage, peers), stage.folder, signal), stage, 'any')
    await stage.closeKeptConnections()
  }
  await verifyHosts(stage, 'all of them')
  await stage.settle()
}

async function takeSample(
  name: ContenderName,
  cell: Cell,
  stage: Stage,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<Sample> {
  if (cell.from === 'blank') await stage.makeBlank()
  if (cell.from === 'one file changed') await stage.injectDrift()
  if (cell.from !== 'converged') await stage.settle()
  const before = await stage.machines.cpuSeconds()
  const machineBefore = machineSeconds()
  const contender: Contender = contenders[name]
  const run = await timedRun(contender.command(stage, peers), stage.folder, signal)
  const machineCpuSeconds = machineSeconds() - machineBefore
  const hostCpuSeconds = (await stage.machines.cpuSeconds()) - before
  await stage.closeKeptConnections()
  contender.refuse(run, stage, cell.from === 'converged' ? 0 : cell.from === 'blank' ? 'any' : 1)
  await (cell.project ? stage.onAll(cell.project.verify(cell.hosts)) : verifyHosts(stage, name))
  const apt = [...run.output.matchAll(new RegExp(`^${aptTook} (\\d+) ms$`, 'gm'))].map(([, ms]) => Number(ms) / 1000)
  return {
    seconds: run.seconds,
    cpuSeconds: run.cpuSeconds,
    hostCpuSeconds,
    othersCpuSeconds: Math.max(0, machineCpuSeconds - run.cpuSeconds - hostCpuSeconds),
    ...(apt.length > 0 ? { aptSeconds: Math.max(...apt) } : {}),
  }
}

/** Checks the result on every host with an independent script. */
async function verifyHosts(stage: Stage, by: string): Promise<void> {
  for (const [host, found] of await stage.onAll(fingerprintScript(stage.work))) {
    const wrong = differences(stage.work, found)
    if (wrong.length > 0)
      throw new Error(`wrong result of ${by} on ${host}, so this run is invalid:\n${wrong.join('\n')}`)
  }
}
