/**
 * `status` of a healthy lab that runs, by this checkout and by a release in turns. Needs an idle machine.
 *
 *   npx tsx bench/status.ts RELEASE_FOLDER [ARGUMENTS OF STATUS]     a checkout after `npm ci`; 2 minutes
 */
import assert from 'node:assert'
import { resolve } from 'node:path'
import { project, startCommand } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { commitNow, keep, medianSeconds, type Sample } from './results.ts'

const rounds = 7
const [release, ...args] = process.argv.slice(2)
assert(release, 'Give the folder of a release.')

async function timeStatus(checkout: string): Promise<Sample> {
  const command = ['env', '-C', checkout, 'node', 'playbooks/status.mjs', '--json', ...args]
  const { exit, seconds, events } = await startCommand('status', command).done
  assert.equal(exit, 0, 'exit status')
  const remarks = events.filter(event => event.type === 'notice' && (event.level === 'warning' || event.data?.cause))
  assert.deepEqual(remarks, [], 'warnings')
  return { seconds }
}

// The first run of a checkout bundles its program.
for (const checkout of [project, resolve(release)]) await timeStatus(checkout)
const samples = { andamio: [] as Sample[], release: [] as Sample[] }
for (let round = 0; round < rounds; round++) {
  samples.release.push(await timeStatus(resolve(release)))
  samples.andamio.push(await timeStatus(project))
}
const [ours, theirs] = [medianSeconds(samples.andamio), medianSeconds(samples.release)]
console.log(`status: ${ours.toFixed(1)} s, ${(ours / theirs).toFixed(2)} times the release`)
await keep({ cells: [{ cell: 'status', title: '`status` of the default lab', commit: commitNow(), samples }] })
await writePerformancePage()
