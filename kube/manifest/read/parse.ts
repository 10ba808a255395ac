import { createHash } from 'node:crypto'
import { type Document, isMap, isNode, LineCounter } from 'yaml'
import type { Problem } from '../../../engine/errors.ts'
import type { Failure, Json } from '../../../engine/report/events.ts'
import type { AnyObject } from '../../api/objects.ts'
import {
  type FieldPath,
  fieldAt,
  isMapping,
  type Mapping,
  mergeParsed,
  type Note,
  type ParsedManifests,
  type ParsedObject,
  visitLeaves,
} from './parsed.ts'
import {
  findMisspelling,
  findRemoval,
  hasInvalidName,
  isBooleanField,
  isBuiltInGroup,
  isTextField,
  isToolConfiguration,
} from './schema.ts'
import {
  findHiddenCause,
  findSyntaxError,
  indentFlowNodes,
  joinJsonStream,
  nestedTooDeeply,
  parseDocuments,
  quoteLoneDashes,
  TextError,
} from './syntax.ts'
import { toJson } from './values.ts'

interface ParseOptions {
  /** For a system's files, which may be written for YAML 1.2: `on` or `no` is text, except in a boolean field. */
  readonly system?: boolean
}

interface Source extends ParseOptions {
  readonly file: string
  readonly text: string
  readonly isJsonStream: boolean
  placeOf(offset: number): string
}

/** Reads the objects of a YAML or JSON text. Each document is read even if another has a mistake. */
export function parseManifests(content: string, file: string, options: ParseOptions = {}): ParsedManifests {
  const text = options.system ? content : normalizeLines(content)
  const parsed = parseText(text, file, options)
  const isTooDeep = parsed.mistakes.some(({ message }) => message === nestedTooDeeply(0).message)
  if (parsed.mistakes.length === 0 || isTooDeep) return parsed
  // kubectl accepts some YAML that the specification forbids.
  const repaired = quoteLoneDashes(indentFlowNodes(text))
  return repaired === text ? parsed : parseText(repaired, file, options)
}

/** kubectl ends every line with a line feed, and needs no space between `---` and a comment. */
function normalizeLines(content: string): string {
  const text = content.replace(/\r\n?/g, '\n').replace(/^---[^\S\n]*(#.*)?$/gm, '---')
  return text.endsWith('\n') ? text : `${text}\n`
}

function parseText(text: string, file: string, options: ParseOptions): ParsedManifests {
  const lines = new LineCounter()
  const placeOf = (offset: number): string => {
    const { line, col } = lines.linePos(offset)
    return `${file}:${line}:${col}`
  }
  const stream = joinJsonStream(text)
  const source = { ...options, file, text: stream ?? text, isJsonStream: stream !== undefined, placeOf }
  const results: Partial<ParsedManifests>[] = []
  try {
    for (const document of parseDocuments(source.text, lines)) results.push(readDocument(document, source))
  } catch (error) {
    results.push({ mistakes: [toMistake(error, source)] })
  }
  return mergeParsed(results)
}

function toMistake(error: unknown, { placeOf }: Source): Failure {
  if (!(error instanceof TextError)) throw error
  return { code: 'manifest-invalid', message: error.message, place: placeOf(error.offset), next: error.next }
}

function readDocument(document: Document.Parsed, source: Source): ParsedManifests {
  const objects: ParsedObject[] = []
  const notes: Note[] = []
  const errors: unknown[] = []
  const note = (offset: number, message: string) => notes.push({ place: source.placeOf(offset), message })

  function collect(value: Json, path: FieldPath): void {
    const offset = findOffset(document, path)
    if (isMapping(value) && isToolConfiguration(value as AnyObject)) {
      note(offset, `Skipped: ${value.kind} of ${value.apiVersion} configures a tool, and is not a cluster object`)
    } else if (isList(value) && !(source.system && fieldAt(value, ['metadata', 'name']))) {
      for (const [index, item] of listItems(value).entries()) collect(item, [...path, 'items', index])
    } else {
      const object = addGeneratedName(value)
      const problems = findProblems(object, source)
      for (const { field, message, next } of problems)
        errors.push(new TextError(findOffset(document, [...path, ...field]), message, next))
      if (problems.length === 0)
        objects.push({ object: object as AnyObject, file: source.file, place: source.placeOf(offset) })
    }
  }

  try {
    const syntaxError = findSyntaxError(document)
    if (syntaxError) throw syntaxError
    const keepsText = (keys: readonly string[]) =>
      !(isBuiltInGroup(String(document.get('apiVersion'))) && isBooleanField(keys))
    notes.push(...findMissingSeparators(document, source))
    const value = toJson(document.contents, { note, keepsText: source.system ? keepsText : undefined })
    if (source.isJsonStream && Array.isArray(value)) for (const [index, item] of value.entries()) collect(item, [index])
    else if (value !== null) collect(value, [])
  } catch (error) {
    errors.push(error)
  }
  const cause = errors.length > 0 && findHiddenCause(source.text, document)
  return { objects, notes, mistakes: (cause ? [cause] : errors).map(error => toMistake(error, source)) }
}

/** Without `---` between two objects, the keys of the second replace those of the first, as they do for kubectl. */
function findMissingSeparators({ contents }: Document.Parsed, { placeOf }: Source): readonly Note[] {
  const pairsOf = (name: string) => (isMap(contents) ? contents.items.filter(({ key }) => String(key) === name) : [])
  if (pairsOf('metadata').length < 2) return []
  const kinds = pairsOf('kind')
  return kinds.slice(1).map(({ key }, index) => ({
    place: placeOf(Math.min(key.range[0], (pairsOf('apiVersion')[index + 1]?.key ?? key).range[0])),
    message: `the ${kinds[index]?.value} above is not deployed, because this object replaces it. Put a line of --- between them`,
    severity: 'warning',
  }))
}

/** Where a field is written; for one that is missing or comes from an alias, where its nearest parent is. */
function findOffset(document: Document.Parsed, path: FieldPath): number {
  const node = document.getIn(path, true)
  if (isNode(node) && node.range) return node.range[0]
  return path.length > 0 ? findOffset(document, path.slice(0, -1)) : document.range[0]
}

const isList = (value: Json): value is Mapping =>
  isMapping(value) && String(value.kind).endsWith('List') && (value.items === null || Array.isArray(value.items))

/** The items of a list such as `RoleList` need no kind of their own. */
function listItems({ apiVersion = null, kind, items }: Mapping): readonly Json[] {
  return ((items ?? []) as readonly Json[]).map(item =>
    isMapping(item) && !item.kind && !item.apiVersion
      ? { ...item, apiVersion, kind: String(kind).replace(/List$/, '') }
      : item,
  )
}

/** A suffix for a name that stays the same as long as the value does. */
export const hashSuffix = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 5)

/** Derives a stable name from `generateName`; the API server would choose a different name on each run. */
function addGeneratedName(value: Json): Json {
  if (!isMapping(value) || !isMapping(value.metadata)) return value
  const { name, generateName } = value.metadata
  if (name || typeof generateName !== 'string') return value
  return { ...value, metadata: { ...value.metadata, name: generateName.slice(0, 58) + hashSuffix(value) } }
}

interface FieldProblem extends Problem {
  readonly field: FieldPath
}

const requiredFields = [['apiVersion'], ['kind'], ['metadata', 'name']]

function findProblems(value: Json, { system }: ParseOptions): readonly FieldProblem[] {
  const next = 'Give each object apiVersion, kind and metadata.name, and separate objects with a line of ---.'
  if (!isMapping(value)) return [{ field: [], message: 'A manifest must be a mapping', next }]
  for (const field of requiredFields) {
    const text = fieldAt(value, field) ?? ''
    if (text === '') return [{ field: [], message: `${field.join('.')} is missing`, next }]
    if (typeof text !== 'string') return [notText(field, text)]
  }
  const object = value as AnyObject
  const unserved = findRemoval(object) ?? findMisspelling(object)
  const problems: FieldProblem[] = unserved ? [{ field: ['apiVersion'], ...unserved }] : []
  if (system) return problems
  if (hasInvalidName(object))
    problems.push({
      field: ['metadata', 'name'],
      message: `${JSON.stringify(object.metadata.name)} is not a valid name for a ${object.kind}`,
      next: 'Use up to 63 lower-case letters, digits and dashes, with no dash first or last.',
    })
  const namespace = fieldAt(value, ['metadata', 'namespace']) ?? ''
  if (typeof namespace !== 'string') problems.push(notText(['metadata', 'namespace'], namespace))
  const hasKnownFields =
    isBuiltInGroup(object.apiVersion) && !/^(CustomResourceDefinition|ControllerRevision)$/.test(object.kind)
  visitLeaves(hasKnownFields ? object : { metadata: object.metadata }, (leaf, field) => {
    if (leaf !== null && typeof leaf !== 'string' && isTextField(field)) problems.push(notText(field, leaf))
  })
  return problems
}

const notText = (field: FieldPath, value: Json): FieldProblem => ({
  field,
  message: `${field.join('.')} must be text, but is read as a ${typeof value === 'object' ? 'collection' : typeof value}`,
  next: 'Put the value in quotes.',
})
