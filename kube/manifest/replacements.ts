/** Replaces the addresses of an earlier cluster in an app's objects by those of this lab. */

import { isUtf8 } from 'node:buffer'
import { isIPv4 } from 'node:net'
import type { Json } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, keyOf, type ObjectRef } from '../api/objects.ts'
import type { ClusterIps, Document } from './catalog.ts'
import { type FieldPath, fieldAt, isMapping, type ParsedObject } from './read/parsed.ts'

/** What takes the place of a text. `public` is where this machine reaches the NodePorts of that host. */
export type Address = { readonly host: string } | { readonly public: string } | { readonly service: ObjectRef }

/** By the literal text that is replaced. */
export type Replacements = ReadonlyMap<string, Address>

/** On a PersistentVolume whose server is the lab's storage host, at whatever address. */
export const storageAnnotation = 'andamio.dev/on-storage-host'

/** Stands for an address until it is known. RFC 5737 reserves it for documentation. */
const unknownAddress = '192.0.2.1'

/** A text does not match a part of a longer name or address: `10.0.0.1` is not in `10.0.0.11`. */
function patternOf(text: string): string {
  const literal = RegExp.escape(text)
  if (isIPv4(text)) return `(?<!\\w|\\d\\.)${literal}(?!\\w|\\.\\d)`
  return `${/^\w/.test(text) ? '(?<!\\w[.-]?)' : ''}${literal}${/\w$/.test(text) ? '(?![.-]?\\w)' : ''}`
}

/** Replaces all texts in one pass. Where two begin at the same place, the longer one wins. */
export function replaceTexts(
  value: string,
  texts: readonly string[],
  replace: (text: string, offset: number) => string,
): string {
  const present = texts.filter(text => value.includes(text))
  if (present.length === 0) return value
  const patterns = present.toSorted((one, other) => other.length - one.length).map(patternOf)
  return value.replace(new RegExp(patterns.join('|'), 'g'), replace)
}

const byteSequence = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g
const escapedByte = /([\udc80-\udcff])/u

/** Decodes UTF-8. Any other byte becomes a lone surrogate, as with Python's `surrogateescape`. */
const decodeBytes = (bytes: Buffer): string =>
  bytes.toString('latin1').replace(byteSequence, sequence => {
    const own = Buffer.from(sequence, 'latin1')
    return isUtf8(own) ? own.toString() : String.fromCharCode(...[...own].map(byte => 0xdc00 + byte))
  })

/** Latin-1 keeps the low byte of a surrogate. */
const encodeBytes = (text: string): Buffer =>
  Buffer.concat(text.split(escapedByte).map(part => Buffer.from(part, escapedByte.test(part) ? 'latin1' : 'utf8')))

/** A copy in which `change` has replaced each string. The `data` of a Secret is decoded for that. */
export function mapStrings(object: AnyObject, change: (value: string, path: FieldPath) => string): AnyObject {
  function changeEncoded(value: string, path: FieldPath): string {
    const decoded = decodeBytes(Buffer.from(value, 'base64'))
    const changed = change(decoded, path)
    return changed === decoded ? value : encodeBytes(changed).toString('base64')
  }
  function visit(value: Json, path: FieldPath): Json {
    if (Array.isArray(value)) return value.map((item, index) => visit(item, [...path, index]))
    if (isMapping(value))
      return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, visit(item, [...path, key])]))
    if (typeof value !== 'string') return value
    return kindOf(object) === 'Secret' && path[0] === 'data' ? changeEncoded(value, path) : change(value, path)
  }
  return visit(object as Json, []) as AnyObject
}

export const isLabel = (path: FieldPath): boolean =>
  path.some(key => ['labels', 'matchLabels', 'selector'].includes(String(key)))

/** Names and labels tie objects together, so an NFS server that is named after its Service must not change them. */
const isIdentifier = (path: FieldPath): boolean =>
  isLabel(path) || (path[0] !== 'data' && /^(name|namespace|image|[a-z]+(Class)?Name)$/.test(String(path.at(-1))))

/** Fields that name a file, a key or a type. In `data`, any name may stand for an address. */
const takesNoHost = (path: FieldPath): boolean =>
  !/^(data|stringData)$/.test(String(path[0])) &&
  /^(mountPath|subPath(Expr)?|workingDir|devicePath|fsType|type|key)$/.test(String(path.at(-1)))

/** bash's sockets, libp2p's addresses and gRPC's targets are written like paths. */
const beforeHost = /(\/dev\/(tcp|udp)|\/(ip|dns)4|\b(dns|ipv4|passthrough):\/\/|(?<!\/)\/)\/$/
const startOfPath = /(^|[\s"'=,:])(\.{0,2}|~|\$[{(]?\w+[)}]?)\/(?!\/[^/])[^\s"'=,:;&|@]*$/

/** False if the `text` at this offset is a part of a file path, or the scheme of a URL. */
export function canBeHost(value: string, text: string, offset: number): boolean {
  const before = value.slice(Math.max(0, offset - 256), offset)
  if (value.startsWith('://', offset + text.length)) return false
  if (beforeHost.test(before)) return true
  // `data/nfs` is a path, but `s/HOST/10.0.0.1/` is a script for sed.
  return !startOfPath.test(before) && !(before.endsWith('/') && /^[a-z][\w.-]*$/i.test(text))
}

/** A key may end with a port, to tell two uses of one address apart. Only the address is replaced. */
export function splitKey(key: string): { readonly text: string; readonly port?: string } {
  const [, text, port] = /^(.+)[ :](\d{2,5})$/.exec(key) ?? []
  return text && port ? { text, port } : { text: key }
}

/** `BROKER_PORT` for `BROKER_HOST`, in capitals. */
export function portVariableOf(variable: string): string | undefined {
  const [, prefix] = /^(.*?)(HOST|HOSTNAME|ADDR|ADDRESS|IP)$/.exec(variable.toUpperCase()) ?? []
  return prefix === undefined ? undefined : `${prefix}PORT`
}

type Variables = readonly (readonly [name: string, value: string])[]

/** The port that goes with an address: at the start of the `rest` of its text, or in the twin of its `variable`. */
export function findPort(rest: string, variable = '', variables: Variables = []): string | undefined {
  const twinName = portVariableOf(variable)
  const twin = twinName === undefined ? undefined : variables.find(([name]) => name.toUpperCase() === twinName)
  return /^[\s:"']+(?:--?\w*port[\s=]+)?(\d{2,5})(?!\w|\.\d)/.exec(rest)?.[1] ?? twin?.[1].match(/^\d{2,5}$/)?.[0]
}

/** The port of an address in the field at `path`, whose text goes on with `rest`. */
function findPortAt(object: AnyObject, path: FieldPath, rest: string): string | undefined {
  const [index, parent] = [path.at(-1), fieldAt(object, path.slice(0, -1))]
  if (Array.isArray(parent)) return findPort([rest, ...parent.slice(Number(index) + 1)].join(' '))
  if (path.at(-3) === 'env') {
    const entries = [fieldAt(object, path.slice(0, -2))].flat()
    const variables = entries.map(
      entry => [String(fieldAt(entry, ['name'])), String(fieldAt(entry, ['value']))] as const,
    )
    return findPort(rest, String(fieldAt(parent, ['name'])), variables)
  }
  const isEncoded = kindOf(object) === 'Secret' && path[0] === 'data'
  const decode = (value: unknown) => (isEncoded ? Buffer.from(String(value), 'base64').toString() : String(value))
  return findPort(
    rest,
    String(index),
    Object.entries(parent ?? {}).map(([name, value]) => [name, decode(value)]),
  )
}

/** The key that applies to an address with this port. One that names the port wins. */
export function findKey(keys: readonly string[], text: string, port: string | undefined): string | undefined {
  const hasPort = (wanted?: string) => (key: string) => splitKey(key).text === text && splitKey(key).port === wanted
  const similar = keys.filter(key => key.startsWith(text))
  return similar.find(hasPort(port)) ?? similar.find(hasPort())
}

/** Replaces the keys that stand for addresses. A Service keeps those of Services, such as its own `clusterIP`. */
export function replaceAddresses(
  object: AnyObject,
  replacements: Replacements,
  replace: (key: string) => string,
): AnyObject {
  const keys = [...replacements]
    .filter(([, address]) => !(kindOf(object) === 'Service' && 'service' in address))
    .map(([key]) => key)
  const texts = keys.map(key => splitKey(key).text)
  return mapStrings(object, (value, path) => {
    if (isIdentifier(path) || takesNoHost(path)) return value
    return replaceTexts(value, texts, (text, offset) => {
      if (!canBeHost(value, text, offset)) return text
      const key = findKey(keys, text, findPortAt(object, path, value.slice(offset + text.length)))
      return key === undefined ? text : replace(key)
    })
  })
}

export interface HostAddresses {
  addressOf(host: string): Late<string>
  clientAddressOf(host: string): Late<string>
}

export function lookUpAddress(address: Address, lab: HostAddresses, clusterIps?: ClusterIps): Late<string> {
  if ('host' in address) return lab.addressOf(address.host)
  if ('public' in address) return lab.clientAddressOf(address.public)
  return new Late(`cluster IP of Service ${address.service.name}`, () => clusterIps?.get(keyOf(address.service)))
}

/** The document with this lab's addresses. It is rendered again when it is applied, if one is not known yet. */
export function withAddresses(parsed: ParsedObject, replacements: Replacements, lab: HostAddresses): Document {
  function render(clusterIps?: ClusterIps) {
    const unknown = new Map<Address, Late<string>>()
    const object = replaceAddresses(parsed.object, replacements, text => {
      const address = replacements.get(text) as Address
      const late = lookUpAddress(address, lab, clusterIps)
      if (late.value === undefined) unknown.set(address, late)
      return late.value ?? unknownAddress
    })
    return { object, unknown }
  }
  const draft = render()
  if (draft.unknown.size === 0) return { ...parsed, object: draft.object }
  return {
    ...parsed,
    object: draft.object,
    services: [...draft.unknown.keys()].flatMap(address => ('service' in address ? address.service : [])),
    render(clusterIps) {
      const { object, unknown } = render(clusterIps)
      return [...unknown.values()][0] ?? object
    },
  }
}
