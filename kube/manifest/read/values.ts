/** From a YAML document to JSON, by the rules of go-yaml v2 (resolve.go, decode.go) and sigs.k8s.io/yaml. */
import { type Alias, isAlias, isMap, isScalar, isSeq, type ParsedNode, type Scalar, type YAMLMap } from 'yaml'
import type { Json } from '../../../engine/report/events.ts'
import { isMapping, limits, type Mapping } from './parsed.ts'
import { nestedTooDeeply, TextError } from './syntax.ts'

/** The value of unquoted text. This is YAML 1.1 without dates and base 60: `2024-01-02` and `22:22` stay text. */
export function resolvePlain(text: string): Json {
  if (/^(|~|null|Null|NULL)$/.test(text)) return null
  if (/^(y|Y|yes|Yes|YES|true|True|TRUE|on|On|ON)$/.test(text)) return true
  if (/^(n|N|no|No|NO|false|False|FALSE|off|Off|OFF)$/.test(text)) return false
  if (!/^[-+.\d]/.test(text)) return text
  if (/^([-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$/.test(text)) return Number.NaN
  const digits = text.replace(text.startsWith('.') ? /(?<=\d)_(?=\d)/g : /_/g, '')
  const [, sign, integer] = /^([-+]?)(0x[\da-f]+|0o?[0-7]+|0b[01]+|0)$/i.exec(digits) ?? []
  const magnitude = Number(integer?.replace(/^0(?=\d)/, '0o'))
  if (magnitude < 2 ** 64) return sign === '-' ? 0 - magnitude : magnitude
  const isDecimal = /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i.test(digits) && Number.isFinite(Number(digits))
  return isDecimal ? Number(digits) : text
}

function resolveScalar({ source, type, tag }: Scalar.Parsed): Json {
  if (tag === 'tag:yaml.org,2002:binary') return Buffer.from(source, 'base64').toString()
  const isResolved = tag ? /^tag:yaml.org,2002:(bool|int|float|null)$/.test(tag) : type === 'PLAIN'
  return isResolved ? resolvePlain(source) : source
}

/** To YAML, a no-break space is a letter: what looks like indentation, `- item` or `key: value` is one word. */
const startsWithUnicodeSpace = (text: string): boolean => /^(-|[\w./-]+:)?[\u00a0\u2000-\u200b\u202f\u3000]/.test(text)

interface Conversion {
  /** Whether unquoted text stays text in this field, although kubectl reads a boolean or a number. */
  readonly keepsText?: ((keys: readonly string[]) => boolean) | undefined
  note(offset: number, message: string): void
}

/** Converts the contents of a document. Throws a `TextError` for what JSON cannot hold. */
export function toJson(root: ParsedNode | null, { keepsText, note }: Conversion): Json {
  const anchors = new Map<string, ParsedNode>()
  /** An anchor's name may be used again, so each alias remembers the node that it first stood for. */
  const targets = new Map<Alias, ParsedNode>()
  const keys: string[] = []
  let openAliases = 0
  let aliasedValues = 0
  let aliasedBytes = 0

  function convert(node: ParsedNode | null, depth: number): Json {
    if (node === null) return null
    if (depth > limits.nesting) throw nestedTooDeeply(node.range[0])
    if (isAlias(node)) return expand(node, depth)
    if (openAliases > 0) countAliased(node)
    else if (node.anchor) anchors.set(node.anchor, node)
    if (isMap(node)) return convertMap(node, depth + 1)
    if (isSeq(node)) return node.items.map(item => convert(item, depth + 1))
    return convertScalar(node)
  }

  function expand(alias: Alias.Parsed, depth: number): Json {
    const target = targets.get(alias) ?? anchors.get(alias.source)
    if (!target) {
      const next = 'Define the anchor earlier in the same document. Text that starts with * needs quotes.'
      throw new TextError(alias.range[0], 'This alias has no anchor', next)
    }
    targets.set(alias, target)
    openAliases++
    const value = convert(target, depth)
    openAliases--
    return value
  }

  function countAliased(node: ParsedNode): void {
    if (isScalar(node)) aliasedBytes += node.source.length
    if (++aliasedValues <= limits.aliasedValues && aliasedBytes <= limits.fileBytes) return
    const message = `Aliases expand to more than ${limits.aliasedValues} values or ${limits.fileBytes / 2 ** 20} MiB`
    throw new TextError(node.range[0], message, 'Use fewer aliases inside anchors.')
  }

  function convertScalar(node: Scalar.Parsed): Json {
    if (!keepsText && node.type === 'PLAIN' && startsWithUnicodeSpace(node.source))
      throw new TextError(node.range[0], 'An invisible character is used as a space', 'Replace it, or add quotes.')
    const value = resolveScalar(node)
    if (typeof value !== 'string' && typeof node.value === 'string' && keepsText?.(keys)) return node.value
    if (Number.isNaN(value)) throw new TextError(node.range[0], 'JSON has no infinity or NaN', 'Put it in quotes.')
    if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
      note(node.range[0], 'A number beyond 2^53 is rounded')
    return value
  }

  /** The last value of a key wins, even if it comes from a merge key. */
  function convertMap({ items }: YAMLMap.Parsed, depth: number): Mapping {
    const entries: [string, Json][] = []
    const seen = new Set<string>()
    for (const { key, value } of items) {
      if (isScalar(key) && key.type === 'PLAIN' && key.source === '<<') {
        const merged = [convert(value, depth)].flat().reverse()
        if (!merged.every(isMapping))
          throw new TextError(key.range[0], '<< must be given a mapping or a list of mappings', 'Write `<<: *anchor`.')
        for (const entry of merged.flatMap(Object.entries)) entries.push(entry)
        continue
      }
      const name = convertKey(key, depth)
      if (seen.has(name)) note(key.range[0], `The key ${name} is repeated; its last value is used`)
      seen.add(name)
      keys.push(name)
      entries.push([name, convert(value, depth)])
      keys.pop()
    }
    return Object.fromEntries(entries)
  }

  function convertKey(key: ParsedNode, depth: number): string {
    const name = convert(key, depth)
    if (keepsText && isScalar(key)) return String(key.value ?? '')
    if (typeof name === 'object') throw new TextError(key.range[0], 'A key must be text', 'Put the key in quotes.')
    if (typeof name === 'boolean' && isScalar(key) && key.source !== String(name))
      note(key.range[0], `The key ${key.source} is read as "${name}", as by kubectl; quotes keep it as it is`)
    return String(name)
  }

  return convert(root, 0)
}
