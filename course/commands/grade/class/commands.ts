// Runs andamio's own commands for a submission, without the teacher's credentials.

import { appendFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import { cliFile } from '../../../../engine/inventory/called-as.mjs'
import { runProgram } from '../../../../engine/process/run.ts'
import type { Event, Failure } from '../../../../engine/report/events.ts'
import { printable } from '../../../../engine/report/text.ts'
import { cacheFolder } from '../../../../engine/state/folders.ts'
import { listNetworkVariables } from '../../../../kube/manifest/read/submission.ts'

export interface CommandOptions {
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  /** The file to which the command's output is appended. */
  readonly log: string
  readonly signal?: AbortSignal | undefined
  readonly onEvent?: (event: Event) => void
}

export interface CommandOutcome {
  readonly exit: number | null
  readonly stderr: string
  /** Empty unless the command ran with `--json`. */
  readonly events: readonly Event[]
  /** At least one, unless the command exited with 0. */
  readonly failures: readonly Failure[]
}

export type RunCommand = (args: readonly string[], call: CommandOptions) => Promise<CommandOutcome>

/** Ctrl-C does not reach the command, so that `down` can finish. */
export const runCommand: RunCommand = async (args, { log, onEvent, ...options }) => {
  const isEvent = (line: string) => args.includes('--json') && /^\{"(at|type)":.*\}$/.test(line)
  const events: Event[] = []
  function onLine(line: string): void {
    try {
      if (isEvent(line)) {
        const event: Event = JSON.parse(line)
        events.push(event)
        onEvent?.(event)
      } else appendFileSync(log, `${printable(line)}\n`)
    } catch {
      // A full disk must not crash this process before it has removed its lab.
    }
  }
  onLine(`\n$ andamio ${args.join(' ')}`)
  const ended = await runProgram(process.execPath, [cliFile, ...args], {
    ...options,
    onLine,
    ownGroup: true,
    graceSeconds: 30,
  })
  const failures = events.flatMap(event => ('failure' in event && event.failure) || [])
  if (ended.code !== 0 && failures.length === 0)
    failures.push(parseFailure(ended.stderr, `${args[0]} ended with ${ended.code ?? ended.signal}`))
  return { exit: ended.code, stderr: ended.stderr, events, failures }
}

/** Parses the failure from stderr, for commands without `--json`. */
function parseFailure(stderr: string, otherwise: string): Failure {
  const field = (name: string) => new RegExp(`^  ${name} +(.*)`, 'm').exec(stderr)?.[1]
  return {
    code: field('code')?.split(' ')[0] ?? 'command-failed',
    message: field('error') ?? otherwise,
    place: field('place') ?? '',
    stderr: stderr.split('\n'),
  }
}

/** Creates a home folder without credentials, and returns the environments for `init` and for lab commands. */
export function createEnvironments(home: string): Record<'init' | 'lab', NodeJS.ProcessEnv> {
  const { DOCKER_CONFIG = join(homedir(), '.docker') } = process.env
  const noLogins = join(home, 'config.json')
  mkdirSync(home, { recursive: true })
  writeFileSync(noLogins, '{ "auths": { "none.invalid": {} } }')
  // Compose may be installed as a plugin in the teacher's Docker configuration folder.
  symlinkSync(join(DOCKER_CONFIG, 'cli-plugins'), join(home, 'cli-plugins'))
  const anonymous = { DOCKER_CONFIG: home, REGISTRY_AUTH_FILE: noLogins }
  const harmless = [
    ...listNetworkVariables(),
    ...Object.entries(process.env).filter(([name]) => /^(PATH|NODE_EXTRA_CA_CERTS|ANDAMIO_DOWNLOADS)$/.test(name)),
  ]
  return {
    init: { ...Object.fromEntries(harmless), ...anonymous, HOME: home, XDG_CACHE_HOME: dirname(cacheFolder()) },
    // The provider needs the teacher's variables. Renderers and builds do not inherit them.
    lab: { ...process.env, ...anonymous, ANDAMIO_UNTRUSTED_BUILDS: '1' },
  }
}
