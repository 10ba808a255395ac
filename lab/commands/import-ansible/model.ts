import { isIPv6 } from 'node:net'
import { AndamioError, exitCode, usageError } from '../../../engine/errors.ts'
import { expandRange, MAX_STATIC_HOSTS } from '../../../engine/inventory/names.ts'
import type { Json } from '../../../engine/report/events.ts'

/** The value of a variable; null if it is encrypted. */
interface AnsibleVar {
  readonly value: Json
  readonly place: string
  readonly vaulted?: true
  /** Base folder for a relative path in the value. Default: the folder in which Ansible is run. */
  readonly base?: string
}
export type AnsibleVars = Map<string, AnsibleVar>

export interface AnsibleGroup {
  readonly name: string
  readonly place: string
  readonly hosts: Set<string>
  readonly children: Set<string>
  readonly vars: AnsibleVars
  /** From files in `group_vars`, which override those in the inventory itself. */
  readonly folderVars: AnsibleVars
}

export interface AnsibleHost {
  readonly name: string
  readonly place: string
  /** The range that the host comes from, e.g. `www[01:50].example.com`. */
  readonly writtenAs: string
  readonly vars: AnsibleVars
  readonly folderVars: AnsibleVars
}

interface Note {
  readonly place: string
  readonly text: string
}

/** Allows a thousand hosts in a hundred groups each. A limit is needed because one short range lists a thousand. */
const MAX_MENTIONS = 100 * MAX_STATIC_HOSTS

/** Aborts the import. After other errors, the file is tried in another format, or skipped. */
export class InventoryTooLargeError extends AndamioError {
  constructor(place: string, message: string) {
    super(ansibleError(place, message, 'Import the hosts in smaller batches.').failure, exitCode.usage)
  }
}

/** Hosts and groups of an Ansible inventory, in the order of their first occurrence. */
export class AnsibleInventory {
  readonly groups = new Map<string, AnsibleGroup>()
  readonly hosts = new Map<string, AnsibleHost>()
  /** Entries that were ignored, with the reason. */
  readonly notes: Note[] = []
  /** Files of a folder that were not read, with the reason. */
  readonly skipped: Note[] = []
  #mentions = 0

  note(place: string, text: string): void {
    this.notes.push({ place, text })
  }

  /** Returns a copy for reading one more file, so that an invalid file leaves nothing behind. */
  copy(): AnsibleInventory {
    const copy = new AnsibleInventory()
    for (const [name, group] of this.groups)
      copy.groups.set(name, {
        ...group,
        hosts: new Set(group.hosts),
        children: new Set(group.children),
        vars: new Map(group.vars),
        folderVars: new Map(group.folderVars),
      })
    for (const [name, host] of this.hosts)
      copy.hosts.set(name, { ...host, vars: new Map(host.vars), folderVars: new Map(host.folderVars) })
    copy.notes.push(...this.notes)
    copy.skipped.push(...this.skipped)
    copy.#mentions = this.#mentions
    return copy
  }

  group(name: string, place: string): AnsibleGroup {
    const group = this.groups.get(name) ?? {
      name,
      place,
      hosts: new Set<string>(),
      children: new Set<string>(),
      vars: new Map(),
      folderVars: new Map(),
    }
    this.groups.set(name, group)
    return group
  }

  /** As for Ansible, a port after a name counts only at the host's first occurrence. */
  host(name: string, place: string, writtenAs = name, port?: number): AnsibleHost {
    const known = this.hosts.get(name)
    if (++this.#mentions > MAX_MENTIONS)
      throw new InventoryTooLargeError(place, `hosts are listed more than ${MAX_MENTIONS} times`)
    if (known) return known
    if (this.hosts.size === MAX_STATIC_HOSTS)
      throw new InventoryTooLargeError(place, `more than ${MAX_STATIC_HOSTS} hosts`)
    const vars: AnsibleVars = new Map(port === undefined ? [] : [['ansible_port', { value: port, place }]])
    const host = { name, place, writtenAs, vars, folderVars: new Map() }
    this.hosts.set(name, host)
    return host
  }

  /** Throws if this would create a cycle. */
  addChild(parent: string, child: string, place: string): void {
    const path = child === parent ? [parent] : this.#findPath(child, parent)
    if (path !== undefined) {
      const cycle = [parent, ...(child === parent ? [] : path)]
      throw ansibleError(
        place,
        `the group ${parent} contains itself: ${[...cycle, ...(child === parent ? [parent] : [])].join(' > ')}`,
      )
    }
    this.groups.get(parent)?.children.add(child)
  }

  /** Returns `[from, ..., to]` through children; undefined if there is no such path. */
  #findPath(from: string, to: string, seen = new Set<string>()): readonly string[] | undefined {
    if (from === to) return [from]
    if (seen.has(from)) return undefined
    seen.add(from)
    for (const child of this.groups.get(from)?.children ?? []) {
      const rest = this.#findPath(child, to, seen)
      if (rest) return [from, ...rest]
    }
    return undefined
  }
}

/** An error in an Ansible inventory. `place` is `file:line:col`. */
export const ansibleError = (place: string, message: string, next?: string): AndamioError =>
  usageError({
    code: 'ansible-inventory-invalid',
    message,
    place,
    next: next ?? 'Fix it there, then run the same command again.',
  })

/** Parses `www[01:50].example.com:2222` into hosts and their port. */
export function hostsOf(pattern: string, place: string): { readonly names: readonly string[]; readonly port?: number } {
  const { name, port } = withoutPort(pattern)
  if (/:$/.test(pattern) && !isIPv6(pattern))
    throw ansibleError(place, 'the name of a host ends in a colon: the port is missing')
  if (name === '---') throw ansibleError(place, '--- begins YAML: give the file the extension .yaml')
  if (isIPv6(name)) return { names: [name], ...(port === undefined ? {} : { port }) }
  const names = expandRange(name.replace(/\[:/g, '[0:'))
  if (typeof names === 'string') throw ansibleError(place, names)
  for (const one of names) validateName(one, place)
  return { names, ...(port === undefined ? {} : { port }) }
}

function withoutPort(pattern: string): { name: string; port?: number } {
  const [, name, port] =
    pattern.match(/^\[([^[\]]+)\]:(\d+)$/) ?? pattern.match(/^((?:[^:[\]]|\[[^[\]]*\])+):(\d+)$/) ?? []
  return name === undefined || isIPv6(pattern) ? { name: pattern } : { name, port: Number(port) }
}

/** The error does not show the text: in a file that is not an inventory it may be a secret, such as `PASSWORD=...`. */
function validateName(name: string, place: string): void {
  if (!/^[\p{L}\p{N}_.:@%/\\~+-]+$/u.test(name))
    throw ansibleError(place, 'expected the name or address of a host: letters, digits and . - _ : @')
}

/**
 * Splits a line like Python's shlex: both kinds of quotes, a backslash, and a comment after any `#` outside of quotes.
 * Undefined if a quote is not closed.
 */
export function splitWords(line: string, comments = true): readonly string[] | undefined {
  const words: string[] = []
  let [word, quote]: [string | undefined, string] = [undefined, '']
  for (let i = 0; i < line.length; i++) {
    const letter = line[i] as string
    if (quote !== '') {
      if (letter === quote) quote = ''
      else if (letter === '\\' && quote === '"' && /["\\]/.test(line[i + 1] ?? '')) word += line[++i] as string
      else word += letter
    } else if (/[ \t\r\n]/.test(letter)) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else if (comments && letter === '#') break
    else if (letter === '"' || letter === "'") {
      quote = letter
      word ??= ''
    } else if (letter === '\\') {
      if (line[i + 1] === undefined) return undefined
      word = (word ?? '') + line[++i]
    } else word = (word ?? '') + letter
  }
  if (quote !== '') return undefined
  return word === undefined ? words : [...words, word]
}
