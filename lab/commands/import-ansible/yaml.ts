import {
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseDocument,
  type ScalarTag,
  type Tags,
  type YAMLMap,
} from 'yaml'
import type { Json } from '../../../engine/report/events.ts'
import { type AnsibleInventory, type AnsibleVars, ansibleError, hostsOf } from './model.ts'

/** Reads an Ansible YAML inventory, or the output of an inventory script or of `ansible-inventory --list`. */
export function readYaml(text: string, file: string, into: AnsibleInventory): void {
  const yaml = new AnsibleYaml(file, text)
  const groups = yaml.entries(yaml.root, 'groups, each as `name: { hosts: ... }`')
  const plugin = groups.find(({ name }) => name === 'plugin')
  if (plugin) {
    const pluginName = isScalar(plugin.value) ? ` ${String(plugin.value.value)}` : ''
    throw ansibleError(
      plugin.place,
      `this configures Ansible's plugin${pluginName} and lists no hosts itself`,
      `Have Ansible read it: ansible-inventory -i ${file} --list --yaml --export --output hosts.yaml   Then import hosts.yaml.`,
    )
  }
  if (groups.length === 0 || isScalar(yaml.root)) throw ansibleError(`${file}:1:1`, 'the file has no groups')
  const isListOutput = groups.some(({ name }) => name === '_meta')
  for (const group of groups) {
    if (isListOutput) readListed(yaml, group, into)
    else readGroup(yaml, group, into)
  }
}

function readGroup(yaml: AnsibleYaml, entry: Entry, into: AnsibleInventory): void {
  const { name, place, value: node } = entry
  if (isScalar(node) && node.value !== null) {
    into.note(place, `${name} is not a group: it has neither hosts, vars nor children`)
    return
  }
  assertStringName(entry, 'group')
  const group = into.group(name, place)
  for (const { name: key, place: at, value } of yaml.entries(node, '`hosts`, `vars` and `children`')) {
    if (!/^(hosts|vars|children)$/.test(key)) into.note(at, `${name}.${key} is none of hosts, vars, children`)
    else if (!yaml.isMapping(value))
      throw ansibleError(at, `${key} of ${name} must be a map, each name followed by a colon`)
    else if (key === 'vars') yaml.vars(value, group.vars)
    else if (key === 'hosts') {
      for (const host of yaml.entries(value, 'hosts')) readHost(yaml, name, host, into)
    } else {
      for (const child of yaml.entries(value, 'groups')) {
        readGroup(yaml, child, into)
        if (into.groups.has(child.name)) into.addChild(name, child.name, child.place)
      }
    }
  }
}

function readHost(yaml: AnsibleYaml, group: string, host: Entry, into: AnsibleInventory): void {
  assertStringName(host, 'host')
  const { names, port } = hostsOf(host.name, host.place)
  for (const name of names) {
    const { vars } = into.host(name, host.place, host.name, port)
    into.groups.get(group)?.hosts.add(name)
    yaml.vars(host.value, vars)
  }
}

/** Ansible refuses names that YAML does not read as text: `0100` would be host 64, and the group `no` false. */
function assertStringName({ place, type }: Entry, what: string): void {
  if (type !== undefined)
    throw ansibleError(place, `YAML reads the name of this ${what} as ${type}`, 'Put the name in quotes there.')
}

/** Reads a group from an inventory script's output: names in lists, and the variables of all hosts under `_meta`. */
function readListed(yaml: AnsibleYaml, { name, place, value }: Entry, into: AnsibleInventory): void {
  if (name === '_meta') {
    const vars = yaml.entries(value, '`hostvars`').find(part => part.name === 'hostvars')
    for (const host of yaml.entries(vars?.value, 'hosts')) yaml.vars(host.value, into.host(host.name, host.place).vars)
    return
  }
  const group = into.group(name, place)
  const hosts = yaml.list(value)
  const parts = hosts ? [] : yaml.entries(value, '`hosts`, `vars` and `children`')
  const listOf = (key: string) => yaml.list(parts.find(part => part.name === key)?.value) ?? []
  for (const host of hosts ?? listOf('hosts')) {
    into.host(host.name, host.place)
    group.hosts.add(host.name)
  }
  for (const child of listOf('children')) {
    into.group(child.name, child.place)
    into.addChild(name, child.name, child.place)
  }
  yaml.vars(parts.find(part => part.name === 'vars')?.value, group.vars)
}

const MAX_ALIASES = 1000
/** A value that is encrypted with Ansible's vault. */
class Vaulted {}

/**
 * Plain text that PyYAML, which Ansible uses, reads as another type (`resolver.py`), each with an example value for its
 * tag of YAML 1.1. `y`, `08` and `01:30` are strings in PyYAML.
 */
const pythonTypes: readonly (readonly [string, RegExp])[] = [
  ['yes', /^(?:[Yy]es|YES|[Tt]rue|TRUE|[Oo]n|ON)$/],
  ['no', /^(?:[Nn]o|NO|[Ff]alse|FALSE|[Oo]ff|OFF)$/],
  ['12', /^[-+]?(?:0|[1-9][\d_]*)$/],
  ['12:30', /^[-+]?[1-9][\d_]*(?::[0-5]?\d)+$/],
  ['1.5', /^(?:[-+]?\d[\d_]*\.[\d_]*|\.\d[\d_]*)$/],
  ['1.5e+3', /^(?:[-+]?\d[\d_]*\.[\d_]*|\.\d[\d_]*)[eE][-+]\d+$/],
]

function matchPyYaml(tag: Tags[number]): Tags[number] {
  const known = typeof tag === 'object' && 'test' in tag ? tag.test : undefined
  const [, test] = pythonTypes.find(([value]) => known?.test(value)) ?? []
  return test === undefined ? tag : ({ ...(tag as ScalarTag), test } as ScalarTag)
}

const vaulted = { resolve: () => new Vaulted() } as const
const customTags = (known: Tags): Tags => [
  ...known.map(matchPyYaml),
  { tag: '!vault', ...vaulted },
  { tag: '!vault-encrypted', ...vaulted },
  { tag: '!unsafe', resolve: (text: string) => text },
]

interface Entry {
  readonly name: string
  readonly place: string
  readonly value: Node | null
  /** Type of a name that YAML does not read as text, such as 100, 1.5 or no. */
  readonly type?: 'a number' | 'true or false' | 'a date' | 'empty'
}

const tooDeep = (file: string) => ansibleError(`${file}:1:1`, 'nested too deeply to be read')

function parse(text: string): { document: ReturnType<typeof parseDocument>; lineCounter: LineCounter } {
  const lineCounter = new LineCounter()
  const document = parseDocument(text, {
    lineCounter,
    prettyErrors: false,
    version: '1.1',
    // If two entries have the same name, Ansible uses the last one, with a warning.
    uniqueKeys: false,
    customTags,
    logLevel: 'error',
  })
  return { document, lineCounter }
}

/** A YAML file as Ansible reads it, version 1.1 with merge keys, with the place of each entry. */
export class AnsibleYaml {
  readonly file: string
  readonly root: Node | null
  readonly #lines: LineCounter
  readonly #document: ReturnType<typeof parseDocument>

  constructor(file: string, text: string) {
    this.file = file
    try {
      const original = parse(text)
      const indented = original.document.errors.length > 0 ? parse(indentContinued(text)) : original
      const read = indented.document.errors.length > 0 ? original : indented
      this.#lines = read.lineCounter
      this.#document = read.document
    } catch {
      throw tooDeep(file) // the parser recurses
    }
    const [first] = this.#document.errors
    if (first && /call stack/.test(first.message)) throw tooDeep(file)
    if (first) throw ansibleError(this.#at(first.pos[0]), first.message, 'Check indentation, colons and quotes there.')
    this.root = this.#document.contents as Node | null
  }

  placeOf(node: unknown): string {
    return this.#at((node as Node | null)?.range?.[0] ?? 0)
  }

  /** Returns name, place and value of each entry of a map; none if there is no map. Throws for anything else. */
  entries(node: unknown, what: string): readonly Entry[] {
    const found = this.#resolved(node)
    if (found === null || (isScalar(found) && found.value === null)) return []
    // A single name is a map with that name and no value.
    if (isScalar(found) && typeof found.value === 'string')
      return [{ name: found.value, place: this.placeOf(found), value: null }]
    if (!isMap(found)) throw ansibleError(this.placeOf(found), `expected ${what}`)
    return this.#pairs(found)
  }

  /** Returns the texts of a list as entries without a value; undefined if there is no list. */
  list(node: unknown): readonly Entry[] | undefined {
    const found = this.#resolved(node)
    if (!isSeq(found)) return undefined
    return found.items.flatMap(item =>
      isScalar(item) ? [{ name: String(item.value), place: this.placeOf(item), value: null }] : [],
    )
  }

  isMapping(node: Node | null): boolean {
    const found = this.#resolved(node)
    return (
      found === null || isMap(found) || (isScalar(found) && (found.value === null || typeof found.value === 'string'))
    )
  }

  /** Reads the values of a map of variables. */
  vars(node: unknown, into: AnsibleVars): void {
    for (const { name, place, value } of this.entries(node, 'variables, `name: value`')) {
      const plain = this.#plain(value)
      into.set(name, { place, value: plain.value, ...(plain.vaulted ? { vaulted: true } : {}) })
    }
  }

  #plain(node: Node | null): { value: Json; vaulted: boolean } {
    let vaulted = false
    const value = this.#valueOf(node)
    const toJson = (part: unknown): Json => {
      if (part instanceof Vaulted) {
        vaulted = true
        return null
      }
      if (part instanceof Date) return part.toISOString().replace(/T00:00:00.000Z$/, '')
      if (part instanceof Map) return Object.fromEntries([...part].map(([key, item]) => [String(key), toJson(item)]))
      if (part instanceof Set || Array.isArray(part)) return [...part].map(toJson)
      if (typeof part === 'bigint') return Number(part)
      if (part === null || typeof part !== 'object') return (part ?? null) as Json
      return Object.fromEntries(Object.entries(part).map(([key, item]) => [key, toJson(item)]))
    }
    return { value: toJson(value), vaulted }
  }

  #valueOf(node: Node | null): unknown {
    try {
      return node === null ? null : node.toJS(this.#document, { maxAliasCount: MAX_ALIASES })
    } catch {
      throw ansibleError(this.placeOf(node), 'its aliases are undefined, or expand to too many values')
    }
  }

  #resolved(node: unknown): unknown {
    const alias = node as { resolve?: (document: unknown) => unknown } | null
    return typeof alias?.resolve === 'function' ? alias.resolve(this.#document) : (node ?? null)
  }

  /** Includes the entries of `<<`, which the map's own entries override. */
  #pairs(map: YAMLMap): readonly Entry[] {
    const found = new Map<string, Entry>()
    const add = (from: YAMLMap, own: boolean): void => {
      for (const { key, value } of from.items) {
        const name = isScalar(key) ? String(key.value) : ''
        if (isScalar(key) && (name === '<<' || typeof key.value === 'symbol')) {
          const merged = this.#resolved(value)
          for (const one of (merged as { items?: unknown[] } | null)?.items && !isMap(merged)
            ? (merged as { items: unknown[] }).items
            : [merged]) {
            const source = this.#resolved(one)
            if (isMap(source)) add(source, false)
          }
        } else if (name === '') throw ansibleError(this.placeOf(key), 'a key must be a name')
        else if (own || !found.has(name))
          found.set(name, { name, place: this.placeOf(key), value: value as Node | null, ...typeOf(key) })
      }
    }
    add(map, true)
    return [...found.values()]
  }

  #at(offset: number): string {
    const { line, col } = this.#lines.linePos(offset)
    return `${this.file}:${Math.max(1, line)}:${Math.max(1, col)}`
  }
}

function typeOf(key: unknown): Pick<Entry, 'type'> {
  const value = isScalar(key) ? key.value : undefined
  if (typeof value === 'string') return {}
  if (typeof value === 'boolean') return { type: 'true or false' }
  if (value === null) return { type: 'empty' }
  return { type: value instanceof Date ? 'a date' : 'a number' }
}

/** Indents the continuation lines of quoted texts and bracketed lists: YAML requires it, but PyYAML does not. */
function indentContinued(text: string): string {
  let [quote, depth, block] = ['', 0, -1]
  return text
    .split('\n')
    .map(line => {
      const indent = line.search(/\S/)
      // Lines of a block scalar are its text.
      if (block >= 0 && (indent < 0 || indent > block)) return line
      block = -1
      const isContinued = quote !== '' || depth > 0
      let before = ' '
      for (let i = 0; i < line.length; i++) {
        const letter = line[i] as string
        if (quote !== '') {
          if (letter === '\\' && quote === '"') i += 1
          else if (letter === quote && line[i + 1] === quote && quote === "'") i += 1
          else if (letter === quote) quote = ''
        } else if (letter === '#' && /\s/.test(line[i - 1] ?? ' ')) break
        else if (/["']/.test(letter) && /[\s[{,]/.test(before)) quote = letter
        else if (/[[{]/.test(letter) && (depth > 0 || /\s/.test(before))) depth += 1
        else if (/[\]}]/.test(letter) && depth > 0) depth -= 1
        before = letter
      }
      if (quote === '' && depth === 0 && /(^|\s)[|>][-+\d]*\s*(#.*)?$/.test(line)) block = indent
      return isContinued ? `${' '.repeat(80)}${line}` : line
    })
    .join('\n')
}
