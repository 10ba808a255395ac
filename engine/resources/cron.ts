import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Resource } from '../resource/resource.ts'
import { withPipefail } from '../shell/pipefail.ts'
import { Secret } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import { checkAccount } from './accounts.ts'
import { checkSchedule, cronFileName } from './cron-syntax.ts'
import { file, fileAbsent, pathProbe } from './file.ts'
import { partChanges, putFile, rootFile, stateOf } from './file-part.ts'
import { checkName } from './names.ts'
import { type PathState, readPath } from './path-state.ts'
import { combine } from './template.ts'

export interface CronJobOptions {
  /** The job's file name in /etc/cron.d: letters, digits, `_` and `-`. */
  readonly name: string
  /** As in crontab(5), in the host's time zone: `30 2 * * mon-fri`, `@daily`, `@reboot`. */
  readonly schedule: string
  /** One line of POSIX sh, as typed in a shell: `%` needs no backslash. cron logs it, so it cannot be a secret. */
  readonly run: Eventual<string>
  /** Default `root`. */
  readonly user?: string
  /** Variables of the command, or of cron, such as `MAILTO`. On Debian, `PATH` is only `/usr/bin:/bin` by default. */
  readonly env?: Readonly<Record<string, Eventual<string | Secret>>>
}

const pathOf = (name: string): string =>
  `/etc/cron.d/${checkName('job name of letters, digits, _ and -', name, cronFileName)}`

/** The rule for pipes does not fit into a line of cron, so a job with a pipe runs this script. */
const scriptPathOf = (name: string): string => `/usr/local/lib/andamio-cron-${name}.sh`

type JobState = PathState & { readonly script?: PathState }

/**
 * A command that runs on a schedule. The host needs the package cron. With `env`, only root can read the job. A job
 * with a pipe is kept in `/usr/local/lib/andamio-cron-NAME.sh`.
 */
export function cronJob({ name, schedule, run, user = 'root', env = {} }: CronJobOptions): Resource<JobState> {
  const [path, scriptPath] = [pathOf(name), scriptPathOf(name)]
  const start = `${checkSchedule(schedule)} ${checkAccount(user)}`
  const command = run instanceof Late ? run.map(checkCommand) : checkCommand(run)
  const hasPipe = (line = ''): boolean => withPipefail(line, 'action') !== line
  const content = combine({ command, env }, plain => {
    const line = plain.command as string
    const job = `${start} ${hasPipe(line) ? `. ${scriptPath}` : escapeCommand(line)}\n`
    return [...Object.entries(plain.env).map(renderVariable), job].join('\n')
  })
  const job = file({ path, content, mode: Object.keys(env).length > 0 ? '0600' : '0644' })
  const script = rootFile(
    scriptPath,
    combine([command], ([line]) => `# ${line}\n${withPipefail(line as string, 'action')}\n`),
  )
  const needsScript = () => hasPipe(known(command))
  return {
    ...job,
    probe: jobProbe(name, ['program cron', `user ${user}`]),
    diff(current, will) {
      const found = stateOf(current)?.script ?? null
      const leftover = found ? [{ attribute: 'script', before: 'present', after: 'absent' }] : []
      return [...job.diff(current, will), ...(needsScript() ? partChanges('script', script, found) : leftover)]
    },
    // The package creates the folder, so report the package first.
    refuse: (current, will) => job.refuse?.({ ...current, lacks: current.lacks?.toReversed() ?? [] }, will),
    puts: current => (current.lacks || needsScript() || stateOf(current)?.script ? undefined : job.puts?.(current)),
    async apply(on, current) {
      if (needsScript()) await putFile(on, script)
      await job.apply(on, current)
      if (!needsScript() && stateOf(current)?.script)
        await on.run(sh`rm -f -- ${scriptPath}`, { what: `remove ${scriptPath}` })
    },
  }
}

/** Removes a job of `cronJob`. */
export function cronJobAbsent(name: string): Resource<JobState> {
  const path = pathOf(name)
  return {
    ...fileAbsent(path),
    async apply(on) {
      await on.run(sh`rm -f -- ${[path, scriptPathOf(name)]}`, { what: `remove ${path}` })
    },
  }
}

function jobProbe(name: string, prerequisites: readonly string[]): HostProbe<JobState> {
  const probe = pathProbe(pathOf(name), undefined, [...prerequisites, scriptPathOf(name)])
  return {
    ...probe,
    parse(output) {
      const [job, script] = [probe.parse(output), readPath(output, scriptPathOf(name))]
      return job.is === 'present' && script ? { ...job, state: { ...job.state, script } } : job
    },
  }
}

function checkCommand(run: unknown): string {
  if (run instanceof Secret) throw new TypeError('cron logs its commands: pass a secret in env')
  if (typeof run !== 'string' || run.trim() === '') throw new TypeError('run must be a shell command')
  checkLine('the command', escapeCommand(run.trim()))
  return run.trim()
}

/** cron ends a command at `%`, and reads two backslashes as one. */
const escapeCommand = (command: string): string => command.replace(/[%\\]/g, '\\$&')

function renderVariable([name, value]: readonly [string, unknown]): string {
  checkName('variable name', name, /^[A-Za-z_]\w*$/)
  if (typeof value !== 'string') throw new TypeError(`the variable ${name} must be a string`)
  if (/\s$|^(["']).*\1$|".*'|'.*"/.test(value))
    throw new TypeError(
      `cron would alter ${name}: it ends with a space, is enclosed in quotes, or has both kinds of quotes`,
    )
  return checkLine(`the variable ${name}`, value.includes('"') ? `${name}='${value}'` : `${name}="${value}"`)
}

const maxLineBytes = 990

function checkLine(what: string, line: string): string {
  if (/[\0\r\n]/.test(line) || Buffer.byteLength(line) > maxLineBytes)
    throw new TypeError(`${what} must be one line of at most ${maxLineBytes} bytes: move it to a script`)
  return line
}
