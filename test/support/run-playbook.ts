import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Event, PlayEnd, ResourceEnd, RunEnd } from '../../engine/report/events.ts'
import { say } from './log.ts'
import { recordStarted } from './started.ts'

export const project = fileURLToPath(new URL('../..', import.meta.url))

export interface PlaybookResult {
  readonly exit: number | null
  readonly seconds: number
  readonly events: readonly Event[]
  readonly end: RunEnd | undefined
  readonly stderr: string
}

export interface RunningPlaybook {
  readonly pid: number
  readonly done: Promise<PlaybookResult>
  /** Resolves with the first event that matches, or undefined when the run ends without one. */
  until(wanted: (event: Event) => boolean): Promise<Event | undefined>
  kill(signal: NodeJS.Signals): void
}

/** How a user starts a command in the checkout, or the playbook at a path. */
export function commandLine(name: string): readonly string[] {
  if (name.includes('/')) return ['npx', 'zx', name]
  return ['up', 'down'].includes(name)
    ? ['npx', 'zx', `playbooks/${name}.mjs`]
    : ['node', 'playbooks/lib/cli.mjs', name]
}

/**
 * Starts a playbook as a user does, with `--json`, and prints its text output. `name` is one of the project's
 * playbooks, or the path of another one. `within` is a prefix of the command, which selects where it runs.
 */
export function startPlaybook(
  name: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  within: readonly string[] = [],
): RunningPlaybook {
  const words = [...commandLine(name), '--json', ...args]
  return startCommand(name, [...within, ...words], env)
}

/** Starts any command that prints the events of a run on stdout. `name` labels its text output. */
export function startCommand(name: string, command: readonly string[], env: NodeJS.ProcessEnv = {}): RunningPlaybook {
  const began = performance.now()
  const [program = '', ...rest] = command
  // Its own process group, so that a kill reaches everything that npx has started, and nothing else.
  const child = spawn(program, rest, {
    cwd: project,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  if (child.pid) child.on('exit', recordStarted(child.pid, { processGroup: child.pid }))
  const events: Event[] = []
  const watchers = new Set<{ wanted: (event: Event) => boolean; found: (event: Event | undefined) => void }>()
  let stderr = ''
  let killed = false
  createInterface({ input: child.stdout }).on('line', line => {
    // The last line of a killed run may be incomplete; any other line is an event, or there is a bug.
    if (killed && !line.endsWith('}')) return
    const event = JSON.parse(line) as Event
    events.push(event)
    for (const watcher of [...watchers]) {
      if (!watcher.wanted(event)) continue
      watchers.delete(watcher)
      watcher.found(event)
    }
  })
  createInterface({ input: child.stderr }).on('line', line => {
    stderr += `${line}\n`
    say(`  ${name}: ${line}`)
  })
  const done = new Promise<PlaybookResult>((resolve, reject) => {
    child.on('error', reject)
    child.on('close', exit => {
      for (const watcher of watchers) watcher.found(undefined)
      const end = events.findLast((event): event is RunEnd => event.type === 'run.end')
      resolve({ exit, seconds: (performance.now() - began) / 1000, events, end, stderr })
    })
  })
  return {
    pid: child.pid as number,
    done,
    until: wanted => new Promise(found => watchers.add({ wanted, found })),
    kill: signal => {
      killed = true
      process.kill(-(child.pid as number), signal)
    },
  }
}

export const runPlaybook = (...args: Parameters<typeof startPlaybook>): Promise<PlaybookResult> =>
  startPlaybook(...args).done

export function secondsOfPlay({ events }: PlaybookResult, play: string): number {
  const end = events.find((event): event is PlayEnd => event.type === 'play.end' && event.play === play)
  if (!end) throw new Error(`the run did not complete the play "${play}"`)
  return end.seconds
}

const ends = ({ events }: PlaybookResult): ResourceEnd[] => events.filter(event => event.type === 'resource.end')

const idsWith = (result: PlaybookResult, ...outcomes: readonly ResourceEnd['outcome'][]): string[] =>
  ends(result)
    .filter(({ outcome }) => outcomes.includes(outcome))
    .map(({ host, kind, id }) => `${host} ${kind} ${id}`)
    .sort()

/** Returns all changes, actual or predicted, as `host kind id`. */
export const changedIds = (result: PlaybookResult): string[] => idsWith(result, 'changed', 'would-change')

/** The changes that build or import a part of the mirror, or an image. */
export const listBuilds = (result: PlaybookResult): string[] =>
  changedIds(result).filter(id => /^\S+ (mirror|image) /.test(id))

export const noticesOf = ({ events }: PlaybookResult): string =>
  events.flatMap(event => (event.type === 'notice' ? event.text : [])).join('\n')

export const unknownIds = (result: PlaybookResult): string[] => idsWith(result, 'unknown')

export const attributes = (result: PlaybookResult): readonly string[] =>
  ends(result).flatMap(({ host, changes }) => changes.map(({ attribute }) => `${host}: ${attribute}`))

/** Returns the error codes of a run. */
export const failures = (result: PlaybookResult): readonly string[] =>
  [...ends(result).map(({ failure }) => failure), result.end?.failure].flatMap(failure => failure?.code ?? []).sort()

/** Changes that were predicted and did not happen, or that happened where the plan had not said `unknown`. */
export function findMispredicted(plan: PlaybookResult, actual: readonly string[]): string[] {
  const [predicted, unknown] = [changedIds(plan), unknownIds(plan)]
  const wrong = [
    ...predicted.filter(id => !actual.includes(id)),
    ...actual.filter(id => !predicted.includes(id) && !unknown.includes(id)),
  ]
  for (const id of wrong) say(`  ${actual.includes(id) ? 'not predicted' : 'did not happen'}: ${id}`)
  say(`  ${actual.length} changes; ${predicted.length} predicted, ${unknown.length} unknown`)
  return wrong
}
