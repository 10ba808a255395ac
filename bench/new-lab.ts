/**
 * The CPU time of a new small lab on two mirrors, in three pairs. Both labs are made by this checkout, so only the
 * kernel and the programs differ. Measures the whole machine, so nothing else may run. Needs root; 20 minutes.
 *
 *   npx tsx bench/new-lab.ts FOLDER FOLDER_OF_RELEASE     those of bench:first-up
 */
import assert from 'node:assert'
import { resolve } from 'node:path'
import { TestLab } from '../test/support/lab.ts'
import { changedIds } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { machineSeconds } from './processor.ts'
import { commitNow, keep, medianCpuSeconds, type Sample } from './results.ts'

const pairs = 3
const [andamio, release] = process.argv.slice(2)
assert(andamio && release, 'Give the two folders of bench:first-up.')
const folders = { andamio, release }

async function measureLab(folder: string): Promise<Sample> {
  process.env.XDG_CACHE_HOME = resolve(folder, 'cache')
  const lab = new TestLab({ name: 'bench' })
  try {
    const before = machineSeconds()
    const up = await lab.succeed('up')
    const cpuSeconds = machineSeconds() - before
    assert(!changedIds(up).some(id => id.includes(' mirror kernel')), `the mirror in ${folder} was not complete`)
    return { seconds: up.seconds, cpuSeconds }
  } finally {
    await lab.end()
  }
}

const samples = { andamio: [] as Sample[], release: [] as Sample[] }
for (let pair = 0; pair < pairs; pair++) {
  const order = pair % 2 === 0 ? (['andamio', 'release'] as const) : (['release', 'andamio'] as const)
  for (const name of order) samples[name].push(await measureLab(folders[name]))
}
console.table([...samples.andamio, ...samples.release])
const ratio = medianCpuSeconds(samples.andamio) / medianCpuSeconds(samples.release)
console.log(`CPU time of a new lab: ${ratio.toFixed(2)} times that on the release's mirror`)
await keep({ cells: [{ cell: 'new-lab', title: 'A new lab of three hosts', commit: commitNow(), samples }] })
await writePerformancePage()
