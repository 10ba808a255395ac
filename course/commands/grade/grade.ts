import { existsSync, realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import { type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { refuseUnwritable, writeReport } from '../../../engine/report/file.ts'
import { counted } from '../../../engine/report/text.ts'
import { leaveTerminalLab } from '../../../kube/terminal.ts'
import { namespacePattern } from '../../../lab/checks/forms.ts'
import type { Call, ProgramEnvironment } from '../../../lab/commands/command.ts'
import { collectResults, csvStart } from './collect.ts'
import { parseScale } from './gradebook.ts'
import { gradeCluster } from './kubeconfig.ts'
import type { Graded } from './marks.ts'
import * as results from './result.ts'
import { loadRoster } from './roster.ts'
import { listShippedRubrics, loadRubric, type Rubric } from './rubric.ts'

const defaultMinutes = 30

export async function grade(call: Call): Promise<ExitCode> {
  const { options, io } = call
  validateFlags(call.flags)
  const rubric = options.args.rubric ? await loadRubric(options.args.rubric) : undefined
  if (options.values.collect) return await collect(options.values.collect, rubric, options, io)
  if (rubric && options.values.submissions !== undefined) return await gradeSubmissions(rubric, options, io)
  if (rubric) return await gradeOne(rubric, call)
  throw usageError({
    message: 'There is no rubric to grade',
    next: 'Pass a YAML file, or a shipped rubric such as file-manager.',
  })
}

const excluded = {
  submissions: ['collect', 'kubeconfig', 'student', 'html', 'junit'],
  collect: ['inventory', 'kubeconfig', 'disturb', 'student', 'html', 'junit', 'namespace'],
  kubeconfig: ['inventory', 'disturb'],
}

/** Each row is a flag, followed by the flags of which it requires at least one. */
const required = [
  ['context', 'kubeconfig'],
  ['roster', 'collect', 'submissions'],
  ['column', 'roster'],
  ['scale', 'column'],
  ['time-limit', 'submissions'],
  ['submissions', 'inventory'],
  ['submissions', 'out'],
] as const

function validateFlags(given: readonly string[]): void {
  const has = (flag: string): boolean => given.includes(flag.replace(/-(.)/, (_, letter) => letter.toUpperCase()))
  for (const [flag, others] of Object.entries(excluded)) {
    const other = has(flag) && others.find(has)
    if (other) throw usageError({ message: `--${flag} and --${other} exclude each other`, next: 'Leave out one.' })
  }
  for (const [flag, ...others] of required)
    if (has(flag) && !others.some(has))
      throw usageError({ message: `--${flag} requires --${others.join(' or --')}`, next: `Add --${others[0]}.` })
}

function withNamespace(rubric: Rubric, namespace: string | undefined): Rubric {
  if (namespace === undefined) return rubric
  if (namespacePattern.test(namespace)) return { ...rubric, namespace }
  throw usageError({
    message: `--namespace ${namespace} is not a valid namespace name`,
    next: 'Write lower-case letters, digits and dashes.',
  })
}

async function gradeOne(given: Rubric, { options: { values, extra }, io, onLab }: Call): Promise<ExitCode> {
  const { argv, env, stdout, stderr } = io
  const { namespace } = values
  const rubric = withNamespace(given, namespace)
  await results.requireWritableResultFiles(values)
  let graded: Graded | undefined
  if (values.kubeconfig) graded = await gradeCluster(rubric, values.kubeconfig, values.context)
  else {
    const { gradeLab } = await import('./lab.ts')
    const steps = gradeLab(rubric, extra.disturb === true, outcome => {
      graded = outcome
    })
    // The progress of the run goes to stderr, so that stdout has only the result.
    const exit = await onLab({ readOnly: !extra.disturb, patienceSeconds: 10 }, () => steps, {
      io: { argv, env, stdout: stderr, stderr },
    })
    if (graded === undefined) return exit
    stderr.write('\n')
  }
  const target = namespace ? `${graded.target}, namespace ${namespace}` : graded.target
  const result = await results.createResult(rubric, { ...graded, target }, values.student)
  stdout.write(results.formatResult(result, stdout))
  const { written, kept } = await results.writeResultFiles(values, result)
  if (written.length > 0) stdout.write(`Result: ${written.join(', ')}\n`)
  if (kept.length > 0) stderr.write(`Nothing could be graded, so the earlier result stays in ${kept.join(', ')}.\n`)
  else if (values.out && !values.student) stderr.write('The result has no name: add --student NAME.\n')
  return results.exitOfResult(result)
}

async function gradeSubmissions(
  rubric: Rubric,
  { values, extra, inventory, yes, args: { rubric: rubricFile = '' } }: Options,
  { stdout, stderr }: ProgramEnvironment,
): Promise<ExitCode> {
  const { submissions = '', out = '', roster, column, namespace, timeLimit = defaultMinutes } = values
  const minutes = Number(timeLimit)
  if (!(minutes > 0 && minutes <= 24 * 60))
    throw usageError({ message: `--time-limit ${timeLimit} is not a number of minutes`, next: 'Give 1 to 1440.' })
  leaveTerminalLab()
  const { gradeClass } = await import('./class/class.ts')
  const { runCommand } = await import('./class/commands.ts')
  const options = {
    submissions,
    inventory,
    out,
    yes,
    column,
    scale: parseScale(values.scale),
    rubric: withNamespace(rubric, namespace),
    roster: roster === undefined ? undefined : await loadRoster(roster),
    ownFiles: [rubricFile, inventory, roster ?? []].flat(),
    gradeArgs: [
      listShippedRubrics().includes(rubricFile) ? rubricFile : resolve(rubricFile),
      ...(namespace ? ['--namespace', namespace] : []),
      ...(extra.disturb ? ['--disturb'] : []),
    ],
    limitSeconds: minutes * 60,
    run: runCommand,
    progress: (text: string) => stderr.write(`${text}\n`),
  }
  const stop = new AbortController()
  function interrupt(): void {
    stop.abort()
    options.progress('Interrupted. Removing the lab first.')
  }
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP']
  for (const name of signals) process.on(name, interrupt)
  try {
    const { summary, isComplete } = await gradeClass({ ...options, signal: stop.signal })
    stdout.write(`\n${summary}\n`)
    if (stop.signal.aborted) return exitCode.interrupted
    return isComplete ? exitCode.done : exitCode.unknownsFound
  } finally {
    for (const name of signals) process.off(name, interrupt)
  }
}

async function collect(
  folder: string,
  rubric: Rubric | undefined,
  { values: { out, roster: rosterFile, column, scale }, args }: Options,
  { stdout, stderr }: ProgramEnvironment,
): Promise<ExitCode> {
  const roster = rosterFile === undefined ? undefined : await loadRoster(rosterFile)
  if (out && rosterFile && existsSync(out) && realpathSync(out) === realpathSync(rosterFile))
    throw usageError({ message: '--out would overwrite the roster', next: 'Set --out to another file.' })
  if (out) await refuseUnwritable(out, csvStart(roster))
  const ownFiles = [out, rosterFile, args.rubric].filter(file => file !== undefined)
  const options = { roster, column, scale: parseScale(scale), ownFiles }
  const { csv, count, leftOut, unmarked, warnings, importWarnings } = await collectResults(folder, rubric, options)
  if (out) await writeReport(out, csv)
  else stdout.write(csv)
  for (const line of [...leftOut, ...unmarked, ...warnings]) stderr.write(`  ${line}\n`)
  const summary = [
    `${counted(count, 'self-reported result')}${out ? ` in ${out}` : ''}`,
    leftOut.length > 0 && `${counted(leftOut.length, 'file')} left out`,
    unmarked.length > 0 && `${counted(unmarked.length, 'student')} without points`,
  ]
  stderr.write(`${summary.filter(Boolean).join('; ')}\n`)
  for (const line of importWarnings) stderr.write(`${line}\n`)
  return leftOut.length + unmarked.length > 0 ? exitCode.unknownsFound : exitCode.done
}
