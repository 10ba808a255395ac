/**
 * Compares `image load` of 1 GB with a copy to each node and `ctr images import`, on all nodes at once. Then changes the
 * image's last layer, and counts the bytes that the workers receive. Needs an idle machine on which `practice` runs.
 *
 *   eval "$(npx andamio env --inventory practice)" && node bench/image-load.ts
 */
import assert from 'node:assert'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sh } from '../engine/shell/sh.ts'
import { runTool } from '../kube/images/tool.ts'
import { figure, say } from '../test/support/log.ts'
import { type PlaybookResult, startCommand } from '../test/support/run-playbook.ts'
import { saveImage } from './image-archive.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, saveResults } from './results.ts'

assert(process.env.ANDAMIO_ENV, 'First run: eval "$(npx andamio env --inventory practice)"')
const workers = ['worker1', 'worker2']
const nodes = ['cp', ...workers]
const name = 'docker.io/library/andamio-bench:latest'
const layerMegabytes = { base: 990, top: 10 }
const ctr = ['sudo', 'ctr', '--namespace', 'k8s.io', 'images']
const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))

const run = (script: string): Promise<string> => runTool('sh', ['-ec', script], { cwd: folder, timeoutSeconds: 900 })
const runOn = (hosts: readonly string[], script: string, input = '/dev/null'): Promise<readonly string[]> =>
  Promise.all(hosts.map(host => run(sh`andamio ssh ${host} -- ${script} <${input}`)))

async function importByHand(): Promise<number> {
  const began = performance.now()
  await runOn(nodes, sh`cat >bench.tar && ${ctr} import bench.tar`, 'image.tar')
  const seconds = (performance.now() - began) / 1000
  await runOn(nodes, sh`rm bench.tar && sudo crictl --timeout 5m rmi ${name} && sync`)
  return seconds
}

/** Prints the time of each phase. */
async function load(): Promise<PlaybookResult> {
  const result = await startCommand('image', ['andamio', 'image', 'load', '--json', join(folder, 'image.tar')]).done
  assert.equal(result.exit, 0, 'exit status of image load')
  for (const event of result.events) {
    if (event.type === 'progress' && event.ended) say(`${event.seconds.toFixed(1)} s: ${event.task}`)
    if (event.type === 'play.end') say(`${event.seconds.toFixed(1)} s: ${event.play}`)
  }
  return result
}

const readReceivedBytes = async (): Promise<readonly number[]> =>
  (await runOn(workers, "cat /sys/class/net/$(ip route show default | cut -d' ' -f5)/statistics/rx_bytes")).map(Number)

try {
  await saveImage(folder, name, layerMegabytes)
  const byHand = await importByHand()
  say(`by hand: ${byHand.toFixed(0)} s`)
  // Nothing that the import may have left can serve the load.
  await saveImage(folder, name, layerMegabytes)
  const { seconds, end } = await load()
  say(`image load: ${seconds.toFixed(0)} s`)
  figure('image load', seconds / byHand, { atMost: 1 }, 'times that')
  await saveImage(folder, name, layerMegabytes, ['top'])
  const before = await readReceivedBytes()
  const reload = await load()
  const receivedBytes = Math.max(...(await readReceivedBytes()).map((bytes, index) => bytes - (before[index] ?? 0)))
  figure('received by a worker for a new last layer', receivedBytes / 1e6, { atMost: 1.5 * layerMegabytes.top }, 'MB')
  await run(sh`andamio image remove --yes ${name}`)
  const samples = {
    andamio: [{ seconds, memoryBytes: end?.memoryBytes }],
    'by-hand': [{ seconds: byHand }],
    reload: [{ seconds: reload.seconds, receivedBytes }],
  }
  await saveResults({
    cells: [{ cell: 'image-load', title: '`image load` of 1 GB on three nodes', commit: currentCommit(), samples }],
  })
  await writePerformancePage()
} finally {
  await rm(folder, { recursive: true })
}
