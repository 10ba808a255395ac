/** Runs the commands of the apps' `prebuild` on this machine, as local steps. */
import { existsSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { firstLine, lastLines } from '../../../engine/connection/failures.ts'
import { AndamioError } from '../../../engine/errors.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { defaultTimeoutSeconds, localStep } from '../../../engine/play/steps/local.ts'
import { describeResult } from '../../../engine/play/steps/local-record.ts'
import { type ProgramResult, runProgram } from '../../../engine/process/run.ts'
import { duration } from '../../../engine/report/text.ts'
import { withPipefail } from '../../../engine/shell/pipefail.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { forgetImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { images } from '../../../roles/images/role.ts'
import type { App } from '../read/app.ts'
import type { Prebuild } from '../read/prebuild.ts'

interface Options {
  readonly lab: LabHosts
  /** The apps that the run deploys. */
  readonly apps: readonly App[]
  readonly onlyRoles?: readonly string[] | undefined
  /** The user's own roles or steps follow, which may read what the commands create. */
  readonly hasOwnSteps?: boolean
  /** Surrounds all commands of a run. */
  readonly around?: ((work: () => Promise<void>) => Promise<void>) | undefined
  readonly timeoutSeconds?: number
}

/** One step with all commands, or none if the run builds no image. */
export function prebuildSteps(options: Options): readonly Step[] {
  const { lab, onlyRoles, around = work => work() } = options
  const apps = options.apps.filter(({ prebuild }) => prebuild.length > 0)
  const needsTags = [labRegistry.group, controlPlaneGroup].some(group =>
    lab.groups.get(group)?.some(host => lab.selected.includes(host)),
  )
  if (apps.length === 0 || !needsTags || onlyRoles?.includes(images.name) === false) return []
  const commands = apps.map(({ system, prebuild }) => ({
    app: system.name,
    steps: prebuild.map((command, index) => toStep(command, prebuild.slice(index + 1), options)),
  }))
  async function perform(run: Run): Promise<void> {
    const pending: string[] = []
    for (const { app, steps } of commands) {
      for (const step of steps) await step.perform(run)
      if (run.localFiles.skippedLocal) pending.push(app)
    }
    if (!options.hasOwnSteps) run.localFiles.skippedLocal = undefined
    // The check of the apps' files has hashed their images already.
    for (const { system } of systemsOf(run.view(sharedTarget)))
      forgetImages(system, { isPending: pending.includes(system.name) })
  }
  const plays = commands.flatMap(({ steps }) => steps.flatMap(step => step.plays ?? []))
  return [defineStep({ title: 'Prebuild the apps', plays, perform: run => around(() => perform(run)) })]
}

/** Go takes its target from the terminal's environment, so other values give another program. */
const listGoSettings = (): readonly string[] =>
  ['GOOS', 'GOARCH', 'CGO_ENABLED'].flatMap(name => (process.env[name] ? `${name}=${process.env[name]}` : []))

function toStep(
  command: Prebuild,
  later: readonly Prebuild[],
  { lab, timeoutSeconds = defaultTimeoutSeconds }: Options,
): Step {
  const { run: script, cwd, sources, creates, place } = command
  return localStep({
    // Saved plans name the step, and may be applied from another folder.
    title: `Prebuild ${creates.map(path => relative(dirname(lab.file), path)).join(', ')}`,
    id: firstLine(script),
    place,
    cwd,
    sources,
    creates,
    ignores: [...later.flatMap(other => other.creates), ...sources.map(source => join(source, '.git'))],
    definition: [script, ...listGoSettings()].join('\0'),
    warnOfChangedSources: () =>
      'A source changed while the command ran, so the next run repeats it. If the command writes among its `sources`, list those files or their folder under `creates`.',
    execute: run => execute(command, run, timeoutSeconds),
  })
}

const adviceOnPaths =
  'Correct the command or `creates`. The command runs in `cwd`, but `creates` is relative to the inventory.'

async function execute(command: Prebuild, run: Run, timeoutSeconds: number): Promise<string> {
  const { run: script, cwd, creates, place } = command
  run.emit({ type: 'wait', host: sharedTarget, what: firstLine(script), limitSeconds: timeoutSeconds, seconds: 0 })
  const before = creates.every(path => existsSync(path)) && (await describeResult(creates))
  const chunks: Buffer[] = []
  const result = await runProgram('bash', ['-e', '-o', 'pipefail', '-c', withPipefail(script, 'action')], {
    cwd,
    ownGroup: true,
    signal: run.signal,
    timeoutSeconds,
    graceSeconds: 5,
    onOutput: chunk => chunks.push(chunk),
  })
  const output = Buffer.concat(chunks).toString().trimEnd()
  const fail = (message: string, cause: string, next: string) =>
    new AndamioError({ code: 'command-failed', message, place, cause, stderr: lastLines(output), next })
  if (result.code !== 0 || result.stopped)
    throw fail(
      `The command that creates ${creates.map(showPath).join(', ')} failed on this machine`,
      `${describeEnd(result, timeoutSeconds)}. The lab is unchanged.`,
      adviseOnEnd(result),
    )
  const missing = creates.filter(path => !existsSync(path))
  if (missing.length > 0)
    throw fail(
      `The command did not create ${missing.map(showPath).join(', ')}`,
      `It ran in the folder ${cwd}, and succeeded. The lab is unchanged.`,
      adviceOnPaths,
    )
  // Only a warning, because `make` may rightly do nothing.
  if (before && before === (await describeResult(creates)))
    run.ending.warn(
      `\`${firstLine(script)}\` did not write ${creates.map(showPath).join(', ')}, so the image gets what was there before. That is right only if there was nothing to compile.\n${adviceOnPaths}`,
    )
  return output
}

function describeEnd({ code, signal, stopped, startError }: ProgramResult, timeoutSeconds: number): string {
  if (startError) return `It could not be started with bash: ${startError.message}`
  if (stopped === 'timeout') return `It timed out after ${duration(timeoutSeconds)}`
  if (stopped === 'too much output') return 'It was stopped, because its output does not end'
  return signal ? `It was ended by ${signal}` : `It ended with status ${code}`
}

function adviseOnEnd({ code, stopped }: ProgramResult): string {
  if (stopped) return 'Run it in a terminal to see what it waits for. It must end by itself, and gets no input.'
  return code === 127
    ? 'Install the missing program on this machine, or compile in a stage of the Dockerfile.'
    : 'Fix the error above, then run the same command again.'
}
