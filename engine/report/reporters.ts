import type { Wordings } from './actions.ts'
import { differencesAsFailures, driftReporter } from './drift.ts'
import type { Event, Json, Reporter } from './events.ts'
import { escapeWorkflowCommands, failureText, findingsReporter, githubReporter, type Output } from './failures.ts'
import { refuseUnwritable } from './file.ts'
import { jsonReporter } from './json.ts'
import { junitReporter } from './junit.ts'
import { planHeader, planReporter } from './plan.ts'
import { prettyReporter } from './pretty.ts'
import type { Repeats } from './repeats.ts'

interface ReportOptions {
  readonly json: boolean
  readonly verbose: boolean
  readonly diff: boolean
  readonly profile: boolean
  /** False leaves out the PLAY RECAP, and plays without changes. */
  readonly recap?: boolean
  /** For kinds of resources outside the engine's catalogue. */
  readonly wordings?: Wordings | undefined
  /** Shared by the rounds of `--watch`. */
  readonly repeats?: Repeats | undefined
  readonly junit?: string
  readonly html?: string
  /** Report differences as drift, with the command that removes them. */
  readonly drift?: { readonly quiet: boolean; readonly fix: string }
  /** Report only checks and failures. */
  readonly findings?: boolean
  /** File for check mode's plan, and the options of the run. */
  readonly planFile?: { readonly file: string; readonly asked: Json }
}

export interface ReporterEnvironment {
  readonly stdout: Output
  readonly stderr: Output
  readonly env: Readonly<Record<string, string | undefined>>
}

/**
 * Returns the reporters that a run's options select. With `--json`, stdout is for programs, and text for people goes to
 * stderr. Throws `file-unwritable` (exit 64) if a report could not be written at the end of the run.
 */
export async function reportersFor(
  options: ReportOptions,
  { stdout, stderr, env }: ReporterEnvironment,
): Promise<Reporter[]> {
  // Ignore EPIPE here, e.g. of `| head`: the caller decides whether the run ends.
  for (const output of [stdout, stderr]) output.on('error', () => undefined)
  const plain = options.json ? stderr : stdout
  const stream = env.GITHUB_ACTIONS === 'true' ? escapeWorkflowCommands(plain) : plain
  const tty = Boolean(stream.isTTY) && env.TERM !== 'dumb' && !env.CI
  const { verbose, diff, profile, recap = true, wordings } = options
  function pretty(): Reporter {
    const reporter = prettyReporter({
      stream,
      tty,
      verbose,
      diff,
      profile,
      recap,
      wordings,
      ...widthOf(stream, stderr),
    })
    return options.repeats && !verbose ? options.repeats.omitFrom(reporter) : reporter
  }
  const reporters = [(verbose ? undefined : customReporter(options, stream, env)) ?? pretty()]
  const failOnDrift = (reporter: Reporter): Reporter => (options.drift ? differencesAsFailures(reporter) : reporter)
  if (options.json) reporters.unshift(jsonReporter({ stream: stdout }))
  // GitHub reads annotations from either stream.
  if (env.GITHUB_ACTIONS === 'true') reporters.push(failOnDrift(githubReporter({ stream: stderr })))
  const say = (line: string) => void (options.drift?.quiet || stream.write(`${line}\n`))
  for (const [file, header] of [
    [options.junit, /^<\?xml /],
    [options.html, /^<!doctype html>/i],
    [options.planFile?.file, planHeader],
  ] as const)
    if (file) await refuseUnwritable(file, header)
  if (options.junit)
    reporters.push(warnOnWriteError(failOnDrift(junitReporter({ file: options.junit })), options.junit, stderr, say))
  if (options.planFile) {
    const { file, asked } = options.planFile
    reporters.push(warnOnWriteError(planReporter(file, asked, { say, stderr }), file, stderr))
  }
  if (options.html) {
    const { htmlReporter } = await import('./html/html.ts')
    reporters.push(warnOnWriteError(htmlReporter({ file: options.html }), options.html, stderr, say))
  }
  return reporters
}

/** For playbooks with their own kind of report. */
function customReporter(
  { drift, findings }: ReportOptions,
  stream: Output,
  env: ReporterEnvironment['env'],
): Reporter | undefined {
  if (drift) return driftReporter({ stream, env, ...drift })
  return findings ? findingsReporter({ stream }) : undefined
}

/** A pipe usually leads to the same terminal, through a pager or `tee`. */
function widthOf(stream: Output, other: Output): { columns?: number } {
  return stream.columns === undefined && other.columns !== undefined ? { columns: Math.min(other.columns, 120) } : {}
}

/**
 * Prints where a report is. If it cannot be written any more (a full disk, a removed folder), prints that and lets the
 * run continue.
 */
function warnOnWriteError(
  reporter: Reporter,
  file: string,
  stderr: NodeJS.WritableStream,
  say?: (line: string) => void,
): Reporter {
  return {
    on: (event: Event) => reporter.on(event),
    async close(): Promise<void> {
      try {
        await reporter.close()
        say?.(`Report: ${file}`)
      } catch (error) {
        stderr.write(`cannot write ${file}: ${(error as Error).message}\n`)
      }
    },
  }
}

/** For a playbook that hands the terminal to another program, such as a remote shell: reports only failures. */
export function failureReporter({ stderr, env }: Pick<ReporterEnvironment, 'stderr' | 'env'>): Reporter {
  return {
    on(event) {
      if (event.type === 'run.end' && event.failure) stderr.write(failureText(event.failure, stderr, env))
      if (event.type === 'host.unreachable') stderr.write(failureText(event.failure, stderr, env))
    },
    close: () => undefined,
  }
}
