import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMap, isScalar, LineCounter, parseAllDocuments } from 'yaml'
import { usageError } from '../../engine/errors.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource, Ref } from '../../engine/resource/resource.ts'
import { render, type TemplateData } from '../../engine/resources/template.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { builtInKind } from '../api/kinds.ts'
import { type AnyObject, type ObjectRef, refOf, showRef } from '../api/objects.ts'
import { manifest } from './manifest.ts'
import { ownerOf } from './prune.ts'
import { isAwaited, manifestReady } from './ready.ts'

/** The project's own manifests. */
export const manifestsRoot = fileURLToPath(new URL('../../manifests', import.meta.url))

interface Folders {
  readonly lab: string
  readonly folders: readonly ManifestFolder[]
  /** Values for the files' templates, as `it.NAME`. */
  readonly data: TemplateData
  /** Seconds until the objects of one file must be ready; without it they are not waited for. */
  readonly readyLimitSeconds?: number
  readonly root?: string
}

/**
 * Resources for the files of these folders, in order, and the objects that they name. A file is applied after the objects
 * of earlier files are ready, unless its folder does not depend on theirs.
 */
export function manifestsOf({ lab, folders, data, readyLimitSeconds, root = manifestsRoot }: Folders): {
  readonly resources: readonly AnyResource[]
  readonly refs: readonly ObjectRef[]
} {
  const files = manifestFiles(root, folders, data).map(file => {
    const objects = file.outline().map(placed)
    return { file, refs: objects.map(refOf), awaited: objects.filter(isAwaited).map(refOf) }
  })
  const definitions = files.flatMap(({ refs }) => refs).filter(({ kind }) => kind === 'CustomResourceDefinition')
  /** Each wait comes before the next file that depends on the objects, or at the end. */
  const waits = files.flatMap(({ file, awaited }, index) => {
    if (awaited.length === 0 || readyLimitSeconds === undefined) return []
    const next = files.slice(index + 1).find(later => !later.file.ignores.includes(file.folder))
    return [{ before: next?.file, ready: manifestReady(file.name, awaited, readyLimitSeconds) }]
  })
  const waitsBefore = (file?: ManifestFile): readonly AnyResource[] =>
    waits.filter(({ before }) => before === file).map(({ ready }) => ready)
  const resources = files.flatMap(({ file, refs }) => {
    const owner = ownerOf(lab, file.folder)
    const objects = refs.map((ref, index) =>
      manifest({
        ref,
        owner,
        file: file.name,
        wish: () => wishOf(file, index),
        definitions: definitionsOf(ref, definitions),
      }),
    )
    return [...waitsBefore(file), ...objects]
  })
  resources.push(...waitsBefore())
  return { resources, refs: files.flatMap(({ refs }) => refs) }
}

/** Definitions of its API group: a definition's name is `plural.group`. */
const definitionsOf = ({ apiVersion }: ObjectRef, definitions: readonly ObjectRef[]): readonly Ref[] =>
  definitions
    .filter(({ name }) => apiVersion.includes('/') && name.endsWith(`.${apiVersion.split('/')[0]}`))
    .map(ref => ({ kind: 'manifest', id: showRef(ref) }))

function wishOf(file: ManifestFile, index: number): AnyObject | Late<unknown> {
  const objects = file.objects()
  if (objects instanceof Late) return objects
  const object = objects[index]
  if (!object) throw new Error(`${file.name} names fewer objects after its values are known`)
  return placed(object)
}

/** Adds the namespace, so that each object has only one name. */
function placed(object: AnyObject): AnyObject {
  if (object.metadata.namespace !== undefined || !builtInKind(object)?.namespaced) return object
  return { ...object, metadata: { ...object.metadata, namespace: 'default' } }
}

/** One file of manifests, rendered at each use, because late values may be known by then. */
interface ManifestFile {
  /** Name in messages: `probe/20-volume.yaml`. */
  readonly name: string
  readonly folder: string
  readonly ignores: readonly string[]
  /** Rendered with placeholders for unknown values, so that the objects' names are known in advance. */
  outline(): readonly AnyObject[]
  /** Late until all values that it needs are known. */
  objects(): readonly AnyObject[] | Late<unknown>
}

/** A folder in the project's manifests/; or one with its name there, or with a path elsewhere. */
type ManifestFolder =
  | string
  | {
      readonly name: string
      readonly path?: string
      /** Folders whose objects need not be ready before its files are applied. */
      readonly ignores?: readonly string[]
    }

/** Files of all these folders, sorted by file name only: `NN-` is one sequence across folders. */
export function manifestFiles(
  root: string,
  folders: readonly ManifestFolder[],
  data: TemplateData,
): readonly ManifestFile[] {
  const files = folders.flatMap(folder => {
    const { name, path: elsewhere, ignores = [] } = typeof folder === 'string' ? { name: folder } : folder
    const path = elsewhere ?? join(root, name)
    const place = elsewhere ?? join('manifests', name)
    return namesIn(path, place).map(file => ({
      folder: name,
      ignores,
      path: join(path, file),
      place: join(place, file),
    }))
  })
  files.sort(
    (one, other) => compareNames(basename(one.path), basename(other.path)) || compareNames(one.path, other.path),
  )
  return files.map(file => manifestFile(file, readFileSync(file.path, 'utf8'), data))
}

const compareNames = (one: string, other: string): number => (one < other ? -1 : one > other ? 1 : 0)

function namesIn(path: string, place: string): readonly string[] {
  const names = readFolder(path, basename(path))
  for (const name of names) {
    if (/^\d\d-[a-z0-9-]+\.yaml$/.test(name)) continue
    throw usageError({
      code: 'manifest-name',
      message: `A manifest must be named NN-name.yaml: ${name}`,
      place: join(place, name),
      next: 'Use two digits for the order, then a name of lower-case letters, digits and dashes.',
    })
  }
  return names
}

function readFolder(path: string, folder: string): readonly string[] {
  try {
    return readdirSync(path)
  } catch (error) {
    throw usageError({
      code: 'manifest-folder',
      message: `There is no folder of manifests called ${folder}`,
      place: path,
      cause: (error as Error).message,
      next: "Correct the manifests role's variable `folders` in the inventory.",
    })
  }
}

/**
 * Passes a file only the values that it names, as `it.NAME`, so that an unknown value delays only files that need it.
 */
function manifestFile(
  { folder, ignores, path, place }: Pick<ManifestFile, 'folder' | 'ignores'> & { readonly path: string; place: string },
  text: string,
  all: TemplateData,
): ManifestFile {
  const name = `${folder}/${basename(path)}`
  const data = Object.fromEntries(Object.entries(all).filter(([key]) => new RegExp(`\\bit\\.${key}\\b`).test(text)))
  // Every object of the file asks for it, and parsing takes far longer than rendering.
  let parsed: { readonly text: string; readonly objects: readonly AnyObject[] } | undefined
  const renderNow = (values: TemplateData): readonly AnyObject[] | Late<unknown> => {
    const content = render(text, values, name)
    if (content instanceof Late && content.value === undefined) return content
    const rendered = textOf(content)
    if (parsed?.text !== rendered) parsed = { text: rendered, objects: parseManifest(rendered, place) }
    return parsed.objects
  }
  return {
    name,
    folder,
    ignores,
    outline: () => renderNow(withStandIns(data) as TemplateData) as readonly AnyObject[],
    objects: () => renderNow(data),
  }
}

function textOf(content: ReturnType<typeof render>): string {
  const rendered = content instanceof Late ? content.now() : content
  return rendered instanceof Secret ? rendered.reveal() : String(rendered)
}

function withStandIns(value: unknown): unknown {
  if (value instanceof Late) return withStandIns(value.value ?? 'known-after-create')
  if (value === null || typeof value !== 'object' || Object.getPrototypeOf(value) !== Object.prototype) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, withStandIns(part)]))
}

/** Parses the objects in a YAML text, in order. Throws `manifest-invalid` with file, line and column. */
export function parseManifest(text: string, place: string): readonly AnyObject[] {
  const lines = new LineCounter()
  const documents = parseAllDocuments(text, { lineCounter: lines, uniqueKeys: true })
  if ('empty' in documents) return []
  return documents.flatMap(document => {
    const refuse = (message: string, offset = document.contents?.range?.[0] ?? 0): Error => {
      const { line, col } = lines.linePos(offset)
      return usageError({
        code: 'manifest-invalid',
        message,
        place: `${place}:${line}:${col}`,
        next: 'Correct the file. Line numbers refer to the rendered template.',
      })
    }
    const [error] = document.errors
    if (error) throw refuse(error.message.split('\n')[0] ?? 'it is not YAML', error.pos[0])
    if (document.contents === null || (isScalar(document.contents) && document.contents.value === null)) return []
    if (!isMap(document.contents)) throw refuse('A manifest must be a mapping')
    for (const path of [['apiVersion'], ['kind'], ['metadata', 'name']]) {
      const value = document.getIn(path)
      if (typeof value !== 'string' || value === '') throw refuse(`${path.join('.')} is missing`)
    }
    try {
      return [document.toJS({ maxAliasCount: 100 }) as AnyObject]
    } catch (error) {
      throw refuse((error as Error).message)
    }
  })
}
