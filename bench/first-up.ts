/**
 * Runs the README's first command as a new user without Go, with empty caches; then `verify`. Measures the CPU time of
 * the whole machine while the mirror is built, so nothing else may run. Needs root.
 *
 * A call takes less than 30 minutes, and says whether another follows. The caches stay in FOLDER until the last one.
 *
 *   npm run bench:first-up -- FOLDER                    stages: mirror, lab
 *   npm run bench:first-up -- FOLDER --downloads        with a stand-in for the makers' servers, in one call. Each fails
 *                                                       briefly, and the user has only Debian 11's keyring.
 *   npm run bench:first-up -- FOLDER --downloads --qemu only the mirror, for QEMU hosts; the trial boot is emulated
 *   npm run bench:first-up -- FOLDER --release COMMIT   that release as root, with this machine's Go; stages: kernel,
 *                                                       mirror. The other calls of that day print their ratio to it.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import type { Event } from '../engine/report/events.ts'
import { firstLabSteps } from '../mirror/steps.ts'
import { figure, say } from '../test/support/log.ts'
import { createBriefFaults } from '../test/support/network-faults.ts'
import { prepareOldKeyring } from '../test/support/old-keyring.ts'
import { defineOrdinaryUser } from '../test/support/ordinary-user.ts'
import { installRelease } from '../test/support/release.ts'
import { startReleaseServer } from '../test/support/release-server.ts'
import { noticesOf, type PlaybookResult, type RunningPlaybook, startPlaybook } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type FirstUp, loadAllResults, saveResults } from './results.ts'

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
  options: { release: { type: 'string' }, downloads: { type: 'boolean' }, qemu: { type: 'boolean' } },
  allowPositionals: true,
})
const { release, downloads, qemu } = values
if (qemu && !downloads) throw new Error('--qemu needs --downloads')
if (!positionals[0]) throw new Error('missing cache folder: npm run bench:first-up -- FOLDER')
const folder = resolve(positionals[0])
const stagesFile = join(folder, 'stages.json')
const checkout = join(folder, 'release')
const releaseEnv = {
  XDG_STATE_HOME: join(folder, 'state'),
  XDG_CONFIG_HOME: join(folder, 'config'),
  XDG_CACHE_HOME: join(folder, 'cache'),
  GOCACHE: join(folder, 'go-build'),
  GOMODCACHE: join(folder, 'go-modules'),
}

process.env.ANDAMIO_DOWNLOADS = 'off'
const server = downloads ? await startReleaseServer() : undefined
const user = release ? undefined : defineOrdinaryUser([], 'first-up', folder)

const faults = createBriefFaults()
const faultyHosts = ['dl.k8s.io', 'github.com', 'ghcr.io']
server?.setFault((request, response) => {
  const [title, fault] = faults[faultyHosts.indexOf(request.headers.host ?? '')] ?? []
  if (!fault?.(request, response)) return false
  say(`the stand-in for ${request.headers.host} ${title}`)
  return true
})

function start(playbook: string, ...args: readonly string[]): RunningPlaybook {
  if (!user) return startPlaybook(playbook, args, releaseEnv, ['env', '-C', checkout])
  const variables = [...(server?.variables ?? []), ...(qemu ? ['ANDAMIO_ACCELERATOR=tcg'] : [])]
  const within = server ? [...prepareOldKeyring(folder), ...server.within] : []
  return startPlaybook(playbook, args, {}, [...within, ...user.within, ...variables])
}

const sum = (numbers: readonly number[]): number => Math.round(numbers.reduce((total, one) => total + one, 0))

function requireSuccess({ exit, stderr }: PlaybookResult): void {
  if (exit !== 0) throw new Error(`exit status ${exit}: ${stderr}`)
}

type Outcome = Pick<Stage, 'isComplete' | 'progress'>

async function buildKernel(): Promise<Outcome> {
  const script = `const { buildMirror } = await import('./mirror/build-mirror.ts'); const { kernel } = await import('./mirror/kernel.ts')
const emit = event => event.ended && console.log(JSON.stringify(event))
await buildMirror({ cacheFolder: process.env.XDG_CACHE_HOME + '/andamio', emit, signal: new AbortController().signal }, [kernel])`
  const options = { cwd: checkout, env: { ...process.env, ...releaseEnv } }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], options)
  return { isComplete: true, progress: JSON.parse(`[${stdout.trim().replaceAll('\n', ',')}]`) }
}

const isMirrorBuilt = (event: Event): boolean =>
  event.type === 'resource.end' && event.kind === 'mirror' && event.outcome === 'changed'

/** The `up` that has built the mirror, if it goes on to create the lab. */
let ongoing: RunningPlaybook | undefined

/** Runs `up`, and presses Ctrl-C at the time limit, or when the mirror is built and the lab is not for this call. */
async function buildMirror(): Promise<Outcome> {
  const running = start('up')
  const limit = setTimeout(() => running.kill('SIGINT'), limitMinutes * 60_000)
  const progress: Progress[] = []
  const built = await running.until(event => {
    if (event.type === 'progress') progress.push(event)
    return isMirrorBuilt(event)
  })
  clearTimeout(limit)
  if (built && downloads && !qemu) ongoing = running
  else {
    if (built) running.kill('SIGINT')
    const up = await running.done
    if (!built && up.seconds < limitMinutes * 60) requireSuccess(up)
  }
  return { isComplete: Boolean(built), progress }
}

async function createLab(): Promise<Outcome> {
  const up = await (ongoing ?? start('up')).done
  requireSuccess(up)
  const releases = firstLabSteps.filter(step => step.release).length
  const downloaded = sum(
    noticesOf(up)
      .match(/(?<=Downloaded and verified )\d+/g)
      ?.map(Number) ?? [],
  )
  if (ongoing) figure('releases that were downloaded', downloaded, { atLeast: releases }, '')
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
  const key = release ? 'firstOfRelease' : qemu ? 'firstForQemu' : downloads ? 'firstWithDownloads' : 'first'
  console.log(`saved in ${await saveResults({ [key]: measured })}`)
  const [{ firstOfRelease: earlier } = {}] = await loadAllResults()
  const ratio = Number(measured.mirrorCpuSeconds) / Number(earlier?.mirrorCpuSeconds)
  if (earlier && !release) console.log(`${ratio.toFixed(2)} times the CPU seconds of ${earlier.release}`)
  await writePerformancePage()
}

async function prepareFolder(): Promise<Stage[]> {
  if (existsSync(stagesFile)) return JSON.parse(await readFile(stagesFile, 'utf8'))
  await mkdir(folder)
  if (release) await installRelease(release, checkout)
  return []
}

const order: readonly Stage['name'][] = release ? ['kernel', 'mirror'] : qemu ? ['mirror'] : ['mirror', 'lab']
const stages = await prepareFolder()
const findNext = () => order.find(name => !stages.some(stage => stage.name === name && stage.isComplete))
const name = findNext()
try {
  await user?.create()
  if (name === 'mirror') await server?.publishSteps(firstLabSteps)
  if (name) stages.push(await measure(name))
  if (ongoing) stages.push(await measure('lab'))
  if (ongoing || name === 'lab') requireSuccess(await start('verify').done)
  await writeFile(stagesFile, JSON.stringify(stages))
} finally {
  await start('down', '--yes').done
  server?.stop()
}
console.table(stages, ['name', 'isComplete', 'seconds', 'cpuSeconds'])
if (findNext()) console.log(`run the same command again for the next stage: ${findNext()}`)
else {
  await report(stages)
  await user?.remove()
}
