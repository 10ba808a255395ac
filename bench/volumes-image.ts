/**
 * CPU time to build the image `volumes`, which an app's first PVC waits for. Needs a built mirror; 3 minutes.
 *
 *   npx tsx bench/volumes-image.ts
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Emit } from '../engine/report/events.ts'
import { withBuiltImage } from '../kube/images/build.ts'
import { ImageCache } from '../kube/images/image-cache.ts'
import { provisionerImage } from '../lab/steps/sources/mirror.ts'
import { processCpuSeconds } from './cpu-time.ts'
import { currentCommit, type Sample, saveResults } from './results.ts'

const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
const emit: Emit = event => event.type === 'progress' && console.log(`${Math.round(event.seconds)} s: ${event.detail}`)

function readCpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return processCpuSeconds(new Set([process.pid])) + (user + system) / 1e6
}

async function measure(cache: string): Promise<readonly Sample[]> {
  const [began, cpuBefore] = [performance.now(), readCpuSeconds()]
  await withBuiltImage(provisionerImage(), async () => undefined, { cache: new ImageCache(join(folder, cache)), emit })
  return [{ seconds: (performance.now() - began) / 1000, cpuSeconds: readCpuSeconds() - cpuBefore }]
}

try {
  const withGoCache = await measure('images')
  process.env.GOCACHE = join(folder, 'go')
  const builtWithMirror = await measure('images')
  const samples = { withGoCache, builtWithMirror, withoutGoCache: await measure('no images') }
  console.log(samples)
  await saveResults({
    cells: [{ cell: 'volumes-image', title: 'The image `volumes`', commit: currentCommit(), samples }],
  })
} finally {
  await rm(folder, { recursive: true })
}
