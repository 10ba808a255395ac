import { relative } from 'node:path'
import { AndamioError, type Problem, usageError } from '../../../engine/errors.ts'
import type { Failure, Json } from '../../../engine/report/events.ts'
import type { AnyObject } from '../../api/objects.ts'

/** Input beyond these is refused before it is parsed or expanded. */
export const limits = {
  fileBytes: 16 * 2 ** 20,
  /** Levels of mappings and lists. */
  nesting: 200,
  /** Values that the aliases of one document stand for. */
  aliasedValues: 100_000,
  /** Files and folders below one folder. */
  folderEntries: 50_000,
} as const

/** Keys and indexes that lead from an object to one of its fields. */
export type FieldPath = readonly (string | number)[]

/** A field that a chart renders differently each time, such as a random password. */
export interface GeneratedField {
  readonly path: FieldPath
  /** Its value in a second rendering. */
  readonly other: Json
}

export interface ParsedObject {
  /** As kubectl reads it, before any namespace or default is added. */
  readonly object: AnyObject
  readonly file: string
  /** `file:line:column`; only the file for the output of Helm and kustomize. */
  readonly place: string
  /** A Helm hook: applied before or after the chart's other objects, lowest weight first. */
  readonly hook?: { readonly phase: 'pre' | 'post'; readonly weight: number }
  readonly generated?: readonly GeneratedField[]
  /** The variables that its containers get from their Dockerfiles, and the command lines, which have no name. */
  readonly imageSettings?: readonly (readonly [name: string, value: string])[]
}

/** Something that the user should know, and that does not stop a run. Without a severity, it only informs. */
export interface Note extends Omit<Problem, 'next'> {
  readonly place: string
  readonly severity?: 'warning'
}

/** With any mistake the objects are incomplete: nothing may be applied or pruned from them. */
export interface ParsedManifests {
  readonly objects: readonly ParsedObject[]
  readonly mistakes: readonly Failure[]
  readonly notes: readonly Note[]
}

export const mergeParsed = (results: readonly Partial<ParsedManifests>[]): ParsedManifests => ({
  objects: results.flatMap(({ objects = [] }) => objects),
  mistakes: results.flatMap(({ mistakes = [] }) => mistakes),
  notes: results.flatMap(({ notes = [] }) => notes),
})

/** Turns an error for users into a mistake. Any other error is a bug, and is thrown again. */
export function toParseFailure(error: unknown): ParsedManifests {
  if (error instanceof AndamioError) return { objects: [], mistakes: [error.failure], notes: [] }
  throw error
}

/** A source without any object is a mistake, so that an emptied folder never prunes an app. */
export function requireObjects(
  parsed: ParsedManifests,
  place: string,
  hint = 'In a folder, manifests end in .yaml, .yml or .json.',
): ParsedManifests {
  if (parsed.objects.length > 0 || parsed.mistakes.length > 0) return parsed
  const [note] = parsed.notes
  const mistake = {
    code: 'manifest-folder',
    message: 'No Kubernetes object was found here',
    place,
    ...(note && { cause: `${note.place}: ${note.message}` }),
    next: `${hint} To remove an app, take it out of the inventory.`,
  }
  return { ...parsed, mistakes: [mistake] }
}

/** Throws one error that lists all mistakes, if there are any. */
export function assertNoMistakes(mistakes: readonly Failure[]): void {
  const [first] = mistakes
  if (!first) return
  if (mistakes.length === 1) throw usageError(first)
  const lines = mistakes.flatMap(({ place, message, cause, stderr = [], next }) => [
    place ? `${place}: ${message}` : message,
    ...[cause, ...stderr, next].flatMap(detail => (detail ? [`  ${detail}`] : [])),
  ])
  throw usageError({
    code: first.code,
    message: `The manifests have ${mistakes.length} mistakes`,
    ...(first.place && { place: first.place }),
    cause: lines.join('\n'),
    next: 'Correct them and run the command again.',
    ...(mistakes.some(({ mayWorkElsewhere }) => mayWorkElsewhere) && { mayWorkElsewhere: true }),
  })
}

/** A path for messages: relative to the working directory if it is inside it. */
export function showPath(path: string): string {
  const inside = relative(process.cwd(), path)
  return inside.startsWith('..') ? path : inside || '.'
}

export type Mapping = { readonly [key: string]: Json }

export const isMapping = (value: unknown): value is Mapping =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const fieldAt = (root: unknown, path: FieldPath): Json | undefined =>
  path.reduce<Json | undefined>((value, key) => (value as Mapping | undefined)?.[key], root as Json)

/** Calls `visit` for every value that is neither a mapping nor a list. */
export function visitLeaves(value: unknown, visit: (leaf: Json, path: FieldPath) => void, path: FieldPath = []): void {
  if (Array.isArray(value)) for (const [index, item] of value.entries()) visitLeaves(item, visit, [...path, index])
  else if (isMapping(value)) for (const [key, item] of Object.entries(value)) visitLeaves(item, visit, [...path, key])
  else visit(value as Json, path)
}
