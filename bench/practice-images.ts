/**
 * CPU time for the images of `practice` with an empty Go cache: with downloads from a stand-in for the makers, and in a
 * release that compiles them all. Base images and the download of Go modules count for neither. Needs root, Go and an
 * idle machine; 20 minutes.
 *
 *   npx tsx bench/practice-images.ts RELEASE_FOLDER     a checkout of 0.7.0 after `npm ci`
 */
import assert from 'node:assert'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runProgram } from '../engine/process/run.ts'
import { cacheFolder } from '../engine/state/folders.ts'
import { runTool } from '../kube/images/tool.ts'
import { buildMirror } from '../mirror/build-mirror.ts'
import { addOns } from '../mirror/releases/add-ons.ts'
import { buildOptions } from '../mirror/testing/fixtures.ts'
import { addOnPrograms } from '../test/support/add-on-programs.ts'
import { figure, say } from '../test/support/log.ts'
import { startReleaseServer } from '../test/support/release-server.ts'
import { project } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type Sample, saveResults } from './results.ts'

const [release = assert.fail('Missing argument: RELEASE_FOLDER')] = process.argv.slice(2)
const paths = [...addOns.map(({ image }) => image), 'volumes', 'policies', 'toolbox']
const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
process.env.ANDAMIO_DOWNLOADS = 'off'

/** Its images stay in the cache, where the stand-in finds their programs. */
const compiling = `import { buildEnvironmentOf } from './lab/steps/mirror.ts'
const build = (context, { cache, ...rest }) => withBuiltImage(context, image => cache.save(context, image), rest)`

/** The stand-in's programs must not stay in the cache. */
const downloading = `import { releasedBuildOf } from './kube/images/released.ts'
import { buildEnvironmentOf } from './lab/steps/sources/mirror.ts'
import { addReleasedProgram } from './mirror/releases/add-ons.ts'
const add = (image, into) => addReleasedProgram(image, into, { ...run, cacheFolder: process.argv[1] })
const build = (context, { cache, ...rest }) =>
  withBuiltImage(releasedBuildOf(context) ?? context, async () => {}, { ...rest, addReleasedProgram: add })`

type Times = Required<Pick<Sample, 'seconds' | 'cpuSeconds'>>

async function measure(cwd: string, definitions: string, within: readonly string[] = []): Promise<Times> {
  const script = `import { withBuiltImage } from './kube/images/build.ts'
import { imageContext } from './kube/images/context.ts'
${definitions}
const emit = ({ text, ended, task, seconds }) => (text || ended) && console.log(text ?? task + ': ' + Math.round(seconds) + ' s')
const run = { lab: { source: 'mirror' }, emit, signal: new AbortController().signal }
const environment = { ...buildEnvironmentOf(run), layerFolder: process.argv[1] + '/layers' }
for (const path of ${JSON.stringify(paths)}) await build(imageContext(path, 'linux/amd64'), environment)`
  const caches = await mkdtemp(join(folder, 'caches-'))
  // Stays set, so that the stand-in's metrics-server need only be linked.
  process.env.GOCACHE = join(caches, 'go')
  const node = [process.execPath, '--import=tsx', '--input-type=module', '--eval', script, caches]
  const [began, cpuBefore] = [performance.now(), systemCpuSeconds()]
  const { code } = await runProgram('env', [...within, ...node], { cwd, env: process.env, onLine: say })
  assert.equal(code, 0, `exit status of the builds in ${cwd}`)
  const times = { seconds: (performance.now() - began) / 1000, cpuSeconds: systemCpuSeconds() - cpuBefore }
  say(`${cwd}: ${times.cpuSeconds.toFixed(0)} CPU seconds in ${times.seconds.toFixed(0)} s`)
  return times
}

const server = await startReleaseServer()
try {
  const bases = addOnPrograms.flatMap(({ needs }) => needs)
  await buildMirror(buildOptions(cacheFolder()), bases)
  for (const path of paths.filter(path => path !== 'ingress'))
    await runTool('go', ['mod', 'download'], { cwd: join(project, 'images', path), timeoutSeconds: 600 })
  const compiled = await measure(release, compiling)
  await server.publishSteps(addOnPrograms)
  const downloaded = await measure(project, downloading, server.within)
  figure('CPU time with downloads', downloaded.cpuSeconds / compiled.cpuSeconds, { atMost: 0.5 }, "of the release's")
  const samples = { andamio: [downloaded], release: [compiled] }
  await saveResults({
    cells: [{ cell: 'practice-images', title: 'The images of `practice`', commit: currentCommit(), samples }],
  })
  await writePerformancePage()
} finally {
  server.stop()
  await rm(folder, { recursive: true })
}
