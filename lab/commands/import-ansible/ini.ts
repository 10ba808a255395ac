import type { Json } from '../../../engine/report/events.ts'
import { type AnsibleInventory, ansibleError, hostsOf, splitWords } from './model.ts'

interface Section {
  readonly group: string
  readonly kind: string
}

/**
 * Reads an inventory in Ansible's INI format. Throws at the first line that Ansible would refuse, too. Errors contain
 * the position but not the text, which may be a secret.
 */
export function readIni(text: string, file: string, into: AnsibleInventory): void {
  /** Groups that are used as children, or get variables, before they are declared, with their place. */
  const undeclared = new Map<string, { readonly place: string; readonly kind: string }>()
  const children: { parent: string; child: string; place: string }[] = []
  let section: Section = { group: 'ungrouped', kind: 'hosts' }
  into.group('ungrouped', `${file}:1:1`)

  for (const [index, raw] of text.split(/[\n\v\f\x1c-\x1e\x85\u2028\u2029]/).entries()) {
    const line = raw.trim()
    if (line === '' || /^[;#]/.test(line)) continue
    const place = `${file}:${index + 1}:${raw.indexOf(line) + 1}`
    const header = sectionOf(line, place)
    if (header) {
      section = header
      const { group, kind } = header
      if (kind === 'vars' && !into.groups.has(group)) undeclared.set(group, undeclared.get(group) ?? { place, kind })
      else if (kind !== 'vars') undeclared.delete(group)
      into.group(group, place)
    } else if (section.kind === 'hosts') readHost(line, place, into, section.group)
    else if (section.kind === 'vars') readVariable(line, place, into, section.group)
    else {
      const child = groupName(line, place)
      if (!into.groups.has(child)) undeclared.set(child, { place, kind: 'children' })
      children.push({ parent: section.group, child, place })
    }
  }
  for (const [group, { place, kind }] of undeclared) {
    if (kind === 'vars') throw ansibleError(place, `[${group}:vars]: the group ${group} is not declared`)
    // Ansible refuses this, although its own guide has an example of it.
    into.note(place, `the group ${group} is not declared, and is empty`)
    into.group(group, place)
  }
  for (const { parent, child, place } of children) into.addChild(parent, child, place)
}

function sectionOf(line: string, place: string): Section | undefined {
  const [, group, kind = 'hosts'] = /^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$/.exec(line) ?? []
  if (group === undefined) {
    if (/^\[.*\]$/.test(line))
      throw ansibleError(place, `${line} is not a section: expected [group], [group:vars] or [group:children]`)
    return undefined
  }
  if (!/^(hosts|vars|children)$/.test(kind))
    throw ansibleError(place, `[${group}:${kind}] must be [${group}], [${group}:vars] or [${group}:children]`)
  return { group, kind }
}

function readHost(line: string, place: string, into: AnsibleInventory, group: string): void {
  const words = splitWords(line)
  if (words === undefined) throw ansibleError(place, 'a quote is not closed')
  const [pattern, ...assignments] = words
  if (pattern === undefined) return
  const { names, port } = hostsOf(pattern, place)
  for (const name of names) {
    const host = into.host(name, place, pattern, port)
    into.groups.get(group)?.hosts.add(name)
    for (const assignment of assignments) {
      const at = assignment.indexOf('=')
      if (at < 1) throw ansibleError(place, 'expected name=value after the name of the host')
      host.vars.set(assignment.slice(0, at), { value: literal(assignment.slice(at + 1)), place })
    }
  }
}

function readVariable(line: string, place: string, into: AnsibleInventory, group: string): void {
  const at = line.indexOf('=')
  if (at < 1) throw ansibleError(place, 'expected name=value')
  const value = literal(line.slice(at + 1).trim())
  into.groups.get(group)?.vars.set(line.slice(0, at).trim(), { value, place })
}

function groupName(line: string, place: string): string {
  const [, name] = /^([^:\]\s]+)\s*(?:#.*)?$/.exec(line) ?? []
  if (name === undefined) throw ansibleError(place, 'expected the name of a group')
  return name
}

/** Numbers in Python's notation; a leading zero is not allowed. */
const number =
  /^(?:0[xX][\da-fA-F](?:_?[\da-fA-F])*|0[oO][0-7](?:_?[0-7])*|0[bB][01](?:_?[01])*|(?:(?:\d(?:_?\d)*)?\.\d(?:_?\d)*|\d(?:_?\d)*\.?)(?:[eE][-+]?\d(?:_?\d)*)?)/
const names: ReadonlyMap<string, Json> = new Map<string, Json>([
  ['True', true],
  ['False', false],
  ['None', null],
])
const escapes: Readonly<Record<string, string>> = {
  n: '\n',
  t: '\t',
  r: '\r',
  '\\': '\\',
  "'": "'",
  '"': '"',
  a: '\x07',
  b: '\b',
  f: '\f',
  v: '\v',
  '\n': '',
}

class NotALiteralError extends Error {}

/** Converts a value of an INI inventory: a Python literal, or else text. Tuples and sets become lists. */
function literal(text: string): Json {
  try {
    const reader = new Reader(text.replace(/^[ \t]+/, ''))
    const value = reader.expression()
    reader.end()
    return value
  } catch (error) {
    // Python's own parser refuses very deep nesting, too.
    if (error instanceof NotALiteralError || error instanceof RangeError) return text
    throw error
  }
}

class Reader {
  readonly #text: string
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  /** Commas outside of brackets make it a tuple. */
  expression(): Json {
    const first = this.#value()
    this.#skipSpace()
    if (!this.#take(',')) return first
    const all = [first]
    while (!this.#ended()) {
      all.push(this.#value())
      this.#skipSpace()
      if (!this.#take(',')) break
    }
    return all
  }

  end(): void {
    this.#skipSpace()
    if (this.#take('#')) return
    if (!this.#ended()) throw new NotALiteralError()
  }

  #ended(): boolean {
    this.#skipSpace()
    return this.#at >= this.#text.length || this.#text[this.#at] === '#'
  }

  #skipSpace(): void {
    while (/[ \t\n]/.test(this.#text[this.#at] ?? '')) this.#at += 1
  }

  #take(wanted: string): boolean {
    const found = this.#text.startsWith(wanted, this.#at)
    if (found) this.#at += wanted.length
    return found
  }

  #value(): Json {
    this.#skipSpace()
    if (this.#take('[')) return this.#list(']')
    if (this.#take('(')) return this.#inParentheses()
    if (this.#take('{')) return this.#inBraces()
    if (this.#take('-')) return -this.#number()
    if (this.#take('+')) return this.#number()
    const rest = this.#text.slice(this.#at)
    if (/^[uUrRbB]{0,2}['"]/.test(rest)) return this.#strings()
    const [name = ''] = /^[A-Za-z]+/.exec(rest) ?? []
    const known = names.get(name)
    if (known === undefined) return this.#number()
    this.#at += name.length
    return known
  }

  #number(): number {
    this.#skipSpace()
    const [text = ''] = number.exec(this.#text.slice(this.#at)) ?? []
    const after = this.#text[this.#at + text.length] ?? ''
    if (text === '' || /^0\d*[1-9]\d*$/.test(text.replaceAll('_', '')) || /[\w.]/.test(after))
      throw new NotALiteralError()
    this.#at += text.length
    return Number(text.replaceAll('_', ''))
  }

  #list(close: string): Json[] {
    const all: Json[] = []
    for (;;) {
      this.#skipSpace()
      if (this.#take(close)) return all
      all.push(this.#value())
      this.#skipSpace()
      if (!this.#take(',') && !this.#text.startsWith(close, this.#at)) throw new NotALiteralError()
    }
  }

  #inParentheses(): Json {
    const from = this.#at
    const all = this.#list(')')
    const isTuple = all.length !== 1 || /,\s*\)$/.test(this.#text.slice(from, this.#at))
    return isTuple ? all : (all[0] as Json)
  }

  #inBraces(): Json {
    const pairs: [string, Json][] = []
    const set: Json[] = []
    for (;;) {
      this.#skipSpace()
      if (this.#take('}')) break
      const first = this.#value()
      this.#skipSpace()
      if (this.#take(':')) pairs.push([String(first), this.#value()])
      else set.push(first)
      this.#skipSpace()
      if (!this.#take(',') && this.#text[this.#at] !== '}') throw new NotALiteralError()
    }
    if (set.length > 0 && pairs.length > 0) throw new NotALiteralError()
    return set.length > 0 ? set : Object.fromEntries(pairs)
  }

  /** Adjacent strings are joined. */
  #strings(): string {
    let all = ''
    for (;;) {
      const [, prefix, quote] = /^([uUrR]?)('''|"""|'|")/.exec(this.#text.slice(this.#at)) ?? []
      if (quote === undefined || prefix === undefined) return all
      this.#at += prefix.length + quote.length
      all += this.#string(quote, /r/i.test(prefix))
      this.#skipSpace()
    }
  }

  #string(quote: string, raw: boolean): string {
    let text = ''
    for (;;) {
      if (this.#take(quote)) return text
      const letter = this.#text[this.#at++]
      if (letter === undefined || (letter === '\n' && quote.length === 1)) throw new NotALiteralError()
      if (letter !== '\\') text += letter
      else text += raw ? `\\${this.#text[this.#at++] ?? ''}` : this.#escape()
    }
  }

  #escape(): string {
    const [whole = ''] =
      /^(?:x[\da-fA-F]{2}|u[\da-fA-F]{4}|U[\da-fA-F]{8}|[0-7]{1,3}|[\s\S])/.exec(this.#text.slice(this.#at)) ?? []
    if (whole === '' || /^[xuUN]$/.test(whole)) throw new NotALiteralError()
    this.#at += whole.length
    if (/^[xuU]./.test(whole)) return String.fromCodePoint(Number.parseInt(whole.slice(1), 16))
    if (/^[0-7]/.test(whole)) return String.fromCharCode(Number.parseInt(whole, 8))
    return escapes[whole] ?? `\\${whole}`
  }
}
