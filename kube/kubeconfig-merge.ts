// The lab's context in the user's own kubeconfig, which holds the credentials of other clusters.
import { createHash } from 'node:crypto'
import { accessSync, existsSync, lstatSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { access, constants, mkdir, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { type Document, isSeq, parse, parseDocument, visit } from 'yaml'
import * as z from 'zod'
import { AndamioError, usageError } from '../engine/errors.ts'
import { writePrivateFile } from '../engine/pki/authority.ts'
import { fileDamaged, readJsonIfIntact, readStored } from '../engine/state/atomic.ts'
import { decodeText } from '../engine/state/text-file.ts'
import { ownKubeconfig } from './terminal.ts'

const entries = z.array(z.looseObject({ name: z.string() })).nullish()
const contexts = z.object({
  name: z.string(),
  context: z.object({ cluster: z.unknown(), user: z.unknown() }).partial().nullish(),
})
const schema = z.object({
  kind: z.literal('Config').optional(),
  clusters: entries,
  users: entries,
  contexts: z.array(contexts).nullish(),
  'current-context': z.string().nullish(),
})
type Config = z.infer<typeof schema>
type List = 'clusters' | 'users' | 'contexts'
const credentials = [
  ['clusters', 'cluster'],
  ['users', 'user'],
] as const

/** Copies the kubeconfig in the lab's folder into the user's, and records where. */
export class MergedContext {
  readonly #name: string
  readonly #source: string
  readonly #record: string
  /** Name of the cluster and user entries. These identify the context, so the context itself may be renamed. */
  readonly #id: string
  #files: readonly string[]

  constructor(lab: string, stateFolder: string) {
    this.#name = `andamio-${lab}`
    this.#source = join(stateFolder, 'kubeconfig')
    this.#record = join(stateFolder, 'kubeconfig-merged.json')
    const record = readJsonIfIntact<{ id: string; files: string[] }>(this.#record)
    this.#id = record?.id ?? `${this.#name}-${createHash('sha256').update(stateFolder).digest('hex').slice(0, 8)}`
    this.#files = record?.files ?? []
  }

  get files(): readonly string[] {
    return this.#files
  }

  /**
   * Adds the context to the first file that kubectl reads, and makes it the current context. Throws
   * `kubeconfig-unusable` and `kubeconfig-not-ours`.
   */
  async add(): Promise<{ readonly file: string; readonly name: string; readonly previous: string | undefined }> {
    const paths = searchPath()
    const configs = paths.map(path => ({ path, config: read(path).config }))
    const file = paths.find(path => existsSync(path)) ?? (paths.at(-1) as string)
    const [name = this.#name] = this.#contextsIn(read(file).config)
    for (const { path, config } of configs)
      if (indexOf(config, 'contexts', name) >= 0 && !this.#contextsIn(config).includes(name))
        throw nameTaken(path, name)
    // The record is written first, so that `down` finds the context after a crash.
    this.#files = [...new Set([...this.#files, file])]
    await writePrivateFile(this.#record, `${JSON.stringify({ id: this.#id, files: this.#files })}\n`)
    await edit(file, (document, config) => {
      this.#copyCredentials(document, config)
      if (indexOf(config, 'contexts', name) < 0)
        append(document, 'contexts', { name, context: { cluster: this.#id, user: this.#id } })
      document.set('current-context', name)
    })
    const previous = configs.map(({ config }) => config['current-context']).find(Boolean)
    const exists = configs.some(({ config }) => indexOf(config, 'contexts', previous ?? '') >= 0)
    return { file, name, previous: previous && exists && previous !== name ? previous : undefined }
  }

  stateIn(file: string): 'absent' | 'current' | 'outdated' {
    const { config } = read(file)
    if (credentials.every(([list]) => indexOf(config, list, this.#id) < 0)) return 'absent'
    if (!existsSync(this.#source)) return 'outdated'
    const isCurrent = this.#desired().every(({ list, field, values }) => {
      const found = config[list]?.[indexOf(config, list, this.#id)]?.[field]
      return isDeepStrictEqual(found, { ...(found as object), ...values })
    })
    return isCurrent ? 'current' : 'outdated'
  }

  /** Keeps what the user has added, such as a namespace or a `proxy-url`. */
  update(file: string): Promise<void> {
    return edit(file, (document, config) => this.#copyCredentials(document, config))
  }

  /** Keeps `current-context`, so that kubectl fails. If it were unset, kubectl would use the next kubeconfig's. */
  remove(file: string): Promise<void> {
    return edit(file, (document, config) => {
      const names = this.#contextsIn(config)
      for (const name of names.toReversed()) document.deleteIn(['contexts', indexOf(config, 'contexts', name)])
      for (const [list] of credentials) {
        const index = indexOf(config, list, this.#id)
        if (index >= 0) document.deleteIn([list, index])
      }
    })
  }

  #contextsIn({ contexts }: Config): readonly string[] {
    const ours = contexts?.filter(({ context }) => context?.cluster === this.#id && context.user === this.#id)
    return ours?.map(({ name }) => name) ?? []
  }

  #desired(): readonly { list: 'clusters' | 'users'; field: string; values: object }[] {
    const text = readStored(this.#source) ?? ''
    try {
      const source = parse(text, { logLevel: 'error' })
      return credentials.map(([list, field]) => ({ list, field, values: source[list][0][field] }))
    } catch {
      throw fileDamaged(this.#source, `Delete ${this.#source}, and run up, which writes it again.`)
    }
  }

  #copyCredentials(document: Document, config: Config): void {
    for (const { list, field, values } of this.#desired()) {
      const index = indexOf(config, list, this.#id)
      if (index < 0) append(document, list, { name: this.#id, [field]: values })
      else for (const [key, value] of Object.entries(values)) document.setIn([list, index, field, key], value)
    }
  }
}

/** The files that kubectl merges in a terminal without `andamio env`. */
function searchPath(): readonly string[] {
  const paths = (ownKubeconfig() ?? '').split(delimiter).filter(Boolean)
  return paths.length > 0 ? paths.map(path => resolve(path)) : [join(homedir(), '.kube/config')]
}

const indexOf = (config: Config, list: List, name: string): number =>
  config[list]?.findIndex(entry => entry.name === name) ?? -1

function append(document: Document, list: List, entry: object): void {
  const found = document.get(list)
  if (isSeq(found) && found.items.length > 0) found.add(document.createNode(entry))
  else document.set(list, document.createNode([entry]))
}

const maxMiB = 16

interface KubeconfigFile {
  readonly text: string
  readonly document: Document
  readonly config: Config
  /** The text of further YAML documents, which kubectl ignores. */
  readonly rest: string
}

/** Accepts what kubectl does: also UTF-16, merge keys, and repeated keys, of which the last one counts. */
function read(path: string): KubeconfigFile {
  try {
    const stats = lstatSync(path, { throwIfNoEntry: false }) && statSync(path)
    if (stats && !stats.isFile()) throw new Error('it is not a regular file')
    if (stats && stats.size > maxMiB * 2 ** 20) throw new Error(`it is larger than ${maxMiB} MiB`)
    const text = stats ? decodeText(readFileSync(path)) : ''
    const source = text.trim() === '' ? 'apiVersion: v1\nkind: Config\n' : text
    const document = parseDocument(source, { uniqueKeys: false, merge: true, prettyErrors: false })
    const second = document.errors.find(({ code }) => code === 'MULTIPLE_DOCS')
    document.errors = document.errors.filter(error => error !== second)
    // The parser's message may quote a token.
    const [error] = document.errors
    if (error) throw new Error(`line ${text.slice(0, error.pos[0]).split('\n').length} is not valid YAML`)
    const config = schema.safeParse(document.toJS() ?? {}).data
    if (!config) throw new Error('it is not a kubeconfig')
    return { text, document, config, rest: second ? text.slice(second.pos[0]) : '' }
  } catch (error) {
    throw unusableKubeconfigError(path, error)
  }
}

/** Hides all but the last of duplicate keys, so that an edit changes the effective one. Returns an undo function. */
function hideRepeatedKeys(document: Document): () => void {
  const restores: (() => void)[] = []
  visit(document, {
    Map(_, map) {
      const { items } = map
      const effective = new Set(new Map(items.map(pair => [String(pair.key), pair])).values())
      if (effective.size === items.length) return
      map.items = items.filter(pair => effective.has(pair))
      restores.push(() => {
        map.items = [...new Set([...items, ...map.items])]
      })
    },
  })
  return () => {
    for (const restore of restores) restore()
  }
}

/** Throws `kubeconfig-unusable` if an existing file is locked or read-only. */
export function assertEditable(path: string): void {
  try {
    if (existsSync(`${path}.lock`)) throw new Error(`it is locked by ${path}.lock`)
    for (const place of [path, dirname(path), dirname(realpathSync(path))]) accessSync(place, constants.W_OK)
  } catch (error) {
    throw unusableKubeconfigError(path, error)
  }
}

/** Takes kubectl's lock, and preserves a symlink, the owner and comments. */
async function edit(path: string, change: (document: Document, config: Config) => void): Promise<void> {
  const lock = `${path}.lock`
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    .then(() => writeFile(lock, '', { flag: 'wx' }))
    .catch((error: NodeJS.ErrnoException) => {
      throw unusableKubeconfigError(
        path,
        error,
        error.code === 'EEXIST' ? `If no kubectl is running, remove ${lock}.` : undefined,
      )
    })
  try {
    const { text, document, config, rest } = read(path)
    if (text.startsWith('# Written by andamio'))
      throw unusableKubeconfigError(
        path,
        new Error('it belongs to one lab, and andamio regenerates it'),
        'Run `unset KUBECONFIG` first.',
      )
    const restoreKeys = hideRepeatedKeys(document)
    change(document, config)
    restoreKeys()
    if (existsSync(path)) await access(path, constants.W_OK)
    const yaml = { lineWidth: 0, indentSeq: /^(clusters|contexts):\r?\n +- /m.test(text) }
    const edited = /^\s*\{/.test(text) ? `${JSON.stringify(document, null, 2)}\n` : document.toString(yaml)
    await writePrivateFile(path, edited + rest)
  } catch (error) {
    throw error instanceof AndamioError ? error : unusableKubeconfigError(path, error)
  } finally {
    await rm(lock, { force: true })
  }
}

const unusableKubeconfigError = (
  path: string,
  error: unknown,
  next = 'Repair it, or set KUBECONFIG to another file.',
): AndamioError =>
  usageError({
    code: 'kubeconfig-unusable',
    message: `The kubeconfig ${path} was not changed`,
    cause: (error as Error).message,
    next,
  })

const nameTaken = (place: string, name: string): AndamioError =>
  usageError({
    code: 'kubeconfig-not-ours',
    message: `The context ${name} belongs to another cluster, and was not overwritten`,
    place,
    next: `Rename it, then run the command again: kubectl config rename-context ${name} ${name}-other`,
  })
