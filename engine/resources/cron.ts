import { type Eventual, Late } from '../resource/late.ts'
import type { Resource } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { checkAccount } from './accounts.ts'
import { checkSchedule, cronFileName } from './cron-syntax.ts'
import { file, fileAbsent, pathProbe } from './file.ts'
import { checkName } from './names.ts'
import type { PathState } from './path-state.ts'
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

/** A command that runs on a schedule. The host needs the package cron. With `env`, only root can read the job. */
export function cronJob({ name, schedule, run, user = 'root', env = {} }: CronJobOptions): Resource<PathState> {
  const path = pathOf(name)
  const start = `${checkSchedule(schedule)} ${checkAccount(user)}`
  const command = run instanceof Late ? run.map(escapeCommand) : escapeCommand(run)
  const content = combine({ command, env }, plain =>
    [...Object.entries(plain.env).map(renderVariable), `${start} ${plain.command}\n`].join('\n'),
  )
  const job = file({ path, content, mode: Object.keys(env).length > 0 ? '0600' : '0644' })
  return {
    ...job,
    probe: pathProbe(path, undefined, ['program cron', `user ${user}`]),
    // The package creates the folder, so report the package first.
    refuse: (current, will) => job.refuse?.({ ...current, lacks: current.lacks?.toReversed() ?? [] }, will),
    puts: current => (current.lacks ? undefined : job.puts?.(current)),
  }
}

/** Removes a job of `cronJob`. */
export const cronJobAbsent = (name: string): Resource<PathState> => fileAbsent(pathOf(name))

/** cron ends a command at `%`, and reads two backslashes as one. */
function escapeCommand(run: unknown): string {
  if (run instanceof Secret) throw new TypeError('cron logs its commands: pass a secret in env')
  if (typeof run !== 'string' || run.trim() === '') throw new TypeError('run must be a shell command')
  return checkLine('the command', run.trim().replace(/[%\\]/g, '\\$&'))
}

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
