import { say } from '../../test/support/log.ts'
import { systemCpuSeconds } from '../cpu-time.ts'
import type { Sample, ScenarioResult } from '../results.ts'
import { installRelease } from '../roles/install.ts'
import { type Contender, type ContenderName, contenders } from './contenders.ts'
import type { PeersEnvironment } from './environment.ts'
import { differences, fingerprintScript } from './fingerprint.ts'
import { aptTimePrefix } from './render/shell.ts'
import { describeSample, rotate } from './rounds.ts'
import type { Scenario } from './scenarios.ts'
import { closeKeptConnections, Testbed } from './testbed.ts'
import { timedRun } from './timed-run.ts'

/**
 * Measures one scenario. Throws if a contender fails, reports unexpected changes, or leaves a wrong result. After an
 * interrupt, it returns the complete rounds, or throws the signal's reason if there are none.
 */
export async function measure(
  scenario: Scenario,
  rounds: number,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<ScenarioResult['samples']> {
  const testbed = await Testbed.open(scenario, peers)
  try {
    signal.throwIfAborted()
    if (testbed.machines.native) await scenario.project?.install(testbed.folder, testbed.machines.native)
    if (scenario.contenders.includes('release-installed') && peers.release)
      await installRelease(testbed.folder, peers.release)
    if (scenario.from !== 'blank') await converge(scenario, testbed, peers, signal)
    const completeRounds: ReadonlyMap<ContenderName, Sample>[] = []
    for (let round = 1; round <= rounds && !signal.aborted; round++) {
      const samples = await takeRound(round, scenario, testbed, peers, signal)
      if (samples.size === scenario.contenders.length) completeRounds.push(samples)
    }
    if (completeRounds.length === 0) signal.throwIfAborted()
    const samplesOf = (contender: ContenderName) => completeRounds.flatMap(samples => samples.get(contender) ?? [])
    return Object.fromEntries(scenario.contenders.map(contender => [contender, samplesOf(contender)]))
  } finally {
    await testbed.close()
  }
}

/** Runs every contender once. The signal cancels the current run and skips the others. */
async function takeRound(
  round: number,
  scenario: Scenario,
  testbed: Testbed,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<ReadonlyMap<ContenderName, Sample>> {
  const samples = new Map<ContenderName, Sample>()
  // The order changes with each round, because a run may profit from what the previous one has left in a cache.
  for (const contender of rotate(scenario.contenders, round)) {
    const sample = await takeSample(contender, scenario, testbed, peers, signal).catch(error => {
      if (!signal.aborted || error !== signal.reason) throw error
    })
    if (sample === undefined) break
    samples.set(contender, sample)
    say(describeSample(round, contender, sample))
  }
  return samples
}

/**
 * Applies the workload with each tool, because each may still find differences after another one. andamio comes last,
 * because it replaces whole files. A project is applied by andamio only.
 */
async function converge(
  scenario: Scenario,
  testbed: Testbed,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<void> {
  const order = scenario.project
    ? (['release-installed', 'andamio-installed'] as const)
    : (['ansible', 'pyinfra', 'release', 'andamio'] as const)
  for (const name of order.filter(each => scenario.contenders.includes(each))) {
    say(`${name} applies the workload`)
    const contender: Contender = contenders[name]
    contender.assertValid(await timedRun(contender.command(testbed, peers), testbed.folder, signal), testbed, 'any')
    await closeKeptConnections(testbed.folder)
  }
  await verifyHosts(testbed, 'the initial runs')
  await testbed.syncDisks()
}

async function takeSample(
  name: ContenderName,
  scenario: Scenario,
  testbed: Testbed,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<Sample> {
  if (scenario.from === 'blank') await testbed.makeBlank()
  if (scenario.from === 'one file changed') await testbed.injectDrift()
  if (scenario.from !== 'converged') await testbed.syncDisks()
  const before = await testbed.machines.cpuSeconds()
  const machineBefore = systemCpuSeconds()
  const contender: Contender = contenders[name]
  const run = await timedRun(contender.command(testbed, peers), testbed.folder, signal)
  const machineCpuSeconds = systemCpuSeconds() - machineBefore
  const hostCpuSeconds = (await testbed.machines.cpuSeconds()) - before
  await closeKeptConnections(testbed.folder)
  contender.assertValid(run, testbed, scenario.from === 'converged' ? 0 : scenario.from === 'blank' ? 'any' : 1)
  await (scenario.project ? testbed.runOnAll(scenario.project.verify(scenario.hosts)) : verifyHosts(testbed, name))
  const apt = [...run.output.matchAll(new RegExp(`^${aptTimePrefix} (\\d+) ms$`, 'gm'))].map(
    ([, ms]) => Number(ms) / 1000,
  )
  return {
    seconds: run.seconds,
    cpuSeconds: run.cpuSeconds,
    hostCpuSeconds,
    othersCpuSeconds: Math.max(0, machineCpuSeconds - run.cpuSeconds - hostCpuSeconds),
    ...(apt.length > 0 ? { aptSeconds: Math.max(...apt) } : {}),
  }
}

/** Checks the result on every host with an independent script. */
async function verifyHosts(testbed: Testbed, appliedBy: string): Promise<void> {
  for (const [host, found] of await testbed.runOnAll(fingerprintScript(testbed.work))) {
    const wrong = differences(testbed.work, found)
    if (wrong.length > 0)
      throw new Error(`wrong result of ${appliedBy} on ${host}, so this run is invalid:\n${wrong.join('\n')}`)
  }
}
