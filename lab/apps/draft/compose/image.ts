/** Converts the `image` or the `build` of a Compose service, and adds the mounted folders that its image lacks. */
import { dirname, isAbsolute, join, relative, resolve } from 'node:path'
import type { ImageEntry } from '../../../../engine/inventory/app-entry.ts'
import { isFolder } from '../../../../kube/images/context.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { listIdleArgs } from '../../check/idle-settings.ts'
import { copyMark, type Dockerfile, readDockerfileOf, toBuild } from '../../read/dockerfile.ts'
import { isInside } from '../../read/project.ts'
import { type Mount, placeholders, type Service } from './config.ts'
import { unescapeDollars } from './container.ts'
import type { ServiceContext } from './scope.ts'

/** A service may run the image that another one builds. */
function findBuild({ project, service }: ServiceContext): Service['build'] {
  const withoutLatest = (image = '') => image.replace(/:latest$/, '')
  const isBuilder = (other: Service) => other.build && withoutLatest(other.image) === withoutLatest(service.image)
  return service.build ?? Object.values(project.services).find(isBuilder)?.build
}

/** Returns the Dockerfile with its base image and absolute COPY sources; undefined without a valid one. */
export function inspectDockerfile(
  scope: ServiceContext,
): (Dockerfile & { base: string | undefined; copied: readonly string[] }) | undefined {
  const build = findBuild(scope)
  if (!build) return undefined
  const { context, dockerfile = 'Dockerfile', target } = build
  const read = readDockerfileOf(toBuild(scope.name, { context, dockerfile, ...(target && { target }) }))
  if (!read) return undefined
  const copied = read.copies.flatMap(({ sources }) => sources.map(path => join(context, path)))
  return { ...read, base: read.bases.at(-1)?.reference, copied }
}

/** Whether a mount hides source code that the image already contains, as is common in development. */
export function isSourceMount({ type, source = '' }: Mount, scope: ServiceContext): boolean {
  const folders = type === 'bind' && isFolder(source) ? (inspectDockerfile(scope)?.copied.filter(isFolder) ?? []) : []
  return folders.some(folder => isInside(source, folder) || isInside(folder, source))
}

/** Undefined for an image that is pulled. */
export function convertBuild(scope: ServiceContext): ImageEntry | undefined {
  const { warn } = scope
  const build = findBuild(scope)
  if (!build) return undefined
  const { context, dockerfile = 'Dockerfile', target } = build
  if (!isAbsolute(context)) warn(`clone ${context}, and set that folder under \`images:\``)
  const args = Object.entries(build.args ?? {}).flatMap(([arg, value]) => {
    if (!value?.match(placeholders)) return value === null ? [] : [[arg, unescapeDollars(value)]]
    warn(`the build argument ${arg} comes from a variable, and may be secret: add it to the image's \`args\` yourself`)
    return []
  })
  const entry = { context, dockerfile, ...(target && { target }) }
  const idle = listIdleArgs(toBuild(scope.name, { ...entry, args: Object.fromEntries(args) }))
  return { ...entry, args: Object.fromEntries(args.filter(([arg = '']) => !idle.includes(arg))) }
}

export const sqliteFile = /(?<!Thumbs)\.(db|sqlite3?)$/

/** A new Dockerfile for the service's image with these mounts copied in; undefined if no mount can be copied. */
export function extendImage(
  scope: ServiceContext,
  build: ImageEntry | undefined,
  mounts: readonly Mount[],
): { build: ImageEntry; text: string } | undefined {
  const { root, name, service, warn } = scope
  const dockerfileInfo = build ? inspectDockerfile(scope) : { text: `FROM ${service.image}`, copied: [] }
  const context = build && dockerfileInfo?.copied.length !== 0 ? build.context : root
  const dockerfile = join(root, 'k8s', `${name}.Dockerfile`)
  const copies = mounts.flatMap(({ source = '', target }) => {
    if (!dockerfileInfo || !isInside(source, context)) {
      warn(`${target} is not mounted: make the Dockerfile copy ${showPath(source)} there`, 'dropped')
      return []
    }
    warn(
      `${showPath(dockerfile)} copies ${showPath(source)} into the image${sqliteFile.test(source) ? '' : `; what is written to ${target} is lost with the pod`}`,
    )
    return `COPY ${JSON.stringify([relative(context, source) || '.', target])}`
  })
  if (!dockerfileInfo || copies.length === 0) return undefined
  const origin = build ? [copyMark + relative(dirname(dockerfile), resolve(build.context, build.dockerfile ?? ''))] : []
  const lines = [
    dockerfileInfo.text.trimEnd(),
    ...origin,
    ...(build?.target ? [`FROM ${build.target}`] : []),
    ...copies,
    '',
  ]
  return { build: { context, dockerfile, args: build?.args ?? {} }, text: lines.join('\n') }
}
