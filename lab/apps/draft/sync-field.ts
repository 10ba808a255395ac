/** Drafts the field `sync` for the images whose server reads its files at each request, or restarts when they change. */
import { join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import type { ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { peekText } from '../../../engine/state/text-file.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { type ImageContext, isFolder } from '../../../kube/images/context.ts'
import { listContext, selectCopied } from '../../../kube/images/context-files.ts'
import { CopyTargets } from '../../../kube/images/copy-targets.ts'
import { containerFields, type Field } from '../../../kube/manifest/references.ts'
import { keyFor } from '../../../kube/systems/images.ts'
import { readContainerStart } from '../read/container-start.ts'
import { type Dockerfile, imageOf, readDockerfileOf, toBuild } from '../read/dockerfile.ts'
import { formatPaths } from '../read/entry-yaml.ts'

interface Reloader {
  /** Matches the base image, the command and the variables, as `FROM php:8 php -S :80 DEBUG=1`. */
  readonly sign: RegExp
  /** Of the files that it reloads; without them, of any file. */
  readonly extensions?: readonly string[]
  /** Matches their paths in the image. */
  readonly place?: RegExp
}

const reloaders: readonly Reloader[] = [
  {
    sign: / --reload( |$)|\bfastapi dev\b|\bflask .*(--debug|FLASK_DEBUG=(1|true))|\brunserver(?!.*--noreload)/,
    extensions: ['py'],
  },
  // `node --watch` loses track of a file that is replaced.
  { sign: /\bnodemon\b/, extensions: ['js', 'mjs', 'cjs'] },
  { sign: /^FROM php:\S*(apache|fpm)|\bphp -S /, extensions: ['php', 'html', 'css', 'js'] },
  {
    sign: /^FROM (nginx|httpd|caddy|nginxinc\/nginx-unprivileged)\b/,
    place: /^\/(usr\/share\/(nginx\/html|caddy)|usr\/local\/apache2\/htdocs|var\/www)(\/|$)/,
  },
]

const pageExtensions = ['html', 'css', 'js']

/** More files of a source are not worth trying. */
const maxSamples = 20

export function formatSync(
  images: ReadonlyMap<string, ImageEntry>,
  objects: readonly AnyObject[],
  base: string,
): readonly string[] {
  const containers = objects.flatMap(containerFields)
  const builds = [...images].flatMap(([key, entry]) => {
    const dockerfile = readDockerfileOf(toBuild(key, entry))
    const users = containers.filter(container => keyFor(imageOf(container), [...images.keys()]) === key)
    if (!dockerfile) return []
    const starts = users.map(container => describeStart(container, dockerfile))
    const reloader = reloaders.find(({ sign }) => starts.length > 0 && starts.every(start => sign.test(start)))
    return { dockerfile, reloader }
  })
  try {
    const reloaded = builds.flatMap(({ dockerfile, reloader }) => (reloader ? listReloaded(dockerfile, reloader) : []))
    if (reloaded.length === 0) return []
    // A program that does not reload would go on with the old file.
    const others = builds.flatMap(({ dockerfile, reloader }) => (reloader ? [] : listFiles(dockerfile)))
    const copiedElsewhere = new Set(others)
    const paths = reloaded.flatMap(({ path, files }) => (files.some(file => copiedElsewhere.has(file)) ? [] : path))
    if (paths.length === 0) return []
    return [`sync: ${formatPaths([...new Set(paths)], base)} # a guess: --watch does not rebuild for these`]
  } catch (error) {
    // The plan reports a context that cannot be listed.
    if (error instanceof AndamioError || (error as NodeJS.ErrnoException).path) return []
    throw error
  }
}

const listFiles = ({ build, sources }: Dockerfile): readonly string[] =>
  selectCopied(listContext(build, sources), sources).map(file => join(build.folder, file))

function describeStart(container: Field, dockerfile: Dockerfile): string {
  const { entrypoint, cmd, variables } = readContainerStart(container, dockerfile)
  const command = [entrypoint, cmd].flatMap(start => start?.words ?? []).join(' ')
  const base = dockerfile.stages.at(-1)?.images[0]?.reference.replace(/^docker\.io\/(library\/)?/, '')
  const script = /\b(?:npm|yarn|pnpm) (?:run )?([\w:-]+)/.exec(command)?.[1]
  const settings = [...variables].map(([name, { value }]) => `${name}=${value}`)
  return ['FROM', base, command, script && readScript(dockerfile, script), ...settings].filter(Boolean).join(' ')
}

function readScript({ build }: Dockerfile, name: string): unknown {
  try {
    return JSON.parse(peekText(join(build.folder, 'package.json'))).scripts[name]
  } catch {
    return undefined
  }
}

/** A path or a pattern for each source of a `COPY` that has files which the program reloads, and no build reads. */
function listReloaded({ build, bases, sources, copies }: Dockerfile, { extensions, place }: Reloader) {
  const all = listContext(build, sources)
  const image: ImageContext = { ...build, bases, files: all, platform: 'linux/amd64', tag: '' }
  const targets = new CopyTargets(image)
  /** Undefined if an edit of the file is rebuilt anyway. */
  function isReloaded(file: string): boolean | undefined {
    const found = targets.locate(file)
    return 'reason' in found || found.length === 0 ? undefined : found.every(({ path }) => place?.test(path) ?? true)
  }
  const copied = copies.flatMap(copy => copy.sources)
  function draft(source: string, extensions: readonly string[] | undefined) {
    const files = selectCopied(all, [source]).filter(file => extensions?.some(end => file.endsWith(`.${end}`)) ?? true)
    if (!files.slice(0, maxSamples).some(isReloaded)) return undefined
    // Such as nginx.conf, which `COPY .` also puts among the pages.
    const otherSources = copied.filter(other => other !== source)
    if (place && selectCopied(files, otherSources).some(file => isReloaded(file) === false)) return undefined
    const path = join(build.folder, source)
    const ending = extensions?.length === 1 ? extensions.join() : `{${extensions?.join()}}`
    return {
      path: extensions && isFolder(path) ? join(path, '**', `*.${ending}`) : path,
      files: files.map(file => join(build.folder, file)),
    }
  }
  const draftPages = (source: string) =>
    isFolder(join(build.folder, source)) ? draft(source, pageExtensions) : undefined
  return copied.flatMap(source => draft(source, extensions) ?? (place && draftPages(source)) ?? [])
}
