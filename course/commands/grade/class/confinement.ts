// Confines a submission to its own folder. Its copy has no symlinks, so comparing paths is enough.

import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { entriesSync } from 'tar'
import { parseAllDocuments, parseDocument, visit } from 'yaml'
import * as z from 'zod'
import { isFolder } from '../../../../kube/images/context.ts'
import { kustomizationNames, readText } from '../../../../kube/manifest/read/files.ts'
import { fieldAt, visitLeaves } from '../../../../kube/manifest/read/parsed.ts'
import { isInside } from '../../../../lab/apps/read/project.ts'
import { NotGraded } from '../../../../lab/checks/forms.ts'

/** The fields of a file format that refer to other files, in lower case, without indexes: `services/web/env_file`. */
interface Format {
  /** The path or address in a value, if it has one. */
  pathIn(field: string, value: string): string | undefined
  /** Fields whose files have the same format. */
  readonly includes?: RegExp
  /** Fields that are refused, because their paths cannot be checked. */
  readonly refused?: RegExp
}

const composeIncludes = /^(include(\/path)?|services\/.+\/extends\/file)$/
const composePaths =
  /^(include\/env_file|(secrets|configs)\/.+\/file|services\/[^/]+\/(env_file(\/path)?|label_file|build(\/context|\/dockerfile)?))$/

/** `init` reads no mounted file from outside the project, so mounts are left to `confineApps`. */
const compose: Format = {
  pathIn: (field, value) => (composeIncludes.test(field) || composePaths.test(field) ? value : undefined),
  includes: composeIncludes,
  refused: /^include\/project_directory$/,
}

const kustomizePaths =
  /^(resources|bases|components|crds|configurations|(patches|patchesjson6902|replacements|openapi)\/path|\w+generator\/(files|envs?))$/

const kustomization: Format = {
  pathIn(field, value) {
    if (field === 'patchesstrategicmerge') return /\n|^\{/.test(value) ? undefined : value
    if (!kustomizePaths.test(field)) return undefined
    return field.endsWith('/files') ? value.replace(/^[^=]*=/, '') : value
  },
  refused: /^(helm\w+|generators|transformers|validators)\b/,
}

/** A chart from a repository is downloaded, as an image is. */
const chart: Format = {
  pathIn: (field, value) => (field === 'dependencies/repository' ? /^file:\/\/(.*)/s.exec(value)?.[1] : undefined),
}

function formatOf(file: string): Format | undefined {
  const name = basename(file).toLowerCase()
  if (/^(docker-)?compose([.-].+)?\.ya?ml$/.test(name)) return compose
  if (kustomizationNames.some(each => each.toLowerCase() === name)) return kustomization
  return /^(chart|requirements)\.yaml$/.test(name) ? chart : undefined
}

/** URLs, absolute and home paths, variables and escapes: only the tool that reads them can resolve them. */
const notPlain = /^[~/]|[:@$%\\]|^github\.com/i

/**
 * Call it before any tool reads the project. Throws `NotGraded`. Compose files often lie unused beside manifests, so
 * if one is refused, all Compose files are removed instead, and a note is returned.
 */
export function confineSources(root: string): readonly string[] {
  const included = new Set<string>()
  function check(file: string, format: Format, project = dirname(file)): void {
    const refuse = (why: string) => new NotGraded(`${relative(root, file)} ${why}`)
    const documents = readStrictly(file, refuse)
    visitLeaves(documents, (leaf, keys) => {
      // Go matches keys in any case. Each key stays one part of the field, even a service's name with a slash.
      const names = keys.filter(key => typeof key === 'string')
      const field = names
        .map(name => name.replace(/[/\s]|^$/g, '_'))
        .join('/')
        .toUpperCase()
        .toLowerCase()
      if (format.refused?.test(field)) throw refuse(`uses ${names.join('.')}, which could read any file`)
      const written = format.pathIn(field, String(leaf))
      if (written === undefined) return
      // A Dockerfile is relative to its context. Another file may override that, so `readCompose` checks the result.
      const context = field.endsWith('/dockerfile') && fieldAt(documents, [...keys.slice(0, -1), 'context'])
      const path = resolve(dirname(file), String(context || '.'), written)
      if (notPlain.test(written) || !isInside(path, root))
        throw refuse(`names ${written}, which is not a plain path inside the submission`)
      if (!format.includes?.test(field)) return
      // Paths would then be relative to another folder than that of their file.
      if (dirname(file) !== project || (field === 'include/path' && Number(keys.at(-1)) > 0))
        throw refuse('nests or merges included files')
      if (included.has(`${project}:${path}`) || !existsSync(path)) return
      included.add(`${project}:${path}`)
      check(path, format, project)
    })
  }
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).map(path => join(root, path))
  const filesOf = (format: Format) => files.filter(file => formatOf(file) === format && !isFolder(file))
  for (const format of [kustomization, chart]) for (const file of filesOf(format)) check(file, format)
  const budget = { bytes: maxUnpackedBytes }
  for (const file of files.filter(file => mayHaveSchema.test(relative(root, file)) && !isFolder(file)))
    checkSchemas(relative(root, file), readFileSync(file), budget)
  try {
    for (const file of filesOf(compose)) check(file, compose)
    return []
  } catch (error) {
    for (const file of filesOf(compose)) rmSync(file)
    return [`Compose files left out: ${(error as Error).message}`]
  }
}

const mayHaveSchema = /values\.schema\.json$|(^|[/\\])charts[/\\].*\.tgz$/is
const maxUnpackedBytes = 200e6

/** Checks the schema of a chart's values, or all those in a packed subchart. */
function checkSchemas(path: string, content: Buffer, budget: { bytes: number }): void {
  if (/json$/i.test(path)) {
    const reference = findFileReference(content.toString())
    if (reference) throw new NotGraded(`${path} names ${reference}, which is not a part of that schema`)
    return
  }
  const members: { readonly name: string; readonly content: Buffer }[] = []
  try {
    const archive = gunzipSync(content, { maxOutputLength: budget.bytes })
    budget.bytes -= archive.length
    // An archive that is compressed twice would get around the limit.
    const options = { strict: true, maxDecompressionRatio: 0, filter: (name: string) => mayHaveSchema.test(name) }
    for (const entry of entriesSync(archive, options))
      members.push({ name: entry.path, content: Buffer.from(entry.arrayBuffer()) })
  } catch (error) {
    throw new NotGraded(`${path} cannot be unpacked: ${(error as Error).message}`)
  }
  for (const { name, content } of members) checkSchemas(`${path}/${name}`, content, budget)
}

/** Helm resolves a relative reference from the root of the file system, unless the schema has a URL as its `$id`. */
function findFileReference(text: string): string | undefined {
  const schema: unknown = parseDocument(text, { uniqueKeys: false, logLevel: 'silent' }).toJS()
  const own = 'file:///values.schema.json'
  const base = /^https?:.*/.exec(String(fieldAt(schema, ['$id'])))?.[0] ?? own
  let found: string | undefined
  visitLeaves(schema, (leaf, keys) => {
    const [key, value] = [String(keys.at(-1)), String(leaf)]
    const from = /^\$(\w*ref|schema)$/i.test(key) ? base : undefined
    if ((!from && !/^\$?id$/.test(key)) || !URL.canParse(value, from)) return
    const { protocol, href } = new URL(value, from)
    if (protocol === 'file:' && href.split('#')[0] !== own) found ??= value
  })
  return found
}

/** Refuses YAML that Go's parsers might read differently: with mistakes, tags, or the line breaks of YAML 1.1. */
function readStrictly(file: string, refuse: (why: string) => Error): readonly unknown[] {
  const text = readText(file)
  if (/[\u0085\u2028\u2029]|\r(?!\n)/.test(text)) throw refuse('has unusual line breaks')
  return parseAllDocuments(text, { merge: true, logLevel: 'silent' }).map(document => {
    const [error] = document.errors
    if (error) throw refuse(`is not valid YAML: ${error.message.split(':\n')[0]}`)
    visit(document, {
      Node(_, { tag }) {
        if (tag && !/^!(reset|override)$|:str$/.test(tag)) throw refuse(`has the tag ${tag}`)
      },
      // Parsers disagree on whether a merge overrides the keys before it.
      Map(_, { items }) {
        const merge = items.findIndex(({ key }) => String(key).includes('<<'))
        if (merge > 0 && formatOf(file) === kustomization) throw refuse('has a merge key below other keys')
      },
    })
    return document.toJS()
  })
}

/** The `apps` that `init` has written in the folder `base`, with absolute paths, all in `root`. Throws `NotGraded`. */
export function confineApps(apps: unknown, base: string, root: string): Readonly<Record<string, object>> {
  function confine(written: string, from = base): string {
    const path = resolve(from, written)
    if (!isInside(path, root)) throw new NotGraded(`it reads ${path}, outside of its folder`)
    if (path.includes('.age#')) throw new NotGraded(`${relative(root, path)} would be decrypted with your key`)
    return path
  }
  const path = z.string().transform(written => confine(written))
  const paths = z.union([path, z.array(path)])
  const byName = <Value extends z.ZodType>(value: Value) => z.record(z.string(), value)
  const data = z.strictObject({ envFile: paths, files: z.union([paths, byName(path)]) }).partial()
  const build = z
    .strictObject({ context: path, dockerfile: z.string(), target: z.string(), args: byName(z.string()) })
    .partial()
    .transform(image => ({ ...image, dockerfile: confine(image.dockerfile ?? 'Dockerfile', image.context) }))
  const entry = z.strictObject({
    folder: path,
    manifests: paths,
    chart: path,
    valuesFiles: paths,
    release: z.string(),
    namespace: z.string(),
    images: byName(z.union([path, build])),
    secrets: byName(z.union([path, data])),
    configMaps: byName(z.union([path, data])),
    pull: z.array(z.string()),
    omit: z.array(z.string()),
    replace: byName(z.string()),
    broker: z.string(),
    ingress: z.string(),
  })
  // Rubrics rely on the release `app` and the namespace `default`.
  const graded = entry.partial().transform(({ release: _, namespace: __, ...kept }) => kept)
  const { data: confined, error } = byName(graded).safeParse(apps)
  if (error) throw new NotGraded(`init wrote an entry that cannot be confined: ${z.prettifyError(error)}`)
  return confined
}
