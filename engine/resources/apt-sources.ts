/** The entries of all of a host's apt sources, and whether apt accepts one of them beside ours. See sources.list(5). */
import { type LinePlace, type NumberedLine, numberedLinesScript, readNumberedLines } from './foreign-lines.ts'

/** One repository in a sources file. An entry of deb822 with several URIs or suites gives several. */
export type SourceEntry = LinePlace & {
  readonly uri: string
  readonly suite: string
  readonly components: readonly string[]
  /** It has the type `deb`, and not only `deb-src`. */
  readonly hasBinaries: boolean
  /** By lower-case name, as in the one-line format. */
  readonly options: Readonly<Record<string, string>>
}

const mainFile = '/etc/apt/sources.list'

export const sourcesScript: string = numberedLinesScript(`${mainFile} ${mainFile}.d/*.list ${mainFile}.d/*.sources`)

/** Parses the output of `sourcesScript`. Like apt, it skips disabled entries and files with unusual names. */
export function readSourceEntries(output: string): readonly SourceEntry[] {
  const lines = readNumberedLines(output).filter(({ file }) => /\/[\w:.-]+$/.test(file))
  return [
    ...lines.filter(({ file }) => file.endsWith('.list')).flatMap(readOneLine),
    ...splitParagraphs(lines.filter(({ file }) => file.endsWith('.sources'))).flatMap(readParagraph),
  ]
}

function readOneLine({ file, line, text }: NumberedLine): readonly SourceEntry[] {
  const entry = text.replace(/#.*/, '').replaceAll('"', '')
  const [, type, given = '', rest = ''] = /^\s*(deb|deb-src)\s+(?:\[([^\]]*)\])?(.*)/.exec(entry) ?? []
  const [uri, suite, ...components] = words(rest)
  const options = Object.fromEntries([...given.matchAll(/([\w-]+)=(\S+)/g)].map(([, name, value]) => [name, value]))
  return uri && suite ? [{ file, line, uri, suite, components, hasBinaries: type === 'deb', options }] : []
}

const words = (text: string): readonly string[] => text.match(/\S+/g) ?? []

function splitParagraphs(lines: readonly NumberedLine[]): readonly (readonly NumberedLine[])[] {
  const paragraphs: NumberedLine[][] = []
  lines.forEach((one, at) => {
    const previous = lines[at - 1]
    if (one.text === '') return
    if (previous?.file === one.file && previous.text !== '') paragraphs.at(-1)?.push(one)
    else paragraphs.push([one])
  })
  return paragraphs
}

function readParagraph(lines: readonly NumberedLine[]): readonly SourceEntry[] {
  const unfolded = lines.map(({ text }) => text).join('\n')
  const fields = [...unfolded.replace(/\n[ \t]+/g, ' ').matchAll(/^([\w-]+):(.*)$/gm)]
  const named = fields.map(([, name = '', value = '']) => [name.toLowerCase(), value.trim()] as const)
  const { types = '', uris = '', suites = '', components = '', enabled = 'yes', ...options } = Object.fromEntries(named)
  const { file, line } = lines[0] as NumberedLine
  if (isFalse(enabled)) return []
  const common = { file, line, components: words(components), hasBinaries: words(types).includes('deb'), options }
  return words(uris).flatMap(uri => words(suites).map(suite => ({ ...common, uri, suite })))
}

const isFalse = (value: string): boolean => /^(no|false|without|off|disable|0)$/i.test(value)

/** The keyrings and fingerprints that an entry trusts. */
export const signersOf = ({ options }: SourceEntry): readonly string[] => options['signed-by']?.match(/[^\s,]+/g) ?? []

/** All entries of a repository must agree on these. Without a value, they differ from both yes and no. */
const threeStateOptions = ['trusted', 'check-valid-until', 'check-date']
/** All entries must agree on these too, but their default equals no. */
const sharedOptions = ['allow-insecure', 'allow-weak', 'allow-downgrade-to-insecure', 'inrelease-path']
/** Once an entry has set one of these, every later entry must repeat it. */
const stickyOptions = ['valid-until-min', 'valid-until-max', 'date-max-future']

/**
 * Returns the option for which apt would stop with "Conflicting values set for option", if `file` had the same
 * repository with only `keyring` as its option. apt reads sources.list first, then the other files by name.
 */
export function findConflictingOption(other: SourceEntry, file: string, keyring: string): string | undefined {
  const isReadFirst = other.file < file
  const signers = signersOf(other).join()
  if (signers === '' ? !isReadFirst : signers !== keyring) return 'signed-by'
  return (
    threeStateOptions.find(name => name in other.options) ??
    sharedOptions.find(name => !isFalse(other.options[name] ?? 'no')) ??
    stickyOptions.find(name => isReadFirst && name in other.options)
  )
}
