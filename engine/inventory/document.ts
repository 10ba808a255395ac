import {
  type Alias,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isPair,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Node,
  type Pair,
  parseDocument,
  type Scalar,
  visit,
  type YAMLMap,
} from 'yaml'
import { AndamioError, exitCode, type Problem } from '../errors.ts'
import type { Failure, Json } from '../report/events.ts'
import { quote } from '../shell/quote.ts'
import { calledAs } from './called-as.mjs'
import { explainSyntaxError, findTypoInSyntax } from './typos.ts'

export type Path = readonly (string | number)[]

/** Far more than a thousand hosts need, with their logins and comments. */
const MAX_CHARACTERS = 1024 * 1024
const MAX_ALIASES = 4000
const MAX_EXPANDED_CHARACTERS = 4 * MAX_CHARACTERS
const MAX_DEPTH = 40
const tooDeep = `is nested more than ${MAX_DEPTH} levels deep`
/** Locating a problem takes time proportional to the file's size, so validation stops after this many. */
const MAX_PROBLEMS = 500
// Marks text in the lexer's output, which may itself begin with an asterisk.
const SCALAR_FOLLOWS = '\x1f'
// Tab and newline are allowed; other control characters would reach terminals, templates and shells.
const controlCharacter = /[\0-\x08\x0b-\x1f\x7f]/

const secondDocument = {
  message: 'a second document begins here',
  next: 'remove the line ---: an inventory is a single YAML document',
}

/**
 * A YAML file of plain JSON values, with their positions. Problems are collected, so that the user sees all of them at
 * once.
 */
export class InventoryDocument {
  readonly file: string
  readonly value: Json
  readonly #document: Document
  readonly #lines: LineCounter
  readonly #problems: InventoryProblem[] = []
  readonly #anchors = new Map<Alias, Node | undefined>()

  /** Throws `InventoryError` if the text is not YAML, or exceeds the limits. */
  constructor(file: string, text: string) {
    this.file = file
    this.#lines = new LineCounter()
    if (text.length > MAX_CHARACTERS)
      throw this.#fileError(`larger than ${MAX_CHARACTERS / 1024 / 1024} MiB, the limit for inventories`)
    const other = detectOtherFormat(file, text)
    if (other) throw this.#fileError(other.message, other.next)
    try {
      this.#refuseYamlBombs(text)
      const parseOptions = { lineCounter: this.#lines, prettyErrors: false, version: '1.2', uniqueKeys: false } as const
      this.#document = parseDocument(text, { ...parseOptions, merge: true })
      this.#refuseBadSyntax(text)
      this.#findAnchors()
      this.#refuseInvalidNodes()
      if (this.#measureExpanded(this.#document.contents) > MAX_EXPANDED_CHARACTERS)
        throw this.#fileError('its aliases expand to too much data')
      this.#reportDuplicateKeys()
      this.value = this.#document.toJS({ maxAliasCount: -1 }) as Json
    } catch (error) {
      if (error instanceof InventoryError) throw error
      // An alias without an anchor, or else the parser's recursion has overflowed the stack.
      throw this.#fileError(error instanceof ReferenceError ? error.message : tooDeep)
    }
  }

  /** Reports a problem at `path`, once; `on: 'key'` points to the name instead of the value. */
  problem(path: Path, message: string, next?: string, on: 'key' | 'value' = 'value'): void {
    const place = this.placeOf(path, on)
    if (this.#problems.some(known => known.place === place && known.message === message)) return
    this.#problems.push({ place, path: path.map(shown).join('.'), message, ...(next === undefined ? {} : { next }) })
    if (this.#problems.length >= MAX_PROBLEMS) this.throwIfAny()
  }

  /** Reports the numbers under these keys that YAML parsing changes, such as `1.10`. */
  reportChangedNumbers(keys: readonly string[]): void {
    for (const { offset, path, ...problem } of describeChangedNumbers(this.#document, keys))
      this.#problems.push({ place: this.#at(offset), path: path.map(shown).join('.'), ...problem })
  }

  /** Whether the text at `path` is written without quotes. */
  isUnquoted(path: Path): boolean {
    return isPlain(this.#find(path).node)
  }

  /** Whether there is no problem at the matching paths, whose parts are joined by `.`. */
  isValidAt(paths: RegExp): boolean {
    return !this.#problems.some(({ path }) => paths.test(path))
  }

  /** Returns a function that tests whether a path, and everything within it, had no problem until now. */
  snapshotValidity(): (path: Path) => boolean {
    const invalidPaths = this.#problems.map(({ path }) => path)
    return path => {
      const at = path.map(shown).join('.')
      return !invalidPaths.some(one => one === at || one.startsWith(`${at}.`))
    }
  }

  throwIfAny(): void {
    if (this.#problems.length > 0) throw new InventoryError(this.file, this.#problems)
  }

  /** Returns `file:line:col` of the value at `path`, or else of its nearest existing parent. */
  placeOf(path: Path, on: 'key' | 'value' = 'value'): string {
    return this.#at(this.#find(path, on).offset)
  }

  #find(path: Path, on: 'key' | 'value' = 'value'): { readonly node: Node | null; readonly offset: number } {
    let node = this.#document.contents as Node | null
    let offset = node?.range?.[0] ?? 0
    for (const [depth, step] of path.entries()) {
      if (isAlias(node)) node = this.#anchors.get(node) ?? null
      if (isMap(node)) {
        const pair = this.#entry(node, String(step))
        if (pair === undefined) break
        const wantsKey = on === 'key' && depth === path.length - 1
        node = pair.value as Node | null
        const shown = wantsKey || node?.range == null ? (pair.key as Node) : node
        offset = shown.range?.[0] ?? offset
      } else if (isSeq(node)) {
        node = (node.items[Number(step)] ?? null) as Node | null
        offset = node?.range?.[0] ?? offset
      } else break
    }
    return { node: isAlias(node) ? (this.#anchors.get(node) ?? null) : node, offset }
  }

  /** Returns the effective entry: the last with that name, or else the first from a merge key. */
  #entry(map: YAMLMap, name: string): Pair | undefined {
    const own = map.items.findLast(({ key }) => isScalar(key) && String(key.value) === name)
    if (own) return own
    const merged = map.items.filter(({ key }) => isMergeKey(key)).flatMap(({ value }) => this.#mergedBy(value))
    return merged.map(source => this.#entry(source as YAMLMap, name)).find(Boolean)
  }

  /** The nodes that the value of a merge key names: one, or a list. */
  #mergedBy(value: unknown): readonly unknown[] {
    const resolve = (node: unknown) => (isAlias(node) ? this.#anchors.get(node) : node)
    const source = resolve(value)
    return isSeq(source) ? source.items.map(resolve) : [source]
  }

  #at(offset: number): string {
    const { line, col } = this.#lines.linePos(offset)
    return `${this.file}:${Math.max(1, line)}:${Math.max(1, col)}`
  }

  #fileError(message: string, next?: string): InventoryError {
    return new InventoryError(this.file, [{ place: `${this.file}:1:1`, path: '', message, ...(next && { next }) }])
  }

  /** Limits aliases and nesting before parsing, because the parser would take very long to reject them. */
  #refuseYamlBombs(text: string): void {
    let [aliases, brackets, before] = [0, 0, '']
    for (const token of new Lexer().lex(text)) {
      if (before !== SCALAR_FOLLOWS) {
        if (token.startsWith('*')) aliases += 1
        else if (token === '[' || token === '{') brackets += 1
        else if (token === ']' || token === '}') brackets -= 1
      }
      if (aliases > MAX_ALIASES) throw this.#fileError(`has more than ${MAX_ALIASES} aliases`)
      if (brackets > MAX_DEPTH) throw this.#fileError(tooDeep)
      before = token
    }
  }

  #refuseBadSyntax(text: string): void {
    const version = this.#document.directives?.yaml
    if (version?.explicit && version.version !== '1.2') throw this.#fileError(`is YAML ${version.version}, not 1.2`)
    if (this.#document.errors.some(({ code }) => code === 'RESOURCE_EXHAUSTION')) throw this.#fileError(tooDeep)
    const reported = new Set<number>()
    let hasFoundTypo = false
    const lineOf = (offset: number) => this.#lines.linePos(offset).line
    for (const { code, message, pos } of [...this.#document.errors, ...this.#document.warnings]) {
      // One mistake often causes several parser errors in the same line: the first is the nearest to it.
      if (reported.has(lineOf(pos[0]))) continue
      reported.add(lineOf(pos[0]))
      // Searching for a typo is slow, so skip it for problems that are counted but not listed.
      const typo = this.#problems.length < MAX_LISTED ? findTypoInSyntax(text, pos[0], message) : undefined
      const { offset = pos[0], ...explanation } = typo ?? explainSyntaxError(message)
      // After a mistake, the parser also reports correct lines.
      if (hasFoundTypo && !typo) continue
      hasFoundTypo ||= typo !== undefined
      if (lineOf(offset) !== lineOf(pos[0]) && reported.has(lineOf(offset))) continue
      reported.add(lineOf(offset))
      this.#problems.push({
        place: this.#at(offset),
        path: '',
        ...(code === 'MULTIPLE_DOCS' ? secondDocument : explanation),
      })
    }
    this.throwIfAny()
  }

  /** In one pass: the library would search the whole document for each alias. */
  #findAnchors(): void {
    const latest = new Map<string, Node>()
    visit(this.#document, {
      Node: (_, node) => {
        if (isAlias(node)) this.#anchors.set(node, latest.get(node.source))
        else if (node.anchor) latest.set(node.anchor, node)
      },
    })
  }

  /** About as many characters as the node would have without aliases. */
  #measureExpanded(node: unknown, known = new Map<Node, number>()): number {
    const sum = (parts: readonly unknown[]) =>
      parts.reduce<number>((total, part) => total + this.#measureExpanded(part, known), 1)
    if (isAlias(node)) return sum([this.#anchors.get(node)])
    if (isPair(node)) return sum([node.key, node.value])
    if (isCollection(node)) return known.getOrInsertComputed(node, () => sum(node.items))
    return isScalar(node) ? String(node.value).length + 1 : 1
  }

  #refuseInvalidNodes(): void {
    visit(this.#document, {
      Collection: (_, node, parents) => {
        if (parents.length / 2 <= MAX_DEPTH) return undefined
        this.#reportNode(node, 'nested too deeply', `no inventory needs more than ${MAX_DEPTH} levels`)
        return visit.BREAK
      },
      Pair: (_, { key, value }, parents) => {
        if (isMergeKey(key)) {
          if (!this.#mergedBy(value).every(source => isMap(source) && !parents.includes(source)))
            this.#reportNode(key as Node, 'a merge key takes earlier maps', 'write <<: *name, after a map marked &name')
          return
        }
        if (isScalar(key) && typeof key.value === 'string' && key.value !== '__proto__') return
        this.#reportNode(key as Node | null, 'a key must be a name', 'quote it if it is meant to be text')
      },
      Alias: (_, node, parents) => {
        const source = this.#anchors.get(node)
        const isMerged = parents.slice(-2).some(parent => isPair(parent) && isMergeKey(parent.key))
        if (source && parents.includes(source) && !isMerged)
          this.#reportNode(
            node,
            `the alias *${node.source} is inside its own anchor`,
            'remove it: a value cannot contain itself',
          )
      },
      Scalar: (_, node) => {
        const { value } = node
        if (typeof value === 'number' && !Number.isFinite(value)) this.#reportNode(node, 'not a finite number')
        if (typeof value !== 'string') return
        if (value.includes('\0'))
          this.#reportNode(
            node,
            'contains a zero byte: a part of the file is in another encoding',
            'save the whole file as UTF-8',
          )
        else if (controlCharacter.test(value)) this.#reportNode(node, 'contains a control character')
        else if (value.includes('\uFFFD'))
          this.#reportNode(node, 'contains a character that is not UTF-8', 'save the file as UTF-8')
      },
    })
    this.throwIfAny()
  }

  /** Reports duplicate keys in maps. The last value wins, so that the rest can be checked. */
  #reportDuplicateKeys(): void {
    visit(this.#document, {
      Map: (_, map, parents) => {
        const lines = new Map<string, number>()
        for (const key of map.items.map(item => item.key as Scalar<string>)) {
          const offset = key.range?.[0] ?? 0
          const before = lines.get(key.value)
          lines.set(key.value, this.#lines.linePos(offset).line)
          if (before === undefined) continue
          const path = [...pathOf([...parents, map]), key.value].map(shown).join('.')
          const message = `already exists in line ${before}`
          this.#problems.push({ place: this.#at(offset), path, message, next: 'rename or remove one of the two' })
        }
      },
    })
  }

  #reportNode(node: Node | null, message: string, next = 'write plain text, a number, true or false'): void {
    this.#problems.push({ place: this.#at(node?.range?.[0] ?? 0), path: '', message, next })
  }
}

interface ChangedNumber {
  readonly offset: number
  readonly path: Path
  readonly message: string
  readonly next: string
}

/** Finds the first numbers whose notation is lost in parsing: `1.10`, `0640`. With `keys`, only under those. */
export function describeChangedNumbers(document: Document, keys?: readonly string[]): readonly ChangedNumber[] {
  const found: ChangedNumber[] = []
  visit(document, {
    Scalar(_, scalar, parents) {
      const { value, source, range } = scalar
      if (typeof value !== 'number' || source === String(value)) return undefined
      if (keys && !parents.some(node => isPair(node) && keys.includes(String(node.key)))) return undefined
      const message = `YAML reads ${source} as the number ${value}`
      const next = `write "${source}" if it is text, or else ${value}`
      return found.push({ offset: range?.[0] ?? 0, path: pathOf([...parents, scalar]), message, next }) < MAX_LISTED
        ? undefined
        : visit.BREAK
    },
  })
  return found
}

export const isPlain = (node: unknown): boolean => isScalar(node) && node.type === 'PLAIN'

/** The parser turns `<<` into a symbol. */
const isMergeKey = (key: unknown): boolean => isScalar(key) && typeof key.value === 'symbol'

/** Returns the path to the last of `nodes`, each of which contains the next. */
const pathOf = (nodes: readonly unknown[]): Path =>
  nodes.flatMap((node, i): Path => {
    if (isPair(node)) return [String((node.key as Scalar).value)]
    return isSeq(node) ? [node.items.indexOf(nodes[i + 1])] : []
  })

const unquotedSegment = /^[^.:\s[\]"]*(\[\d+:\d+\][^.:\s[\]"]*)?$/
/** One part of a path, in quotes if its end would be ambiguous. */
const shown = (step: string | number): string => (unquotedSegment.test(`${step}`) ? `${step}` : JSON.stringify(step))

const ansibleAdvice = (file: string): Problem => ({
  message: 'this is an Ansible inventory',
  next: `convert it for andamio: ${calledAs('import-ansible')} ${quote(file)} --out my.yaml`,
})

/**
 * Files that users mistake for inventories because they describe the same hosts, each with a pattern that only it
 * matches.
 */
const formats: readonly (readonly [pattern: RegExp, (file: string) => Problem])[] = [
  [
    /"format":\s*"andamio-plan\//,
    file => ({ message: 'this is a plan that `--check --out` has saved', next: `apply it with --plan ${quote(file)}` }),
  ],
  [/^\[[\w.-]+(?::\w+)?\][ \t]*(?:[#;].*)?$/m, ansibleAdvice],
  [/^['"]?[\w.-]+['"]?:\s*(?:\{\s*)?['"]?(?:hosts|children|vars)['"]?:/m, ansibleAdvice],
  [/^\s*\{\s*"(?:_meta|all)":/, ansibleAdvice],
  [
    /^Host[ \t=]+[^:\n]+$/im,
    () => ({
      message: 'this is an ssh_config file',
      next: 'list its hosts in an inventory for the provider static, with static: { sshConfig: PATH }',
    }),
  ],
  [
    /^Vagrant\.configure\b/m,
    () => ({
      message: 'this is a Vagrantfile',
      next: 'list its machines in an inventory for the provider vagrant, with vagrant: { folder: PATH }',
    }),
  ],
  [
    /^['"]?apiVersion['"]?:/m,
    () => ({ message: 'this is a manifest', next: 'an inventory begins with lab, provider and hosts' }),
  ],
]

const inventoryPattern = /^(?:\{\s*)?['"]?(?:lab|provider)['"]?[ \t]*:[ \t]*['"\w]/m

/** Identifies a text that is not an andamio inventory, and what to do with it; undefined if it may be one. */
function detectOtherFormat(file: string, text: string): Problem | undefined {
  if (/^(\0[^\0]|[^\0]\0){4}/.test(text))
    return { message: 'this is UTF-16 without a byte order mark', next: 'save the file as UTF-8' }
  if (/\n([^\0]\0){2}/.test(text))
    return {
      message: "UTF-16 was appended to this file, as by PowerShell's >>",
      next: 'write those lines again in an editor',
    }
  const plain = text.replace(/^[ \t]*#.*$/gm, '')
  if (inventoryPattern.test(plain)) return undefined
  return formats.find(([pattern]) => pattern.test(plain))?.[1](file)
}

export interface InventoryProblem extends Pick<Failure, 'message' | 'next'> {
  /** `inventory/local.yaml:3:7`. */
  readonly place: string
  /** `hosts.cp.memory`; empty for the file as a whole. */
  readonly path: string
}

/** Number of problems to list; further ones are only counted. */
const MAX_LISTED = 20

/** All problems of an inventory. No host has been contacted yet. */
export class InventoryError extends AndamioError {
  readonly problems: readonly InventoryProblem[]

  constructor(file: string, found: readonly InventoryProblem[]) {
    const problems = [...found].sort(byPlace)
    const [first] = problems
    if (first === undefined) throw new Error('an inventory error needs a problem')
    const isSingle = problems.length === 1
    const atLeast = problems.length >= MAX_PROBLEMS ? 'at least ' : ''
    super(
      {
        code: 'inventory-invalid',
        message: isSingle ? describe(first) : `${file} has ${atLeast}${problems.length} errors`,
        place: first.place,
        ...(isSingle ? {} : { cause: formatProblems(problems) }),
        next:
          (isSingle && first.next) ||
          'Fix the inventory and run again; docs/reference/inventory.md describes the format.',
      },
      exitCode.usage,
    )
    this.problems = problems
  }
}

/** Sorts by line. */
function byPlace(one: InventoryProblem, other: InventoryProblem): number {
  const [line = 0, column = 0] = lineAndColumnOf(one)
  const [otherLine = 0, otherColumn = 0] = lineAndColumnOf(other)
  return line - otherLine || column - otherColumn
}

const lineAndColumnOf = ({ place }: InventoryProblem): readonly number[] => place.split(':').slice(-2).map(Number)

const describe = ({ path, message }: InventoryProblem) => (path === '' ? message : `${path}: ${message}`)

function formatProblems(problems: readonly InventoryProblem[]): string {
  const lines = problems
    .slice(0, MAX_LISTED)
    .map(problem => `${problem.place} ${describe(problem)}${problem.next === undefined ? '' : `; ${problem.next}`}`)
  if (problems.length > MAX_LISTED) lines.push(`and ${problems.length - MAX_LISTED} more`)
  return lines.join('\n')
}
