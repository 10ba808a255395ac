/**
 * Compares a revert of the default lab with `up` after `stop`, in three pairs. Each ends when the client has uploaded a
 * file. Needs root and an idle machine.
 *
 *   npx tsx bench/checkpoint.ts [FOLDER]     goes on with the lab that a test has kept there, and keeps it
 */
import assert from 'node:assert'
import { FileUser } from '../test/support/day/student.ts'
import { TestLab } from '../test/support/lab.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

process.env.ANDAMIO_DOWNLOADS = 'off'
const lab = new TestLab({ name: 'bench', from: 'local', folder: process.argv[2] })
const client = new FileUser(lab)
const commit = currentCommit()
const samples = { revert: [] as Sample[], up: [] as Sample[] }

async function succeed(command: string, ...args: readonly string[]): Promise<void> {
  assert.equal((await lab.run(command, '--yes', ...args)).exit, 0, `exit status of ${command}`)
}

async function measure(command: string, ...args: readonly string[]): Promise<Sample> {
  const began = performance.now()
  await succeed(command, ...args)
  await client.upload()
  return { seconds: (performance.now() - began) / 1000 }
}

try {
  await succeed('up')
  await succeed('checkpoint', 'save', 'clean')
  for (let pair = 0; pair < minRounds; pair++) {
    samples.revert.push(await measure('checkpoint', 'revert', 'clean'))
    await succeed('stop')
    samples.up.push(await measure('up'))
  }
  await succeed('checkpoint', 'delete', 'clean')
} finally {
  await lab.end()
}
const [revert, up] = [medianSeconds(samples.revert), medianSeconds(samples.up)]
console.log(`a revert: ${revert.toFixed(0)} s, ${(revert / up).toFixed(2)} times up after stop (goal: at most 1.4)`)
await saveResults({ cells: [{ cell: 'checkpoint-revert', title: 'A revert of the default lab', commit, samples }] })
await writePerformancePage()
