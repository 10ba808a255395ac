/**
 * Whether an edit of sshd_config takes effect. sshd uses the first value of a keyword, and Debian's file starts by
 * including sshd_config.d, where cloud images turn password logins on.
 */
import type { Failure } from '../report/events.ts'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Absent, Declarer, Present, Resource } from '../resource/resource.ts'
import { compare } from './content.ts'
import { formatPlace, mayBeEdited, type NumberedLine, numberedLinesScript, readNumberedLines } from './foreign-lines.ts'
import { heading, type PathState, section } from './path-state.ts'
import { type Edit, textOf } from './text-edits.ts'

export const sshdConfig = '/etc/ssh/sshd_config'

/** Each line with one of these adds to the earlier ones. */
const repeatable =
  /^(acceptenv|(allow|deny)(users|groups)|host(key|certificate)|include|listenaddress|match|port|subsystem)$/

type Found = (Present<PathState> | Absent) & { readonly dropIns?: readonly NumberedLine[] }

function settingOf(line: string): { readonly keyword: string; readonly value: string } {
  const [, keyword = '', value = ''] = /^\s*(\w+)[\s=]+(.*?)(\s+#.*)?\s*$/.exec(line) ?? []
  return { keyword: keyword.toLowerCase(), value: value.replaceAll('"', '').replace(/\s+/g, ' ').toLowerCase() }
}

/** The lines before the first `Match`, which apply to every connection. */
function globalLines(lines: readonly NumberedLine[]): readonly NumberedLine[] {
  const end = lines.findIndex(({ text }) => settingOf(text).keyword === 'match')
  return end < 0 ? lines : lines.slice(0, end)
}

const linesOf = (text: string): readonly NumberedLine[] =>
  text.split('\n').map((line, index) => ({ file: sshdConfig, line: index + 1, text: line }))

/** The lines that an edit means for all connections. One that names its place, or is indented, may be for a `Match`. */
function declaredBy(edit: Edit): readonly string[] {
  if (('after' in edit && edit.after) || ('first' in edit && edit.first === false)) return []
  const text = known(textOf(edit))
  if (typeof text !== 'string' || 'key' in edit) return []
  if ('replace' in edit && (!edit.replace.source.startsWith('^') || text.includes('$'))) return []
  return globalLines(linesOf(text)).flatMap(line => (/^\w/.test(line.text) ? line.text : []))
}

/** Returns the first declared line that sshd would not use, with the line that it uses instead, if there is one. */
function findOverridden(edits: readonly Edit[], text: string, dropIns: readonly NumberedLine[]) {
  const included = [...Map.groupBy(dropIns, ({ file }) => file).values()].flatMap(globalLines)
  const lines = globalLines(linesOf(text)).flatMap(line =>
    /^\s*include\s+(\/etc\/ssh\/)?sshd_config\.d\/\*\.conf/i.test(line.text) ? included : line,
  )
  // After an edit that adds a `Match`, the others may belong to it.
  const addsMatch = edits.findIndex(
    edit => 'line' in edit && typeof edit.line === 'string' && settingOf(edit.line).keyword === 'match',
  )
  return (addsMatch < 0 ? edits : edits.slice(0, addsMatch))
    .flatMap(declaredBy)
    .map(declared => ({ declared, ...settingOf(declared) }))
    .filter(({ keyword }) => keyword !== '' && !repeatable.test(keyword))
    .map(one => ({ ...one, used: lines.find(line => settingOf(line.text).keyword === one.keyword) }))
    .find(({ used, value }) => !used || settingOf(used.text).value !== value)
}

function describe(declared: string, used: NumberedLine | undefined): Failure {
  const message = `sshd would ignore "${declared}" in ${sshdConfig}`
  if (!used)
    return {
      code: 'edit-refused',
      message,
      cause: 'no line would set it, other than below a Match, which applies only to some connections',
      next: 'Use a line edit with before: /^Match / and first: true. If the line is meant for a Match, indent it.',
    }
  const cause = `it uses the first value, which is "${used.text.trim()}" at ${formatPlace(used)}`
  return used.file === sshdConfig
    ? {
        code: 'edit-refused',
        message,
        cause,
        next: 'Replace that line: give a line edit a match that finds it, and unique: true.',
      }
    : { code: 'declared-elsewhere', message, cause, next: `Edit ${used.file} too, or remove it with fileAbsent.` }
}

/** Lets a user's `editFile` of sshd_config refuse lines without an effect. `resultOf` returns the edited text. */
export function requireEffectOnSshd(
  file: Resource<PathState>,
  edits: readonly Edit[],
  resultOf: (current: Found) => string | undefined,
): Resource<PathState> {
  function find(current: Found) {
    const text = current.dropIns && resultOf(current)
    return text === undefined ? undefined : findOverridden(edits, text, current.dropIns ?? [])
  }
  return {
    ...file,
    probeFor: declarer => withDropIns(file.probeFor?.(declarer) as HostProbe<PathState>, declarer),
    diff(current, will) {
      const changes = file.diff(current, will)
      return changes.length === 0 && find(current) ? compare({ 'used by sshd': true }, {}) : changes
    },
    refuse(current, will) {
      const { declared, used } = find(current) ?? {}
      const isRefused = declared !== undefined && !(used && mayBeEdited(used.file, will))
      return file.refuse?.(current, will) ?? (isRefused ? describe(declared, used) : undefined)
    },
  }
}

/** Leaves out the drop-ins that a role declares: that role decides what they say. */
function withDropIns(probe: HostProbe<PathState>, { listAll }: Declarer): HostProbe<PathState> {
  const isDeclared = (path: string) =>
    listAll().some(({ resource }) => resource.kind === 'file' && resource.id === path)
  return {
    of: 'host',
    keys: probe.keys,
    script: keys => `${probe.script(keys)}\n${heading('drop-ins')}\n${numberedLinesScript(`${sshdConfig}.d/*.conf`)}`,
    parse: output => ({
      ...probe.parse(output),
      dropIns: readNumberedLines(section(output, 'drop-ins')).filter(({ file }) => !isDeclared(file)),
    }),
  }
}
