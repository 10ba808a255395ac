/**
 * The README's first command with empty caches, those of Go too, and no Go on the PATH; then `verify`. Measures the CPU
 * time of the whole machine while the mirror is built, so nothing else may run. Needs root; 25 minutes on 2 CPUs.
 *
 *   npm run bench:first-up
 *   npm run bench:first-up -- --release COMMIT   that release instead, with this machine's Go, until its mirror is built
 *   npm run bench:first-up -- --keep FOLDER      leaves the caches and the running lab there
 */
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { cpus, tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import type { Event } from '../engine/report/events.ts'
import { checkOut, runPlaybookOf } from '../test/support/release.ts'
import { type PlaybookResult, project, startPlaybook } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { commitNow, type FirstUp, keep } from './results.ts'

const { values } = parseArgs({ options: { release: { type: 'string' }, keep: { type: 'string' } } })
const scratch = values.keep ? resolve(values.keep) : await mkdtemp(join(tmpdir(), 'andamio-bench-'))
const checkout = values.release ? join(scratch, 'release') : project
const withoutGo = (process.env.PATH ?? '').split(delimiter).filter(folder => !existsSync(join(folder, 'go')))
const env = {
  XDG_STATE_HOME: join(scratch, 'state'),
  XDG_CONFIG_HOME: join(scratch, 'config'),
  XDG_CACHE_HOME: join(scratch, 'cache'),
  GOCACHE: join(scratch, 'go-build'),
  GOMODCACHE: join(scratch, 'go-modules'),
  ...(!values.release && { PATH: withoutGo.join(delimiter) }),
}

const readCpuSeconds = (): number =>
  cpus().reduce((total, { times }) => total + times.user + times.nice + times.sys, 0) / 1000

const listParts = (events: readonly Event[]): FirstUp['parts'] =>
  events.flatMap(event =>
    event.type === 'progress' && event.ended === 'ok' && event.task !== 'mirror'
      ? [{ what: event.task, seconds: event.seconds }]
      : [],
  )

/** The minutes that the build said were left, and those that it then took. */
function compareTimeLeft(events: readonly Event[]): NonNullable<FirstUp['timeLeft']> {
  const reports = events.flatMap(event => (event.type === 'progress' && event.task === 'mirror' ? [event] : []))
  const end = reports.at(-1)?.seconds ?? 0
  const byPercent = Object.fromEntries(
    reports.toReversed().flatMap(({ detail = '', seconds }) => {
      const [, percent = 0, shown = 0] = /^(\d+) %, about (\d+) min/.exec(detail)?.map(Number) ?? []
      return percent < 20 ? [] : [[percent, { percent, shown, minutes: Number(((end - seconds) / 60).toFixed(1)) }]]
    }),
  )
  return Object.values(byPercent)
}

function requireSuccess({ exit, stderr }: PlaybookResult): void {
  if (exit !== 0) throw new Error(`exit status ${exit}: ${stderr}`)
}

async function measure(): Promise<FirstUp> {
  const before = readCpuSeconds()
  const running = startPlaybook('up', [], env, ['env', '-C', checkout])
  const isBuilt = await running.until(event => event.type === 'play.end' && event.play === 'Build the mirror')
  const mirrorCpuSeconds = Math.round(readCpuSeconds() - before)
  if (isBuilt && values.release) running.kill('SIGINT')
  const up = await running.done
  if (!isBuilt || !values.release) requireSuccess(up)
  const figures = { seconds: Math.round(up.seconds), mirrorCpuSeconds, parts: listParts(up.events) }
  if (values.release) return { release: values.release, ...figures }
  requireSuccess(await runPlaybookOf(checkout, 'verify', [], env))
  return { release: commitNow(), ...figures, timeLeft: compareTimeLeft(up.events) }
}

if (values.keep) await mkdir(scratch)
if (values.release) await checkOut(values.release, checkout)
try {
  const measured = await measure()
  console.table(measured.parts)
  console.table(measured.timeLeft ?? [])
  console.log(`${measured.seconds} s; the mirror took ${measured.mirrorCpuSeconds} CPU seconds`)
  console.log(`kept in ${await keep(values.release ? { firstOfRelease: measured } : { first: measured })}`)
  await writePerformancePage()
} finally {
  if (!values.keep) {
    await runPlaybookOf(checkout, 'down', ['--yes'], env)
    await rm(scratch, { recursive: true, force: true })
  }
}
