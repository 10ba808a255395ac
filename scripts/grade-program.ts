import { existsSync, realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import { type ExitCode, exitCode, usageError } from '../engine/errors.ts'
import { type Options, optionsOf } from '../engine/play/arguments/options.ts'
import type { Read } from '../engine/play/arguments/read-arguments.mjs'
import { readOptions } from '../engine/play/arguments/read-options.mjs'
import { refuseUnwritable, writeReport } from '../engine/report/file.ts'
import { counted } from '../engine/report/text.ts'
import { leaveTerminalLab } from '../kube/terminal.ts'
import { collectResults, csvStart } from '../lab/commands/grade/collect.ts'
import { parseScale } from '../lab/commands/grade/gradebook.ts'
import { gradeCluster } from '../lab/commands/grade/kubeconfig.ts'
import type { Graded } from '../lab/commands/grade/marks.ts'
import * as results from '../lab/commands/grade/result.ts'
import { loadRoster } from '../lab/commands/grade/roster.ts'
import { listShippedRubrics, loadRubric, namespacePattern, type Rubric } from '../lab/commands/grade/rubric.ts'
import type { About } from '../lab/program/about.ts'
import { describeCommand } from '../lab/program/commands.mjs'
import { reportErrors, statusOf } from '../lab/program/playbook.ts'
import type { ProgramEnvironment } from '../lab/program/run-playbook.ts'

const defaultMinutes = 30

const about: About = {
  summary: describeCommand('grade', 'Writes a self-reported result to hand in.'),
  uses: ['inventory', 'yes'],
  args: [
    { name: 'rubric', help: 'a YAML file, or a shipped rubric: file-manager, kubeadm, etcd-restore', required: false },
  ],
  extraOptions: [
    { flags: '--student <name>', help: 'your name or id, for the result' },
    { flags: '--out <file>', help: 'write the result as JSON; with --collect, the CSV; with --submissions, a folder' },
    { flags: '--html <file>', help: 'write the result as a page' },
    { flags: '--junit <file>', help: 'write the result as a JUnit report' },
    { flags: '--disturb', help: 'include the checks that change the lab; asks first' },
    { flags: '--kubeconfig <file>', help: 'grade the objects of any cluster, without an inventory' },
    { flags: '--context <name>', help: 'with --kubeconfig: another than its current context' },
    { flags: '--namespace <name>', help: "grade this namespace, in place of the rubric's or default" },
    { flags: '--collect <folder>', help: 'join the results in a folder or ZIP into one CSV' },
    { flags: '--submissions <folder>', help: 'run and grade each project in a folder or ZIP, on a new lab' },
    { flags: '--time-limit <minutes>', help: `with --submissions: for each one (default: ${defaultMinutes})` },
    {
      flags: '--roster <file>',
      help: 'with --collect or --submissions: a CSV of the class; each of its students gets a row',
    },
    { flags: '--column <name>', help: 'with --roster: write only the points, into this column, for an import' },
    { flags: '--scale <maximum>', help: "with --column: scale the points to the gradebook's maximum" },
  ],
  examples: [
    'file-manager                                   the points of each check',
    'task.yaml --student Ana --out result.json      a result to hand in',
    'task.yaml --kubeconfig ~/.kube/config          on kind or minikube',
    'task.yaml --collect handed-in --out class.csv  a row for each result',
    'task.yaml --submissions handed-in --inventory single --out marks  a lab for each project',
  ],
  exits: [0, 3, 64, 69, 70, 75, 130],
  readOnly: true,
  actsWith: 'disturb',
  patienceSeconds: 10,
}

/** Main program of scripts/grade.mjs. Returns its exit status. Not a playbook, because it may work without a lab. */
export async function gradeProgram(args: readonly string[], io: ProgramEnvironment = process): Promise<ExitCode> {
  const read = readOptions('grade', args, about)
  if ('help' in read) {
    io.stdout.write(read.help)
    return exitCode.done
  }
  return reportErrors(async () => {
    const options = optionsOf('grade', read, about)
    validateFlags(read)
    const rubric = options.args.rubric ? await loadRubric(options.args.rubric) : undefined
    if (options.values.collect) return await collect(options.values.collect, rubric, options, io)
    if (rubric && options.values.submissions !== undefined) return await gradeSubmissions(rubric, options, io)
    if (rubric) return await grade(rubric, read, options, io)
    throw usageError({
      message: 'There is no rubric to grade',
      next: 'Pass a YAML file, or a shipped rubric such as file-manager.',
    })
  }, io)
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

function validateFlags(read: Read): void {
  const has = (flag: string): boolean =>
    'values' in read && flag.replace(/-(.)/, (_, letter) => letter.toUpperCase()) in read.values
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

async function grade(given: Rubric, read: Read, { values, extra }: Options, io: ProgramEnvironment): Promise<ExitCode> {
  const { argv, env, stdout, stderr } = io
  const { namespace } = values
  const rubric = withNamespace(given, namespace)
  await results.requireWritableResultFiles(values)
  let graded: Graded | undefined
  if (values.kubeconfig) graded = await gradeCluster(rubric, values.kubeconfig, values.context)
  else {
    const { gradeLab } = await import('../lab/commands/grade/lab.ts')
    const steps = gradeLab(rubric, extra.disturb === true, outcome => {
      graded = outcome
    })
    // The progress of the run goes to stderr, so that stdout has only the result.
    const exit = await statusOf('grade', about, read, () => steps, { argv, env, stdout: stderr, stderr })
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
  { values, extra, inventory, args: { rubric: rubricFile = '' } }: Options,
  { stdout, stderr }: ProgramEnvironment,
): Promise<ExitCode> {
  const { submissions = '', out = '', roster, column, namespace, timeLimit = defaultMinutes } = values
  const minutes = Number(timeLimit)
  if (!(minutes > 0 && minutes <= 24 * 60))
    throw usageError({ message: `--time-limit ${timeLimit} is not a number of minutes`, next: 'Give 1 to 1440.' })
  leaveTerminalLab()
  const { gradeClass } = await import('../lab/commands/grade/class/class.ts')
  const { runCommand } = await import('../lab/commands/grade/class/commands.ts')
  const options = {
    submissions,
    inventory,
    out,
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
