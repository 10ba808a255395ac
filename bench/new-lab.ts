/**
 * The CPU time of a new lab on a substitute kernel and on the pinned one, in pairs. Measures the whole machine, so
 * nothing else may run. Needs root; 4 minutes a pair.
 *
 *   npx tsx bench/new-lab.ts CACHE CACHE_WITH_PINNED_KERNEL [PAIRS]     values of XDG_CACHE_HOME, each with a built mirror
 */
import assert from 'node:assert'
import { resolve } from 'node:path'
import { sourceInputs } from '../mirror/kernel-source.ts'
import { oneHost, TestLab } from '../test/support/lab.ts'
import { changedIds } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianCpuSeconds, type Sample, saveResults } from './results.ts'

const [other, pinned, pairs = '3'] = process.argv.slice(2)
assert(other && pinned, 'Missing arguments: CACHE CACHE_WITH_PINNED_KERNEL')
const folders = { other, pinned }

async function measureLab(folder: string): Promise<Sample> {
  process.env.XDG_CACHE_HOME = resolve(folder)
  const lab = new TestLab({ name: 'bench', inventory: { hosts: oneHost } })
  try {
    const before = systemCpuSeconds()
    const up = await lab.succeed('up')
    const cpuSeconds = systemCpuSeconds() - before
    assert(!changedIds(up).some(id => id.includes(' mirror kernel')), `the mirror in ${folder} was not complete`)
    return { seconds: up.seconds, cpuSeconds }
  } finally {
    await lab.end()
  }
}

const samples = { other: [] as Sample[], pinned: [] as Sample[] }
for (let pair = 0; pair < Number(pairs); pair++) {
  const order = pair % 2 === 0 ? (['other', 'pinned'] as const) : (['pinned', 'other'] as const)
  for (const name of order) samples[name].push(await measureLab(folders[name]))
}
console.table([...samples.other, ...samples.pinned])
const title = `A new lab of one host on Linux ${(await sourceInputs(resolve(other, 'andamio'))).version}`
const ratio = medianCpuSeconds(samples.other) / medianCpuSeconds(samples.pinned)
console.log(`${title}: ${ratio.toFixed(2)} times the CPU time on the pinned kernel`)
await saveResults({ cells: [{ cell: 'other-kernel', title, commit: currentCommit(), samples }] })
await writePerformancePage()
