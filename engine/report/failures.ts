import { exitCode } from '../errors.ts'
import type { CheckEnd, Event, Failure, Reporter } from './events.ts'
import { styleOf } from './layout.ts'
import { failureBlock } from './run-summary.ts'
import { counted, duration, labelLab, printable, sanitize, wrap } from './text.ts'

/** A stream for human-readable output, which may be a terminal. */
export type Output = NodeJS.WritableStream & {
  readonly isTTY?: boolean
  readonly columns?: number
  readonly rows?: number
}

/** Formats a failure before the run began: bad usage, a bad inventory. Ends with a newline. */
export function failureText(
  failure: Failure,
  stream: Output,
  env: Readonly<Record<string, string | undefined>>,
): string {
  const display = { style: styleOf(stream, Boolean(stream.isTTY)), columns: () => stream.columns || 120 }
  const text = `${failureBlock({ where: '', failure: sanitize(failure) }, display).join('\n')}\n`
  return env.GITHUB_ACTIONS === 'true' ? `${escapeCommands(text)}${annotation('error', failure)}\n` : text
}

/** GitHub's runner obeys `::NAME::` after any indentation, and the older `##[NAME]` anywhere in a line. */
const escapeCommands = (text: string): string => text.replace(/^([^\S\n]*)::/gm, '$1\\::').replaceAll('##[', '##\\[')

/** For a log of GitHub Actions: nothing that is written to it, such as a host's output, becomes a workflow command. */
export const escapeWorkflowCommands = (stream: Output): Output =>
  Object.create(stream, { write: { value: (text: string) => stream.write(escapeCommands(text)) } })

const escapeData = (text: string) => text.replace(/%/g, '%25').replace(/\r/g, '%0D').replace(/\n/g, '%0A')
const escapeProperty = (text: string) => escapeData(text).replace(/:/g, '%3A').replace(/,/g, '%2C')

/** Returns a workflow command that GitHub shows beside the line of the failure's file, if it has one. */
export function annotation(level: 'error' | 'warning', failure: Failure): string {
  const { code, message, place, cause, next } = failure
  const located = /^([^\s:]+\.[a-z]+):(\d+):(\d+)$/.exec(place ?? '')
  const properties = {
    ...(located ? { file: located[1], line: located[2], col: located[3] } : {}),
    title: code,
  }
  const listed = Object.entries(properties).map(([name, value = '']) => `${name}=${escapeProperty(value)}`)
  const text = [message, located ? undefined : place, cause, next].filter(part => part !== undefined).join('\n')
  return `::${level} ${listed.join(',')}::${escapeData(printable(text))}`
}

/** Reports failures and warnings as annotations; for runs in GitHub Actions, beside the human-readable output. */
export function githubReporter({ stream }: { readonly stream: NodeJS.WritableStream }): Reporter {
  const print = (line: string) => void stream.write(`${line}\n`)
  return {
    on(event: Event): void {
      if (event.type === 'notice' && event.level === 'warning') {
        print(annotation('warning', { code: event.level, message: event.text }))
      }
      if (event.type === 'check.end' && !event.passed) {
        print(
          annotation('error', {
            code: event.id,
            message: event.title,
            cause: `saw: ${event.saw}`,
            ...(event.next ? { next: event.next } : {}),
          }),
        )
      }
      if ('failure' in event && event.failure) {
        const place = event.failure.place ?? ('host' in event ? event.host : undefined)
        print(annotation('error', { ...event.failure, ...(place === undefined ? {} : { place }) }))
      }
    },
    close(): void {},
  }
}

/** Reports one line for each check, and a fix for each problem. Resources appear only if they fail. */
export function findingsReporter({ stream }: { readonly stream: Output }): Reporter {
  const style = styleOf(stream, Boolean(stream.isTTY))
  let [passed, failed] = [0, 0]
  const print = (line: string): void => void stream.write(`${line}\n`)
  const printWrapped = (label: string, text: string, paint: (label: string) => string = String): void => {
    const width = Math.max(40, Math.min(stream.columns || 120, 120) - 11)
    for (const [i, line] of wrap(text, width).entries())
      print(`  ${i === 0 ? paint(label.padEnd(8)) : ' '.repeat(8)} ${line}`)
  }
  const printProblem = (title: string, observed: string, next: string | undefined): void => {
    failed += 1
    print(`  ${style.bad('FAILED'.padEnd(8))} ${style.bold(title)}`)
    printWrapped('', observed)
    if (next !== undefined) printWrapped('fix', next)
  }
  /** A check's title says what should be true, so it cannot head a failure. */
  const printFailedCheck = ({ saw, next }: CheckEnd): void => {
    failed += 1
    printWrapped('FAILED', saw, style.bad)
    if (next !== undefined) printWrapped('fix', next)
  }
  const printFailure = (place: string, { message, cause, next }: Failure): void =>
    printProblem(place, cause === undefined ? message : `${message.replace(/\.$/, '')}: ${cause}`, next)
  return {
    on(raw: Event): void {
      const event = sanitize(raw)
      if (event.type === 'run.start') print(`${event.playbook}  ${labelLab(event.lab)} - ${event.inventory}`)
      if (event.type === 'notice' && (event.data?.heldBy || event.data?.notAsked)) print(event.text)
      if (event.type === 'notice' && event.data?.check) printWrapped('warning', event.text)
      if (event.type === 'host.unreachable') printFailure(event.host, event.failure)
      if (event.type === 'resource.end' && event.failure) printFailure(event.host, event.failure)
      if (event.type === 'check.end' && !event.passed) printFailedCheck(event)
      if (event.type === 'check.end' && event.passed) {
        passed += 1
        printWrapped('ok', `${event.title}: ${event.saw}`, style.good)
      }
      if (event.type !== 'run.end') return
      if (event.failure) printFailure(event.failure.place ?? 'this run', event.failure)
      print(`${summarize(event.exit === exitCode.interrupted, failed, passed)}, ${duration(event.seconds)}.`)
    },
    close(): void {},
  }
}

/** An interrupted run is marked as incomplete, because the remaining checks might have found a problem. */
function summarize(interrupted: boolean, failed: number, passed: number): string {
  if (interrupted && failed + passed === 0) return 'Interrupted: nothing was checked'
  const none = interrupted ? 'nothing so far' : 'Nothing'
  const all = `${failed === 0 ? none : counted(failed, 'problem')} would block \`up\`; ${counted(passed, 'check')} passed`
  return interrupted ? `Interrupted: not everything was checked; ${all}` : all
}
