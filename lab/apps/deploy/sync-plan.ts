// The field `sync` of an app's entry: what an edit changes in the containers, or why it needs a build.
import { lstatSync, readFileSync, type Stats } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import picomatch from 'picomatch'
import { expandHome } from '../../../engine/state/home.ts'
import { type ImageContext, listSources } from '../../../kube/images/context.ts'
import { listIgnoreFiles, withParents } from '../../../kube/images/context-files.ts'
import { type CopyTarget, CopyTargets } from '../../../kube/images/copy-targets.ts'
import { isWithin, withoutPattern } from '../../../kube/images/dockerfile.ts'
import { modeInImage } from '../../../kube/images/modes.ts'
import { findSecretFiles, type SecretRules } from '../../../kube/images/secret-files.ts'
import { convertScript } from '../../../kube/images/windows-scripts.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import type { ContainerFile } from '../../../kube/nodes/container-files.ts'
import type { App } from '../read/app.ts'

/** Why a file of `sync` needs a build. Each `key` is reported once. */
export interface SyncObstacle {
  readonly key: string
  readonly text: string
}

export const toObstacle = (subject: string, reason: string): SyncObstacle => ({
  key: reason,
  text: `Rebuilding instead of syncing ${subject}: ${reason}.`,
})

export interface SyncSources {
  readonly app: Pick<App, 'entry' | 'listDefiningFiles'>
  readonly inventory: string
  /** As they were built, by their names in the manifests. */
  readonly images: ReadonlyMap<string, ImageContext>
  readonly secretRules: SecretRules
  /** What the pods call a build. The lab may keep it under an earlier tag. */
  referenceOf(image: ImageContext): string
}

/** A file is held in memory, here and on the node. */
const maxBytes = 64 * 2 ** 20

/** Collects the edits since the images were built. Each accepted edit has a higher version. */
export class SyncPlan {
  readonly images: ReadonlyMap<string, SyncedImage>
  /** About entries of `sync` that have no effect. */
  readonly warnings: readonly string[]
  readonly #isNamed: (path: string) => boolean
  readonly #sources: SyncSources
  #version = 0

  constructor(sources: SyncSources) {
    const { app, inventory, images } = sources
    const matchers = (app.entry.sync ?? []).map(written => ({ written, matches: toMatcher(written, inventory) }))
    const builds = matchers.length > 0 ? [...images].filter(([, image]) => !image.saved) : []
    const isCopied = (matches: (path: string) => boolean) =>
      builds.some(([, { folder, files }]) => files.some(file => matches(join(folder, file))))
    this.images = new Map(builds.map(([key, image]) => [key, new SyncedImage(image, sources)]))
    this.warnings = matchers
      .filter(({ matches }) => !isCopied(matches))
      .map(
        ({ written }) => `No image has a file that ${written} under sync matches. Paths are relative to the inventory.`,
      )
    this.#isNamed = path => matchers.some(({ matches }) => matches(path))
    this.#sources = sources
  }

  /** Takes the absolute paths of an edit. After a refusal, the plan is of no further use. */
  add(paths: readonly string[]): { readonly images: readonly string[] } | { readonly obstacle?: SyncObstacle } {
    // An empty folder counts as a file until it gets one.
    const parents = new Set(withParents(paths.map(dirname)))
    const files = paths.filter(path => this.#isNamed(path) || !parents.has(path))
    if (!files.every(path => this.#isNamed(path) || readStats(path)?.isDirectory())) return {}
    const defining = new Set([resolve(this.#sources.inventory), ...this.#sources.app.listDefiningFiles()])
    const used = files.find(path => defining.has(path))
    if (used) return { obstacle: toObstacle(showPath(used), 'the manifests, a build or `prebuild` may depend on it') }
    const version = ++this.#version
    const unplaced = new Set(files)
    for (const image of this.images.values()) {
      const obstacle = image.add(files, version, path => unplaced.delete(path))
      if (obstacle) return { obstacle }
    }
    if (unplaced.size > 0) return {}
    return { images: [...this.images].flatMap(([key, image]) => (image.version === version ? key : [])) }
  }
}

/** A path covers all that is below it. Only what is written counts as a pattern, not the inventory's own folder. */
function toMatcher(written: string, inventory: string): (path: string) => boolean {
  const absolute = (path: string) => resolve(dirname(inventory), expandHome(path))
  const fixed = withoutPattern(written.replace(/\{.*/, '*'))
  const [whole, root, pattern] = [absolute(written), absolute(fixed), written.slice(fixed.length)]
  const matches = pattern === '' ? undefined : picomatch([pattern, join(pattern, '**')], { dot: true })
  return path => isWithin(path, whole) || (isWithin(path, root) && (matches?.(relative(root, path)) ?? false))
}

/** What the containers of one image need, in addition to the image. */
export class SyncedImage {
  readonly tag: string
  readonly reference: string
  /** Of the last edit that has changed it. */
  version = 0
  readonly #image: ImageContext
  readonly #secretRules: SecretRules
  /** By their place in the container. */
  readonly #changes = new Map<string, { readonly version: number; readonly file: ContainerFile }>()
  readonly #targets: CopyTargets
  readonly #ignoreTimes: string
  #files: ReadonlySet<string>

  constructor(image: ImageContext, { secretRules, referenceOf }: SyncSources) {
    this.tag = image.tag
    this.reference = referenceOf(image)
    this.#image = image
    this.#secretRules = secretRules
    this.#targets = new CopyTargets(image)
    this.#ignoreTimes = readIgnoreTimes(image)
    this.#files = new Set(image.files)
  }

  /** Removals come first and the deepest of them first; then folders come before their content. */
  listChangesAfter(version: number): readonly ContainerFile[] {
    const rankOf = ({ kind, path }: ContainerFile) => (kind === 'absent' ? -path.length : path.length)
    const files = [...this.#changes.values()].flatMap(change => (change.version > version ? change.file : []))
    return files.sort((one, other) => rankOf(one) - rankOf(other))
  }

  add(paths: readonly string[], version: number, onPlaced: (path: string) => void): SyncObstacle | undefined {
    const { folder, dockerfile } = this.#image
    const edited = paths.filter(path => isWithin(path, folder)).map(path => relative(folder, path))
    if (edited[0] && readIgnoreTimes(this.#image) !== this.#ignoreTimes)
      return toObstacle(showPath(join(folder, edited[0])), 'the .dockerignore has changed')
    const before = this.#files
    try {
      if (!edited.every(file => before.has(file) && readStats(join(folder, file))?.isFile()))
        this.#files = new Set(listSources(this.#image))
    } catch (error) {
      return toObstacle(showPath(folder), (error as Error).message)
    }
    const files = edited.filter(file => before.has(file) || this.#files.has(file))
    const [secret] = findSecretFiles(folder, files, this.#secretRules)
    if (secret) return toObstacle(showPath(secret), 'secret files are never synced')
    const all = [...this.#files]
    for (const file of files) {
      const path = join(folder, file)
      const targets = this.#targets.locate(file, all)
      if ('reason' in targets)
        return toObstacle(showPath(path), `${showPath(dockerfile)}:${targets.line} ${targets.reason}`)
      for (const target of targets) {
        const reason = this.#record(file, target, version)
        if (reason) return toObstacle(showPath(path), reason)
        onPlaced(path)
      }
    }
    return undefined
  }

  /** Records the file, and its folders below the one that is copied. Returns why that is not possible. */
  #record(file: string, target: CopyTarget, version: number): string | undefined {
    const { folder } = this.#image
    const found = readStats(join(folder, file))
    if (!found && this.#files.has(file)) return 'it cannot be read'
    const stats = this.#files.has(file) || found?.isDirectory() ? found : undefined
    if (stats?.isSymbolicLink()) return 'it is a link'
    if (stats && stats.size > maxBytes) return `it is larger than ${maxBytes / 2 ** 20} MiB`
    if (!stats && target.isRequired) return 'the Dockerfile names it'
    // The folder that a `COPY` names is not copied itself.
    if (target.inside === '' && stats?.isDirectory()) return undefined
    const set = (path: string, stats: Stats | undefined, more: Partial<ContainerFile> = {}) => {
      const kind = stats ? (stats.isDirectory() ? 'folder' : 'file') : 'absent'
      const mode = target.mode ?? modeInImage(stats?.mode ?? 0)
      const change = { kind, path, mode, owner: target.owner, keepsAttributes: target.isAdjusted, ...more } as const
      this.#changes.set(join(path, more.name ?? ''), { version, file: change })
    }
    try {
      set(target.path, stats, {
        name: target.name,
        ...(stats?.isFile() && { content: readContent(join(folder, file)) }),
      })
    } catch (error) {
      return (error as Error).message
    }
    for (let up = '..', depth = target.inside.split('/').length; depth > 1; depth--, up += '/..') {
      const parent = readStats(join(folder, file, up))
      // A file in the place of the folder is part of this edit.
      if (!parent || parent.isDirectory()) set(join(target.path, up), parent)
    }
    this.version = version
    return undefined
  }
}

const readIgnoreTimes = ({ folder, dockerfile }: ImageContext): string =>
  listIgnoreFiles(folder, dockerfile)
    .map(file => readStats(file)?.ctimeMs)
    .join()

function readContent(path: string): Buffer {
  const content = readFileSync(path)
  return convertScript(path, content) ?? content
}

function readStats(path: string): Stats | undefined {
  try {
    return lstatSync(path)
  } catch {
    return undefined
  }
}
