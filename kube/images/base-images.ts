import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type DebianRelease, debianReleases } from '../../engine/provider/apt-sources.ts'
import { versions } from '../versions.ts'

/**
 * A base image that the mirror makes for labs without internet. It behaves like the official image of the same name, as
 * far as Dockerfiles commonly rely on it.
 */
export interface MirrorBaseImage {
  /** `python-3.13-slim`. */
  readonly name: string
  /** Name by which other recipes and Dockerfiles know it; the first of its tags. */
  readonly reference: string
  /** Tags that are offered, without the repository: `3.13-slim`. */
  readonly tags: readonly string[]
  readonly release: DebianRelease
  /** Its repository, and by default the folder in `bases/` with its recipe. */
  readonly kind: 'debian' | 'buildpack-deps' | 'python' | 'node' | 'golang' | 'micromamba'
  readonly recipe?: 'conda-python'
  /** The image that it is built on; only Debian itself has none. */
  readonly on?: MirrorBaseImage
  /** Values for `ARG` in its recipe. */
  readonly args: Readonly<Record<string, string>>
}

/** The versions of the `node` images, each with the Debian release that its official image has by default. */
const nodes: readonly (readonly [version: string, release: DebianRelease])[] = [
  [versions.node.version, 'trixie'],
  [versions.previousNode.version, 'bookworm'],
]

/** The versions of the `golang` images, newest first. */
const goToolchains = [versions.go.version, versions.previousGo.version]

type Recipe = Omit<MirrorBaseImage, 'name' | 'reference'>

const repositoryOf = (kind: MirrorBaseImage['kind']): string =>
  `docker.io/${kind === 'micromamba' ? 'mambaorg' : 'library'}/${kind}`

const defineImage = (recipe: Recipe): MirrorBaseImage => {
  const [tag = ''] = recipe.tags
  return { ...recipe, name: `${recipe.kind}-${tag}`, reference: `${repositoryOf(recipe.kind)}:${tag}` }
}

/** The Python version of each Debian release. */
const pythons = { bookworm: '3.11', trixie: '3.13' } as const

/** `24`, `24.16`, `24.16.0`. */
const versionPrefixes = (version: string): readonly string[] =>
  version.split('.').map((_, index, parts) => parts.slice(0, index + 1).join('.'))

/**
 * Tags of a version for a release: `24-bookworm-slim`; `24-slim` too if the official image has this release by default.
 */
const listTags = (versions: readonly string[], release: string, byDefault: boolean, slim = ''): readonly string[] => [
  ...(byDefault ? versions.map(version => version + slim) : []),
  ...versions.map(version => (slim === '' ? `${version}-${release}` : `${version}-${release}${slim}`)),
]

function imagesForRelease(release: DebianRelease): readonly MirrorBaseImage[] {
  const number = debianReleases[release]
  const isNewest = release === 'trixie'
  const common = { release, args: {} }
  const debian = defineImage({
    ...common,
    kind: 'debian',
    tags: [number, release, ...(isNewest ? ['latest', 'stable'] : [])].flatMap(tag =>
      tag === 'latest' ? [tag] : [tag, `${tag}-slim`],
    ),
  })
  const tools = defineImage({ ...common, kind: 'buildpack-deps', tags: [release], on: debian })
  const python = pythons[release]
  return [
    debian,
    tools,
    defineImage({ ...common, kind: 'python', tags: [`${python}-slim`, `${python}-slim-${release}`], on: debian }),
    defineImage({
      ...common,
      kind: 'python',
      tags: listTags([python], release, true),
      on: tools,
      args: { PACKAGES: 'python3-dev' },
    }),
    ...[versions.previousPython, versions.python].flatMap(({ version }) => {
      const names = versionPrefixes(version).slice(1)
      const conda = { release, kind: 'python', recipe: 'conda-python', args: { PYTHON_VERSION: version } } as const
      const slimNames = names.map(name => `${name}-slim`)
      return [
        defineImage({ ...conda, tags: listTags(slimNames, release, isNewest), on: debian }),
        defineImage({ ...conda, tags: listTags(names, release, isNewest), on: tools }),
      ]
    }),
    ...nodes.flatMap(([version, byDefault], index) => {
      const names = [...versionPrefixes(version), ...(index === 0 ? ['lts'] : [])]
      const node = { release, kind: 'node', args: { NODE_VERSION: version } } as const
      return [
        defineImage({ ...node, tags: listTags(names, release, release === byDefault, '-slim'), on: debian }),
        defineImage({ ...node, tags: listTags(names, release, release === byDefault), on: tools }),
      ]
    }),
    ...goToolchains.map((version, index) => {
      const names = [...versionPrefixes(version).slice(1), ...(index === 0 ? ['1'] : [])]
      const tags = [...listTags(names, release, isNewest), ...(isNewest && index === 0 ? ['latest'] : [])]
      return defineImage({ release, kind: 'golang', tags, on: tools, args: { GOLANG_VERSION: version } })
    }),
    ...(isNewest ? [defineImage({ ...common, kind: 'micromamba', tags: ['2'], on: debian })] : []),
  ]
}

/** All base images. Each is listed after the one that it is built on. */
export const mirrorBaseImages: readonly MirrorBaseImage[] = [
  ...imagesForRelease('bookworm'),
  ...imagesForRelease('trixie'),
]

/** Image of this complete name, such as `docker.io/library/debian:12`; undefined if the mirror does not make it. */
export const findMirrorBaseImage = (reference: string): MirrorBaseImage | undefined =>
  mirrorBaseImages.find(({ kind, tags }) => tags.some(tag => reference === `${repositoryOf(kind)}:${tag}`))

const shortName = ({ reference }: MirrorBaseImage): string => reference.replace(/^docker\.io\/(?:library\/)?/, '')

/** `3.12-slim` -> 3012, so that a major version outweighs any minor one. A tag without a number means the newest. */
function versionIn(tag: string): number {
  const [, major = 1000, minor = 0] = /^(\d+)(?:\.(\d+))?/.exec(tag) ?? []
  return Number(major) * 1000 + Number(minor)
}

/** The mirror's image with the same program, in the closest version: `node:24-slim` for `node:20-alpine`. */
export function nearestImage(reference: string): string | undefined {
  const same = findMirrorBaseImage(reference.replace(/@.*/, ''))
  if (same) return shortName(same)
  const [, repository = '', tag = ''] = /^(.+?)(?::([^:/@]+))?(?:@.+)?$/.exec(reference) ?? []
  if (/^docker\.io\/library\/(alpine|busybox|ubuntu)$/.test(repository)) return nearestImage(repositoryOf('debian'))
  const isSmall = (name: string): boolean => /slim|alpine/.test(name)
  const ranked = mirrorBaseImages
    .filter(({ kind }) => repositoryOf(kind) === repository)
    .map(image => ({ name: shortName(image), version: versionIn(image.tags[0] ?? '') }))
    .sort(
      (one, other) =>
        Math.abs(one.version - versionIn(tag)) - Math.abs(other.version - versionIn(tag)) ||
        other.version - one.version ||
        Number(isSmall(other.name) === isSmall(tag)) - Number(isSmall(one.name) === isSmall(tag)) ||
        one.name.length - other.name.length,
    )
  return ranked[0]?.name
}

/** Advice for when a base image's registry is unreachable. */
export function mirrorAdvice(reference: string): string {
  if (findMirrorBaseImage(reference)) return 'With `source: mirror`, this machine makes the image itself.'
  return `Without a registry, \`source: mirror\` makes ${mirrorBaseImages.map(shortName).sort().join(', ')}.`
}

const folder = fileURLToPath(new URL('./bases', import.meta.url))
export const recipeFolder = ({ kind, recipe }: MirrorBaseImage): string => join(folder, recipe ?? kind)

/**
 * The build inputs of an image and of its base images. The packages that Debian offers on the day of the build are not
 * part of it.
 */
export function recipeOf(image: MirrorBaseImage): readonly string[] {
  const root = recipeFolder(image)
  const entries = readdirSync(root, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
  const files = entries.map(entry => join(entry.parentPath, entry.name)).sort()
  return [
    ...(image.on ? recipeOf(image.on) : []),
    ...[image.kind, image.release, JSON.stringify(image.args)],
    ...files.flatMap(file => [file.slice(root.length), readFileSync(file, 'utf8')]),
  ]
}
