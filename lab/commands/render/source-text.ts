/** Writes an object as YAML, and keeps the text, the comments and the order of the document that it was read from. */
import { isDeepStrictEqual } from 'node:util'
import { isMap, isNode, isScalar, isSeq, type Node, parseDocument } from 'yaml'
import type { Json } from '../../../engine/report/events.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { formatYaml } from '../../../kube/manifest/read/format.ts'
import { parseManifests } from '../../../kube/manifest/read/parse.ts'
import { fieldAt, isMapping } from '../../../kube/manifest/read/parsed.ts'
import { toJson } from '../../../kube/manifest/read/values.ts'

/** A document of a file, with the documents around it that have only comments. */
export interface SourceDocument {
  /** The number of the first line of `body`. */
  readonly line: number
  readonly before: string
  readonly body: string
  readonly after: string
}

export function splitDocuments(file: string): readonly SourceDocument[] {
  const text = file.replace(/\r\n?/g, '\n').replace(/(?<!\n)$/, '\n')
  const documents: SourceDocument[] = []
  let comments = ''
  let line = 1
  for (const part of text.split(/^(?=---(?:\s|#))/m)) {
    const body = part.replace(/^---[ \t]*\n?/, '')
    if (/^[ \t]*[^\s#]/m.test(body)) {
      documents.push({ line, before: comments, body, after: '' })
      comments = ''
    } else comments += body
    line += part.split('\n').length - 1
  }
  return documents.map((document, index) =>
    index < documents.length - 1 ? document : { ...document, after: comments },
  )
}

/** Without a source, or if its text cannot be edited into this object, the object is serialized again. */
export function formatObject(object: AnyObject, source?: SourceDocument): string {
  const wanted: Json = JSON.parse(JSON.stringify(object))
  const edited = source && editText(source.body, wanted)
  if (!source || edited === undefined) return formatYaml(wanted)
  const text = source.before + edited + source.after
  // An edit of an anchor also changes its aliases.
  const read = parseManifests(text, '').objects.map(({ object }) => object)
  return isDeepStrictEqual(read, [wanted]) ? text : formatYaml(wanted)
}

/** With this schema every scalar is text, and so is written as it was read: `0400` does not become `400`. */
const parseVerbatim = (text: string) => parseDocument(text, { schema: 'failsafe', uniqueKeys: false })

/** Undefined for JSON, for a list of objects, and for what only kubectl's lenient parser accepts. */
function editText(text: string, wanted: Json): string | undefined {
  const document = parseVerbatim(text)
  if (document.errors.length > 0 || /^\s*\{\s*"/.test(text)) return undefined
  const written = toJson(document.contents, { note: () => undefined })
  if (fieldAt(written, ['kind']) !== fieldAt(wanted, ['kind'])) return undefined
  if (isDeepStrictEqual(written, wanted)) return text
  editNode(document.contents, written, wanted)
  return document.toString({
    lineWidth: 0,
    indentSeq: !/^( *)[\w-]+:\n\1- /m.test(text),
    flowCollectionPadding: /[[{] /.test(text),
    verifyAliasOrder: false,
  })
}

/** Returns `node`, whose value is `written`, after the fewest edits, or else the node that takes its place. */
function editNode(node: unknown, written: Json | undefined, wanted: Json): unknown {
  if (isDeepStrictEqual(written, wanted)) return node
  if (isMap(node) && isMapping(written) && isMapping(wanted)) {
    for (const key of Object.keys(written)) if (!(key in wanted)) node.delete(key)
    for (const [key, value] of Object.entries(wanted))
      if (!isDeepStrictEqual(written[key], value)) node.set(key, editNode(node.get(key, true), written[key], value))
    return node
  }
  if (isSeq(node) && Array.isArray(written) && Array.isArray(wanted)) {
    node.items = wanted.map((item, index) => {
      const at = written.length === wanted.length ? index : written.findIndex(old => isSameItem(old, item))
      return editNode(node.items[at], written[at], item)
    })
    return node
  }
  if (isScalar(node) && node.type !== 'PLAIN' && typeof wanted === 'string')
    return Object.assign(node, { value: wanted })
  const created = parseVerbatim(formatYaml(wanted)).contents as Node
  if (!isNode(node)) return created
  const { comment, commentBefore, spaceBefore, anchor } = node
  return Object.assign(created, { comment, commentBefore, spaceBefore, anchor })
}

function isSameItem(one: Json, other: Json): boolean {
  const name = fieldAt(one, ['name'])
  return name === undefined ? isDeepStrictEqual(one, other) : name === fieldAt(other, ['name'])
}
