/**
 * Compares start, `status`, a converged `up` and idle CPU time with a release's, one default lab at a time. Needs root
 * and an idle machine; 25 minutes, and 8 more to build the labs, which `KEEP_LAB=FOLDER` keeps.
 *
 *   npx tsx bench/day.ts RELEASE_FOLDER     a checkout after `npm ci`
 */
import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import pRetry from 'p-retry'
import { expectServed, nodes } from '../test/support/course/clients.ts'
import { TestLab } from '../test/support/lab.ts'
import { runPlaybookOf } from '../test/support/release.ts'
import { changedIds, type PlaybookResult, project } from '../test/support/run-playbook.ts'
import { guestCpuSeconds } from './guest-cpu.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

const [release = assert.fail('Missing argument: RELEASE_FOLDER')] = process.argv.slice(2)
const { KEEP_LAB } = process.env
const idleSeconds = 300

const defineVersion = (name: 'andamio' | 'release', checkout: string, lab: string) => ({
  name,
  checkout,
  lab: new TestLab({ name: lab, from: 'local', folder: KEEP_LAB && resolve(KEEP_LAB, lab) }),
})
type Version = ReturnType<typeof defineVersion>
const versions = [defineVersion('andamio', project, 'course'), defineVersion('release', resolve(release), 'former')]

const defineRow = (name: string, title: string) => ({
  cell: `day-${name}`,
  title,
  commit: currentCommit(),
  samples: { andamio: [] as Sample[], release: [] as Sample[] },
})
const rows = {
  start: defineRow('start', '`up` after `stop`, until the client is served'),
  status: defineRow('status', '`status`'),
  up: defineRow('up', 'a converged `up`'),
  idle: defineRow('idle', "the hosts' CPU time in 5 idle minutes"),
}

function record(row: keyof typeof rows, { name }: Version, seconds: number): void {
  rows[row].samples[name].push({ seconds })
  console.log(`${name}, ${row}: ${seconds.toFixed(1)} s`)
}

async function run({ name, checkout, lab }: Version, command: string): Promise<PlaybookResult> {
  const result = await runPlaybookOf(checkout, command, ['--inventory', lab.inventory], lab.env)
  assert.equal(result.exit, 0, `exit status of ${command} by ${name}`)
  return result
}

async function measureStart(version: Version): Promise<void> {
  const began = performance.now()
  await run(version, 'up')
  // The `up` of 0.5.0 may end before clients are served.
  await pRetry(() => expectServed(version.lab), { retries: version.name === 'release' ? 60 : 0, factor: 1 })
  record('start', version, (performance.now() - began) / 1000)
}

async function measureRunning(version: Version): Promise<void> {
  const readCpuSeconds = () => guestCpuSeconds(version.lab.stateFolder, [...nodes, 'nfs'])
  // Warm-up: `up` waits for workloads that are still starting, and `status` bundles its sources.
  for (const command of ['up', 'status']) await run(version, command)
  for (let round = 0; round < minRounds; round++) {
    record('status', version, (await run(version, 'status')).seconds)
    const converged = await run(version, 'up')
    assert.deepEqual(changedIds(converged), [])
    record('up', version, converged.seconds)
  }
  const before = await readCpuSeconds()
  await sleep(idleSeconds * 1000)
  record('idle', version, (await readCpuSeconds()) - before)
}

try {
  for (const version of versions) {
    if (!existsSync(version.lab.stateFolder)) await run(version, 'up')
    await run(version, 'stop')
  }
  for (let pair = 1; pair <= minRounds; pair++)
    for (const version of versions) {
      await measureStart(version)
      if (pair === minRounds) await measureRunning(version)
      await run(version, 'stop')
    }
} finally {
  for (const { lab } of versions) await lab.end()
}
for (const { title, samples } of Object.values(rows))
  console.log(
    `${title}: ${(medianSeconds(samples.andamio) / medianSeconds(samples.release)).toFixed(2)} times the release`,
  )
await saveResults({ cells: Object.values(rows) })
await writePerformancePage()
