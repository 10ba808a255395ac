/**
 * Measures how a run grows with the number of hosts: 10 to 1,000 simulated ones, with real handshakes and the recorded
 * answers of a real converged host (bench/scale/answers.json). Results go to bench/results and docs/performance.md.
 * npm run bench:scale                10, 30, 100, 300 and 1,000 hosts, five runs each
 * npm run bench:scale -- 10 100      only these; the results are not saved
 * npm run bench:scale -- --record    records a real host again, after a probe has changed; needs root
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { writeFiles } from '../engine/testing/files.ts'
import { say } from '../test/support/log.ts'
import { renderAndamio } from './peers/render/andamio.ts'
import { createWorkload } from './peers/work.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, median, type ScaleResult, saveResults } from './results.ts'
import type { RecordedResponse } from './scale/answers.ts'
import { record } from './scale/record.ts'
import { runWork, type WorkRun } from './scale/run-work.ts'
import { simulateHosts } from './scale/simulated-hosts.ts'

const recordingFile = fileURLToPath(new URL('./scale/answers.json', import.meta.url))
const rounds = 5
const args = process.argv.slice(2)
const sizes = args.map(Number)

if (args.includes('--record')) {
  await record(recordingFile)
  say(`recorded in ${recordingFile}`)
} else if (sizes.some(size => !Number.isInteger(size) || size < 1)) {
  process.stderr.write('usage: npm run bench:scale -- [--record | HOSTS...]\n')
  process.exitCode = 64
} else {
  const [commit, load] = [currentCommit(), loadavg()[0] ?? 0]
  const runs: ScaleResult[] = []
  for (const size of sizes.length > 0 ? sizes : [10, 30, 100, 300, 1000]) runs.push(await measure(size))
  if (sizes.length === 0) {
    say(`saved in ${await saveResults({ cells: [], scale: { commit, load, runs } })}`)
    await writePerformancePage()
  }
}

async function measure(count: number): Promise<ScaleResult> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-scale-'))
  const answers = JSON.parse(await readFile(recordingFile, 'utf8')) as readonly RecordedResponse[]
  const hosts = await simulateHosts(count, answers, folder)
  try {
    writeFiles(folder, renderAndamio(createWorkload(20), [], ''))
    const samples: WorkRun[] = []
    for (let round = 0; round < rounds; round++)
      samples.push(await runWork(hosts.inventory, { home: folder, playbook: join(folder, 'andamio/work.mjs') }))
    const maxOf = (of: (run: WorkRun) => number): number => Math.max(...samples.map(of))
    const scaled = {
      hosts: count,
      seconds: samples.map(({ seconds }) => seconds),
      cpuSeconds: median(samples.map(({ cpuSeconds }) => cpuSeconds)),
      memoryBytes: maxOf(({ end }) => end.memoryBytes),
      mostDescriptors: maxOf(({ mostDescriptors }) => mostDescriptors),
      roundTrips: maxOf(({ end }) => end.roundTrips),
    }
    const memory = `${Math.round(scaled.memoryBytes / 2 ** 20)} MiB`
    say(
      `${count} hosts: ${median(scaled.seconds).toFixed(1)} s, CPU time ${scaled.cpuSeconds.toFixed(1)} s, ${memory}, ${scaled.mostDescriptors} descriptors`,
    )
    return scaled
  } finally {
    await hosts.close()
    await rm(folder, { recursive: true, force: true })
  }
}
