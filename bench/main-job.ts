/**
 * Times the main job, from five blank hosts to a cluster that serves the client, and the same again on the converged
 * hosts. Needs root, skopeo, a built mirror and an idle machine. A round takes about 17 minutes on 2 CPUs.
 *
 *   npm run bench:main-job -- FOLDER                    completes the round that FOLDER records, or adds one
 *   npm run bench:main-job -- FOLDER CONTENDER...       only these: limit (bare ssh), andamio, mitogen, ansible
 *   npm run bench:main-job -- FOLDER --continue NAME    goes on with the hosts of a failed run; times only the second run
 *
 * Each contender gets new hosts. After a failure they stay in FOLDER, stopped, beside the output and the list of pods.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { write } from '../engine/testing/files.ts'
import type { TestLab } from '../test/support/lab.ts'
import { say } from '../test/support/log.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { guestCpuSeconds } from './guest-cpu.ts'
import { checkLab } from './main-job/check.ts'
import {
  assertValid,
  type ContenderName,
  commandOf,
  contenderNames,
  openLab,
  peersFolderOf,
  prepare,
} from './main-job/contenders.ts'
import { hostNames } from './main-job/project.ts'
import type { ExpectedChanges } from './peers/contenders.ts'
import { peersEnvironment } from './peers/environment.ts'
import { describeSample } from './peers/rounds.ts'
import { closeKeptConnections } from './peers/testbed.ts'
import { catchInterrupts, timedRun } from './peers/timed-run.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type Sample, saveResults } from './results.ts'

process.env.ANDAMIO_DOWNLOADS = 'off'
process.env.ANDAMIO_ACCELERATOR = 'none'

const titles = { blank: 'From blank hosts', converged: 'Converged' }
type Start = keyof typeof titles

/** The checked samples so far. `commit` is that of andamio's last run. */
type Progress = Record<Start, Partial<Record<ContenderName, Sample[]>>> & { commit?: string }

const { values, positionals } = parseArgs({ allowPositionals: true, options: { continue: { type: 'boolean' } } })
const [given, ...named] = positionals
if (given === undefined || named.some(name => !contenderNames.includes(name as ContenderName))) {
  process.stderr.write(`usage: npm run bench:main-job -- FOLDER [--continue] [${contenderNames.join('|')}]...\n`)
  process.exit(64)
}
const folder = resolve(given)
const progressFile = join(folder, 'samples.json')
const progress: Progress = existsSync(progressFile)
  ? JSON.parse(readFileSync(progressFile, 'utf8'))
  : { blank: {}, converged: {} }
const roundsOf = (name: ContenderName): number => progress.converged[name]?.length ?? 0
const fewestRounds = Math.min(...contenderNames.map(roundsOf))
const chosen = contenderNames.filter(name =>
  named.length > 0 ? named.includes(name) : roundsOf(name) === fewestRounds,
)

/** Leaves time to stop the hosts within half an hour. The next call goes on with the contender that it has cancelled. */
const limitMinutes = 28
const signal = AbortSignal.any([catchInterrupts(), AbortSignal.timeout(limitMinutes * 60_000)])
const peers = await peersEnvironment()

/** Returns the sample of a run, after its result has passed the check. */
async function takeSample(name: ContenderName, lab: TestLab, changed: ExpectedChanges): Promise<Sample> {
  const readCpuSeconds = async () => [await guestCpuSeconds(lab.stateFolder, hostNames), systemCpuSeconds()] as const
  const [hostsBefore, machineBefore] = await readCpuSeconds()
  const run = await timedRun(commandOf(name, lab, peers), lab.folder, signal).finally(() =>
    closeKeptConnections(peersFolderOf(lab)),
  )
  const [hosts, machine] = await readCpuSeconds()
  writeFileSync(join(lab.folder, `${changed === 0 ? 'second' : 'first'}-run.log`), run.output)
  say(`${name} has ended after ${run.seconds.toFixed(1)} s`)
  assertValid(name, run, changed)
  await checkLab(lab)
  const { seconds, cpuSeconds } = run
  const hostCpuSeconds = hosts - hostsBefore
  const othersCpuSeconds = Math.max(0, machine - machineBefore - cpuSeconds - hostCpuSeconds)
  return { seconds, cpuSeconds, hostCpuSeconds, othersCpuSeconds }
}

function record(name: ContenderName, start: Start, sample: Sample): void {
  const samples = [...(progress[start][name] ?? []), sample]
  progress[start][name] = samples
  if (name === 'andamio') progress.commit = currentCommit()
  write(progressFile, JSON.stringify(progress, null, 2))
  say(describeSample(samples.length, `${name}, ${start}`, sample))
}

async function measure(name: ContenderName): Promise<void> {
  const lab = openLab(join(folder, name))
  if (existsSync(lab.stateFolder) && !values.continue) await lab.down()
  const isBlank = !existsSync(lab.stateFolder)
  try {
    await prepare(name, lab, peers, signal)
    const first = await takeSample(name, lab, 'any')
    if (isBlank) record(name, 'blank', first)
    record(name, 'converged', await takeSample(name, lab, 0))
  } catch (error) {
    const pods = await lab.kubectl('get nodes,pods,events --all-namespaces --output wide').catch(String)
    writeFileSync(join(lab.folder, 'pods.log'), pods)
    await lab.run('stop')
    throw error
  }
  await lab.down()
}

for (const name of chosen) {
  if (signal.aborted) break
  await measure(name).catch(error => {
    say(`${name} has failed; see ${join(folder, name)}`)
    console.error(error)
    process.exitCode = 1
  })
}

const { commit } = progress
if (commit) {
  const cells = (['blank', 'converged'] as const)
    .filter(start => progress[start].andamio)
    .map(start => ({ cell: `main-job-${start}`, title: titles[start], commit, samples: progress[start] }))
  say(`saved in ${await saveResults({ cells, versions: peers.versions })}`)
  await writePerformancePage()
}
