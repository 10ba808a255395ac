/**
 * The rule for every script of a user: it fails when a program in one of its pipes fails. dash lacks `pipefail` in
 * Debian 12, and bash's option fails `yes | head`. So each program of a pipe reports its status to one more program,
 * whose status is then that of the pipe.
 */
import { forEachChild, type Pipeline, parse, type SyntaxNode } from 'unbash'
import { quote } from './quote.ts'
import { raw, sh } from './sh.ts'

/**
 * What a script is for. In a `condition` or a `value`, a search that finds nothing has not failed. A `value` also fails
 * if it goes on after a failed pipe, because its output would be incomplete.
 */
export type Purpose = 'action' | 'condition' | 'value'

/**
 * Returns `script` such that a pipe fails if any of its programs does, unless that was cut off by its reader. A pipe
 * that is a condition, or runs in the background, stays as it is. So does a script with a syntax error, for sh to
 * report, and one that reads bash's `PIPESTATUS`.
 */
export function withPipefail(script: string, purpose: Purpose): string {
  const tree = /\||grep/.test(script) && !script.includes('PIPESTATUS') ? parse(script) : undefined
  if (!tree || tree.errors?.length) return script
  const pipes = findPipes(tree)
  const isFree = (fd: number) => !new RegExp(`${fd}[<>]|[<>]&${fd}`).test(script)
  const [reports = 7, output = 6, failures = 5] = [7, 6, 5, 4, 3, 8].filter(isFree)
  const fds = { reports, output, failures }
  const search = purpose === 'value' ? findFinalSearch(tree) : undefined
  const insertions = [
    ...(search ? [[search.pos, '{ '] as const] : []),
    ...pipes.flatMap(pipe => instrument(pipe, purpose, fds)),
    ...(search ? [[search.end, ' || case $? in (1) : ;; (*) exit $? ;; esac; }'] as const] : []),
  ].sort(([a], [b]) => a - b)
  const parts = insertions.map(([at, text], index) => script.slice(insertions[index - 1]?.[0] ?? 0, at) + text)
  const body = parts.join('') + script.slice(insertions.at(-1)?.[0])
  if (pipes.length === 0) return body
  return `${functions(reports)}\n${purpose === 'value' ? failAtEnd(body, fds) : body}`
}

/** File descriptors that the script does not use. */
type Descriptors = Readonly<Record<'reports' | 'output' | 'failures', number>>

interface Pipe extends Pick<Pipeline, 'commands'> {
  /** The script has a fallback for it, after `||`. */
  readonly isHandled: boolean
}

function findPipes(node: SyntaxNode, isHandled = false): readonly Pipe[] {
  // Within backquotes, backslashes have other rules.
  if (node.type === 'CommandExpansion' && /^`.*\\/s.test(node.text)) return []
  if ((node.type === 'Statement' && node.background) || (node.type === 'Pipeline' && isCondition(node))) return []
  const pipes: Pipe[] =
    node.type === 'Pipeline' && node.commands.length > 1 ? [{ commands: node.commands, isHandled }] : []
  const hasFallback = (child: SyntaxNode) =>
    node.type === 'AndOr' && node.operators.includes('||', node.commands.indexOf(child as Pipeline))
  forEachChild(node, child => {
    if (!('clause' in node && child === node.clause)) pipes.push(...findPipes(child, isHandled || hasFallback(child)))
  })
  return pipes
}

const readArgv = (node: SyntaxNode | undefined): readonly string[] =>
  node?.type === 'Command' && node.name ? [node.name.value, ...node.args.map(({ text }) => text)] : []

function isGrepWith(option: RegExp, node: SyntaxNode | undefined): boolean {
  const [name = '', ...args] = readArgv(node)
  return /(^|\/)[ef]?grep$/.test(name) && args.some(arg => option.test(arg))
}

const isQuietGrep = (node: SyntaxNode | undefined): boolean => isGrepWith(/^-[a-zA-Z]*q|^--(quiet|silent)$/, node)

const isCondition = ({ prefixes, commands }: Pipeline): boolean =>
  prefixes.some(({ type }) => type === 'Negation') || isQuietGrep(commands.at(-1))

/** Returns the last command or pipe of a script if it ends with a grep that prints what it finds. */
function findFinalSearch(node: SyntaxNode | undefined): SyntaxNode | undefined {
  if (node?.type === 'Script' || node?.type === 'AndOr') return findFinalSearch(node.commands.at(-1))
  if (node?.type === 'Statement') return findFinalSearch(node.command)
  const isSearch =
    node?.type === 'Pipeline'
      ? !isCondition(node) && findFinalSearch(node.commands.at(-1))
      : isGrepWith(/^/, node) && !isQuietGrep(node)
  return isSearch ? node : undefined
}

/** Programs such as curl and Python do not die of SIGPIPE when these have read enough, but exit with an error. */
function stopsReading(node: SyntaxNode): boolean {
  const [path = '', ...args] = readArgv(node)
  const name = path.replace(/.*\//, '')
  const quits = name === 'sed' ? /[\d/;{]\s*[qQ]\b/ : /^[gm]?awk$/.test(name) ? /\bexit\b(?!\s*\(?[1-9])/ : undefined
  return name === 'head' || isGrepWith(/^-[a-zA-Z]*m|^--max-count/, node) || args.some(arg => quits?.test(arg))
}

/** These exit 1 to say that nothing matches, or that their inputs differ. */
const answersByStatus = (node: SyntaxNode): boolean =>
  /(^|\/)([efpz]?grep|pidof|diff|cmp)$/.test(readArgv(node)[0] ?? '')

/** Returns texts to insert, each with its position. */
function instrument(
  { commands, isHandled }: Pipe,
  purpose: Purpose,
  { reports, output, failures }: Descriptors,
): readonly (readonly [number, string])[] {
  const judge = `andamio_judge ${commands.length}${purpose === 'value' && !isHandled ? ` tell >&${failures}` : ''}`
  return commands.flatMap((command, index) => {
    const name = /^[\w./-]+$/.exec(readArgv(command)[0] ?? '')?.[0] ?? `part ${index + 1}`
    const allowed = purpose !== 'action' && answersByStatus(command) ? 1 : 0
    const report = `${index + 1} ${stopsReading(command) ? 'stops' : 'reads'} ${allowed} ${name}`
    const start = `${index === 0 ? '{ ( andamio_begin && :; ' : ''}( andamio_watch ${quote(report)} && :; ( `
    const close = `${reports}>&- ${output}>&-`
    const end =
      index < commands.length - 1
        ? ` ) ${close} )`
        : ` ) >&${output} ${close} ) ) ${reports}>&1 | ${judge}; } ${output}>&1`
    return [
      [command.pos, start],
      [command.end, end],
    ] as const
  })
}

/** Fails after `script` if a judge has reported a failure, even within `$(...)`. */
const failAtEnd = (script: string, { output, failures }: Descriptors): string => `{ andamio_failures=$(
exec ${failures}>&1 >&${output} ${output}>&-
${script}
); } ${output}>&1
andamio_status=$?; [ $andamio_status = 0 ] || exit $andamio_status
[ -z "$andamio_failures" ]`

/**
 * A watching shell keeps its pipes open until it has reported, so a reader's report precedes that of a writer which it
 * has cut off. `andamio_begin` keeps the shell's own `pipefail` from judging too. Both leave `$?` as it was.
 */
const functions = (reports: number): string => sh`andamio_begin() {
  set -- $?; trap 'exit 0' EXIT; return "$1"
}
andamio_watch() {
  set -- $? "$1"; trap "echo \$? $2 >&${raw(String(reports))}" EXIT; return "$1"
}
andamio_judge() {
  last=1 failed=0 stopped=0
  while IFS=' ' read -r status position reading allowed name; do
    if [ "$position" = "$1" ]; then last=$status
    elif [ "$status" -gt "$allowed" ] && [ "$status" != 141 ] && [ "$position" -gt "$stopped" ]; then
      failed=$status; echo "In a pipe, $name ended with status $status." >&2; [ -z "\${2-}" ] || echo "$status"
    fi
    if [ "$reading" = stops ] && [ "$position" -gt "$stopped" ]; then stopped=$position; fi
  done
  [ "$last" = 0 ] || return "$last"
  return "$failed"
}`
