/**
 * Runs the README's first command with empty caches (including Go's) and no Go on the PATH; then `verify`. Measures the
 * CPU time of the whole machine while the mirror is built, so nothing else may run. Needs root.
 *
 * A call measures one stage, in less than 30 minutes, and says whether another follows. The caches stay in FOLDER.
 *
 *   npm run bench:first-up -- FOLDER                    stages: mirror, lab
 *   npm run bench:first-up -- FOLDER --downloads        the same, with a stand-in for the makers' servers
 *   npm run bench:first-up -- FOLDER --release COMMIT   that release, with this machine's Go; stages: kernel, mirror
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { delimiter, join, resolve } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import type { Event } from '../engine/report/events.ts'
import { firstLabSteps } from '../mirror/steps.ts'
import { installRelease, runPlaybookOf } from '../test/support/release.ts'
import { startReleaseServer } from '../test/support/release-server.ts'
import { type PlaybookResult, project, startPlaybook } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type FirstUp, saveResults } from './results.ts'

type Progress = Extract<Event, { type: 'progress' }>

interface Stage {
  readonly name: 'kernel' | 'mirror' | 'lab'
  /** False if it was interrupted at the time limit: the next call continues it. */
  readonly isComplete: boolean
  readonly seconds: number
  readonly cpuSeconds: number
  readonly progress: readonly Progress[]
}

const limitMinutes = 29

const { values, positionals } = parseArgs({
  options: { release: { type: 'string' }, downloads: { type: 'boolean' } },
  allowPositionals: true,
})
const { release } = values
if (!positionals[0]) throw new Error('missing cache folder: npm run bench:first-up -- FOLDER')
const folder = resolve(positionals[0])
const stagesFile = join(folder, 'stages.json')
const checkout = release ? join(folder, 'release') : project
const pathWithoutGo = (process.env.PATH ?? '').split(delimiter).filter(entry => !existsSync(join(entry, 'go')))
const env = {
  XDG_STATE_HOME: join(folder, 'state'),
  XDG_CONFIG_HOME: join(folder, 'config'),
  XDG_CACHE_HOME: join(folder, 'cache'),
  GOCACHE: join(folder, 'go-build'),
  GOMODCACHE: join(folder, 'go-modules'),
  ...(!release && { PATH: pathWithoutGo.join(delimiter) }),
}

process.env.ANDAMIO_DOWNLOADS = 'off'
const server = values.downloads ? await startReleaseServer() : undefined

const sum = (numbers: readonly number[]): number => Math.round(numbers.reduce((total, one) => total + one, 0))

function requireSuccess({ exit, stderr }: PlaybookResult): void {
  if (exit !== 0) throw new Error(`exit status ${exit}: ${stderr}`)
}

type Outcome = Pick<Stage, 'isComplete' | 'progress'>

async function buildKernel(): Promise<Outcome> {
  const script = `const { buildMirror } = await import('./mirror/build-mirror.ts'); const { kernel } = await import('./mirror/kernel.ts')
const emit = event => event.ended && console.log(JSON.stringify(event))
await buildMirror({ cacheFolder: process.env.XDG_CACHE_HOME + '/andamio', emit, signal: new AbortController().signal }, [kernel])`
  const options = { cwd: checkout, env: { ...process.env, ...env } }
  const { stdout } = await promisify(execFile)('npx', ['tsx', '--input-type=module', '--eval', script], options)
  return { isComplete: true, progress: JSON.parse(`[${stdout.trim().replaceAll('\n', ',')}]`) }
}

const isMirrorBuilt = (event: Event): boolean =>
  event.type === 'resource.end' && event.kind === 'mirror' && event.outcome === 'changed'

/** Runs `up`, and presses Ctrl-C when the mirror is built or the time limit is reached. */
async function buildMirror(): Promise<Outcome> {
  const running = startPlaybook('up', [], env, [...(server?.within ?? []), 'env', '-C', checkout])
  const limit = setTimeout(() => running.kill('SIGINT'), limitMinutes * 60_000)
  const isComplete = Boolean(await running.until(isMirrorBuilt))
  clearTimeout(limit)
  if (isComplete) running.kill('SIGINT')
  const up = await running.done
  for (const event of up.events) if (event.type === 'notice') console.log(event.text)
  if (!isComplete && up.seconds < limitMinutes * 60) requireSuccess(up)
  return { isComplete, progress: up.events.filter(event => event.type === 'progress') }
}

async function createLab(): Promise<Outcome> {
  requireSuccess(await runPlaybookOf(checkout, 'up', [], env))
  return { isComplete: true, progress: [] }
}

async function measure(name: Stage['name']): Promise<Stage> {
  const [began, cpuBefore] = [performance.now(), systemCpuSeconds()]
  const outcome = await { kernel: buildKernel, mirror: buildMirror, lab: createLab }[name]()
  return { name, seconds: (performance.now() - began) / 1000, cpuSeconds: systemCpuSeconds() - cpuBefore, ...outcome }
}

/** Predicted and actual minutes left, at each whole percent of the build from 20 % on. */
function compareTimeLeft(stages: readonly Stage[]): NonNullable<FirstUp['timeLeft']> {
  const builds = stages.map(({ progress }) => progress.filter(({ task }) => task === 'mirror'))
  return builds.flatMap((reports, index) => {
    const end = sum(builds.slice(index).map(later => later.at(-1)?.seconds ?? 0))
    const percents = new Set<number>()
    return reports.flatMap(({ detail = '', seconds }) => {
      const [, percent = 0, shown = 0] = /^(\d+) %, about (\d+) min/.exec(detail)?.map(Number) ?? []
      if (percent < 20 || percents.has(percent)) return []
      percents.add(percent)
      return { percent, shown, minutes: Number(((end - seconds) / 60).toFixed(1)) }
    })
  })
}

async function report(stages: readonly Stage[]): Promise<void> {
  const parts = stages
    .flatMap(({ progress }) => progress)
    .filter(({ ended, task }) => ended === 'ok' && task !== 'mirror')
  const measured: FirstUp = {
    release: release ?? currentCommit(),
    seconds: sum(stages.map(({ seconds }) => seconds)),
    mirrorCpuSeconds: sum(stages.map(({ name, cpuSeconds }) => (name === 'lab' ? 0 : cpuSeconds))),
    parts: parts.map(({ task, seconds }) => ({ what: task, seconds })),
    ...(!release && { timeLeft: compareTimeLeft(stages) }),
  }
  console.table(measured.parts)
  console.table(measured.timeLeft ?? [])
  console.log(`${measured.seconds} s; the mirror took ${measured.mirrorCpuSeconds} CPU seconds`)
  const ours = server ? { firstWithDownloads: measured } : { first: measured }
  console.log(`saved in ${await saveResults(release ? { firstOfRelease: measured } : ours)}`)
  await writePerformancePage()
}

async function prepareFolder(): Promise<Stage[]> {
  if (existsSync(stagesFile)) return JSON.parse(await readFile(stagesFile, 'utf8'))
  await mkdir(folder)
  if (release) await installRelease(release, checkout)
  return []
}

const order: readonly Stage['name'][] = release ? ['kernel', 'mirror'] : ['mirror', 'lab']
const stages = await prepareFolder()
const findNext = () => order.find(name => !stages.some(stage => stage.name === name && stage.isComplete))
const name = findNext()
try {
  if (name === 'mirror') await server?.publishSteps(firstLabSteps)
  if (name) stages.push(await measure(name))
  await writeFile(stagesFile, JSON.stringify(stages))
  if (name === 'lab') requireSuccess(await runPlaybookOf(checkout, 'verify', [], env))
} finally {
  server?.stop()
  await runPlaybookOf(checkout, 'down', ['--yes'], env)
}
console.table(stages, ['name', 'isComplete', 'seconds', 'cpuSeconds'])
if (findNext()) console.log(`run the same command again for the next stage: ${findNext()}`)
else await report(stages)
