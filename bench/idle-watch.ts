/**
 * The CPU time of an idle `up --watch` over 50,000 files, until the end of a comparison of all files. It needs no lab:
 * the round fails without one, and the watch goes on. bench/edit.ts measures what following the pods adds.
 *
 *   node bench/idle-watch.ts
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { write, writeFiles } from '../engine/testing/files.ts'
import { manifestsOf, watchApp } from '../test/support/apps/watch.ts'
import { TestLab } from '../test/support/lab.ts'
import { figure } from '../test/support/log.ts'
import { processCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, saveResults } from './results.ts'

const count = 50_000
const commit = currentCommit()
const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
const lab = new TestLab({ name: 'idle', folder, inventory: { apps: { blog: 'blog' } } })
writeFiles(join(folder, 'blog'), {
  Dockerfile: 'FROM scratch\nCOPY . /\n',
  'k8s/blog.yaml': manifestsOf('blog', 'blog', 30143, ['worker1']),
})
for (let index = 0; index < count; index++) write(join(folder, `blog/files/${index % 2000}/${index}.txt`), 'x')

const watcher = watchApp(lab, 'blog')
const readCpuSeconds = () => processCpuSeconds(new Set([watcher.pid]))

/** Returns after two seconds in which the process was as wanted. */
async function awaitLoad(isWanted: (cpuSeconds: number) => boolean): Promise<void> {
  for (;;) {
    const before = readCpuSeconds()
    await sleep(2000)
    if (isWanted(readCpuSeconds() - before)) return
  }
}
const awaitQuiet = () => awaitLoad(spent => spent < 0.05)

try {
  await watcher.prints(/Watching for changes/, 300)
  await awaitQuiet()
  const [began, before] = [performance.now(), readCpuSeconds()]
  // An earlier burst may be the garbage collector's.
  await sleep(60_000)
  await awaitLoad(spent => spent > 0.1)
  await awaitQuiet()
  const sample = { seconds: (performance.now() - began) / 1000, cpuSeconds: readCpuSeconds() - before }
  figure(
    `an idle watch, over ${Math.round(sample.seconds)} s`,
    (100 * sample.cpuSeconds) / sample.seconds,
    { atMost: 1 },
    '% of a CPU',
  )
  const title = 'An idle `--watch` over 50,000 files'
  await saveResults({ cells: [{ cell: 'idle-watch', title, commit, samples: { andamio: [sample] } }] })
  await writePerformancePage()
} finally {
  await watcher.stop('SIGKILL')
  await rm(folder, { recursive: true })
}
