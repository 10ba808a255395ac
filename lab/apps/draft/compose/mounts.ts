/** Converts what a Compose service mounts: data into claims, and files into ConfigMaps and Secrets. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { basename, extname, join, relative, resolve } from 'node:path'
import { maybeSecretFile, readSmallFile } from '../../../../engine/archive/secret-files.ts'
import { quote } from '../../../../engine/shell/quote.ts'
import type { Container, Volume, VolumeMount } from '../../../../kube/api/schema.ts'
import { isFolder } from '../../../../kube/images/context.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { isDataFolder } from '../../../../kube/nodes/data.ts'
import { listSource } from '../../../../roles/local-storage/source-files.ts'
import { dataFolderOf } from '../../check/databases.ts'
import { isInside, listProjectFiles } from '../../read/project.ts'
import type { Mount } from './config.ts'
import { compact, mebibytesOf } from './container.ts'
import { inspectDockerfile, isSourceMount, sqliteFile } from './image.ts'
import { isJob } from './jobs.ts'
import { NameAllocator, type ServiceContext } from './scope.ts'

/** A volume, or the reason why the mount is skipped. */
type MountResult = (Omit<Volume, 'name'> & { readonly subPath?: string | undefined }) | string | undefined

/** Marks files to copy into the image because a ConfigMap, which is flat, small and read-only, cannot hold them. */
const intoImage = Symbol('into the image')

export function convertMounts(scope: ServiceContext): {
  volumes: Volume[]
  volumeMounts: VolumeMount[]
  copied: Mount[]
  /** The targets of writable mounts that are in the image, and not on a volume. */
  unsaved: string[]
} {
  const { service, project } = scope
  const names = new NameAllocator()
  const volumes = new Map<string, Volume>()
  const volumeMounts: VolumeMount[] = []
  const add = (target: string, outcome: MountResult, readOnly?: boolean): void => {
    if (typeof outcome === 'string') scope.warn(`${target} is not mounted: ${outcome}`, 'dropped')
    if (typeof outcome !== 'object') return
    const { subPath, ...source } = outcome
    const name = names.nameFor(source.persistentVolumeClaim?.claimName ?? target, basename(target))
    volumes.set(name, { name, ...source })
    volumeMounts.push(compact<VolumeMount>({ name, mountPath: target, subPath, readOnly }))
  }
  const copied: Mount[] = []
  const unsaved: string[] = []
  for (const mount of service.volumes ?? []) {
    const outcome = convertMount(mount, scope)
    if (outcome === intoImage) copied.push(mount)
    else add(mount.target, outcome, mount.read_only)
    if (typeof outcome !== 'object' && mayLoseWrites(mount, scope)) unsaved.push(mount.target)
    for (const file of typeof outcome === 'object' ? [] : listSqliteFiles(mount, scope)) {
      const target = join(mount.target, relative(mount.source ?? '', file))
      add(target, { persistentVolumeClaim: { claimName: scope.addClaim(file) }, subPath: sqliteSubPath })
      scope.warn(
        `${target} is on a claim, which starts with the image's copy and is not synchronized with ${showPath(file)}`,
      )
    }
  }
  for (const tmpfs of service.tmpfs ?? []) add(tmpfs.replace(/:.*/, ''), inMemory)
  if (service.shm_size) add('/dev/shm', { emptyDir: { medium: 'Memory', sizeLimit: mebibytesOf(service.shm_size) } })
  for (const [field, folder] of [
    ['secrets', '/run/secrets'],
    ['configs', '/'],
  ] as const)
    for (const { source, target = source } of service[field] ?? []) {
      const file = project[field]?.[source]?.file
      add(
        resolve(folder, target),
        file ? mountFile(file, scope, field === 'secrets') : `only ${field} with a \`file\` are carried over`,
      )
    }
  // Compose keeps the `VOLUME` of an image across restarts, and Kubernetes does not.
  const data = dataFolderOf(inspectDockerfile(scope)?.base ?? service.image ?? '')
  const isMounted = volumeMounts.some(({ mountPath }) => data && [data, `${data}/data`].includes(resolve(mountPath)))
  if (data && !isMounted && !isJob(scope) && (service.deploy?.replicas ?? service.scale ?? 1) === 1)
    add(data, { persistentVolumeClaim: { claimName: scope.addClaim(`${scope.name} data`) } })
  return { volumes: [...volumes.values()], volumeMounts, copied, unsaved }
}

/** A SQLite database gets a claim of its own. */
const mayLoseWrites = (mount: Mount, { root }: ServiceContext): boolean =>
  mount.type === 'bind' &&
  !isOnlyRead(mount) &&
  isInside(mount.source ?? '', root) &&
  !sqliteFile.test(mount.source ?? '')

/** The SQLite databases that a service can write through a mount of the project's files. */
function listSqliteFiles({ type, source = '', read_only }: Mount, { root }: ServiceContext): readonly string[] {
  if (type !== 'bind' || read_only || !isInside(source, root)) return []
  return (isFolder(source) ? listProjectFiles(source) : [source]).filter(file => sqliteFile.test(file))
}

const sqliteSubPath = 'database.sqlite'

const inMemory = { emptyDir: { medium: 'Memory' } }

function convertMount(mount: Mount, scope: ServiceContext): MountResult | typeof intoImage {
  const { type, source, target, volume } = mount
  if (type === 'tmpfs') return inMemory
  if (keepsImageFiles(mount, scope)) return undefined
  if (type === 'bind') return convertBind(mount, scope)
  if (type !== 'volume') return `mounts of the type ${type} are not carried over`
  if (!source) return { persistentVolumeClaim: { claimName: scope.addClaim(`${scope.name}${target}`) } }
  const { external, driver_opts } = scope.project.volumes?.[source] ?? {}
  if (external || driver_opts) scope.warn(`the volume ${source} becomes a new, empty claim`)
  return { persistentVolumeClaim: { claimName: scope.addClaim(source) }, subPath: volume?.subpath }
}

const packages = /\/(node_modules|\.?venv|vendor)\/?$/
const buildOutput = /\/(\.(next|nuxt|angular|svelte-kit)|dist|_?build|target|bin|obj|deps|__pycache__)\/?$/

/** Such a volume only keeps mounted sources from hiding what the build has made. A claim would hide the next build's. */
function keepsImageFiles({ source, target }: Mount, scope: ServiceContext): boolean {
  const { build, volumes = [] } = scope.service
  const outer = volumes.filter(
    other => other.type === 'bind' && other.target !== target && isInside(target, other.target),
  )
  if (!build || outer.some(other => isWritten(other, scope))) return false
  return packages.test(target) || (!source && outer.length > 0 && buildOutput.test(target))
}

const dataFolder =
  /^\/(var\/lib\/[^/]+|var\/(log|opt)(\/.*)?|(data|bitnami)(\/.*)?)\/?$|(data|\b(uploads?|logs?|storage|media))\/?$/

/** Docker fills a new volume from the image's files at the mount path. An init container does so. */
export function seedVolumes(
  scope: ServiceContext,
  image: string,
  mounts: readonly VolumeMount[],
): readonly Container[] {
  const { volumes = [] } = scope.service
  const dockerfileInfo = inspectDockerfile(scope)
  // A pulled image may have no shell, so it is asked only for an anonymous volume, which is meant to show its files.
  const isSeeded = ({ type, source, target }: Mount): boolean =>
    type === 'volume' && !dataFolder.test(target) && (dockerfileInfo !== undefined || !source)
  const seeded = mounts.filter(
    ({ mountPath, subPath }) =>
      subPath === sqliteSubPath || volumes.some(mount => mount.target === mountPath && isSeeded(mount)),
  )
  if (seeded.length === 0) return []
  const froms = dockerfileInfo?.instructions.filter(({ name }) => name === 'FROM') ?? []
  if (froms.some(({ text }) => /scratch|distroless|chiseled|chainguard/i.test(text))) {
    scope.warn("its volumes start without the image's files, because the image has no shell to copy them")
    return []
  }
  const script = seeded.map(({ mountPath, subPath }, index) => {
    const [from, to] = [quote(mountPath), `/volumes/${index}`]
    // The kubelet would create a missing `subPath` as a folder.
    if (subPath === sqliteSubPath)
      return `[ -e ${to}/${subPath} ] || cp ${from} ${to}/${subPath} || touch ${to}/${subPath}\n`
    return `if [ -d ${from} ] && [ -z "$(ls -A ${to})" ]; then cp -R ${from}/. ${to}; fi\n`
  })
  const volumeMounts = seeded.map(({ name, subPath }, index) =>
    compact<VolumeMount>({
      name,
      mountPath: `/volumes/${index}`,
      subPath: subPath === sqliteSubPath ? undefined : subPath,
    }),
  )
  return [{ name: 'fill-volumes', image, command: ['sh', '-ec', script.join('')], volumeMounts }]
}

export const isDockerSocket = ({ source = '' }: Mount): boolean => /(docker|podman)\.sock$/.test(source)

function convertBind(mount: Mount, scope: ServiceContext): MountResult | typeof intoImage {
  const { source = '', read_only } = mount
  if (isDockerSocket(mount)) return 'nodes run containerd and have no Docker socket, so whatever needs it will not work'
  // One service may only read what another one writes.
  const hasWriter = Object.values(scope.project.services).some(service =>
    service.volumes?.some(other => other.source === source && isWritten(other, { ...scope, service })),
  )
  if (hasWriter && !isOwnSource(mount, scope)) return convertWritten(mount, scope)
  if (!isInside(source, scope.root)) return `${source} is outside of the project`
  if (isFileMount(mount)) {
    const isNewData = !read_only && (sqliteFile.test(source) || source.endsWith('.log'))
    return isNewData || !fitsConfigMap([source]) ? intoImage : mountFile(source, scope)
  }
  if (listProjectFiles(source).every(file => basename(file).startsWith('.git'))) return convertWritten(mount, scope)
  if (isSourceMount(mount, scope) && hasProgram(source))
    return `the image has its own copy of ${showPath(source)}, and what is written there is lost with the pod`
  const paths = readdirSync(source).map(name => join(source, name))
  const isFlat = paths.every(path => !isFolder(path) && keyOf(path) === basename(path))
  return isFlat && isOnlyRead(mount) && fitsConfigMap(paths) ? mountFiles(source, paths, [source], scope) : intoImage
}

const isFileMount = ({ source = '', target }: Mount): boolean =>
  existsSync(source) ? !isFolder(source) : /^\.(?!d$)/.test(extname(`x${basename(target)}`)) && !dataFolder.test(target)

const programFile =
  /(^|\/)(Dockerfile|Makefile|Gemfile|package\.json)$|\.([cm]?[jt]sx?|vue|svelte|py|php|rb|go|rs|java|kt|jar|cs|c|cpp|exs?|sh|html|s?css)$/
const hasProgram = (folder: string): boolean => listProjectFiles(folder).some(file => programFile.test(file))

const settingsFile = /lock|config|requirements|^\.|\.(conf|cnf|ini|toml|ya?ml|properties|sql|template)$/

/** Where the usual servers have their settings and pages, which they only read. */
const serverFiles =
  /^\/(docker-entrypoint|(usr\/(local|share)\/)?(etc\/)?(nginx|apache2|httpd|haproxy|caddy|php|prometheus|grafana|mysql|redis|ssl)(\/|$))/

const isOnlyRead = ({ read_only = false, target }: Mount): boolean => read_only || serverFiles.test(target)

/** Whether a container may write to a bind mount. All may, except the settings of servers and a build's own source. */
function isWritten(mount: Mount, scope: ServiceContext): boolean {
  const { type, source = '' } = mount
  if (type !== 'bind' || isOnlyRead(mount)) return false
  if (isFileMount(mount)) return existsSync(source) && isInside(source, scope.root) && isDataFile(mount, scope)
  if (!isInside(source, scope.root)) return isData(mount) || (isDataFolder(source) && !scope.service.build)
  return !isOwnSource(mount, scope)
}

const isData = ({ source = '', target }: Mount): boolean =>
  dataFolder.test(target) || /^(data|files|uploads?|storage|media)$/i.test(basename(source))

function isOwnSource(mount: Mount, scope: ServiceContext): boolean {
  const { source = '' } = mount
  const context = scope.service.build?.context
  const isOfBuild = isSourceMount(mount, scope) || (context !== undefined && isInside(source, context))
  return isOfBuild && !isData(mount) && hasProgram(source)
}

const isDataFile = ({ source = '', target }: Mount, scope: ServiceContext): boolean =>
  !target.startsWith('/etc/') &&
  ![programFile, settingsFile].some(pattern => pattern.test(basename(source))) &&
  !isConfidential(source, scope)

/** A database's container leaves a folder that only its own user can read. */
function convertWritten({ source = '', target }: Mount, scope: ServiceContext): MountResult {
  const isFilled = isInside(source, scope.root) && listSource(source).unreadable.length === 0
  if (!isFilled)
    scope.warn(`${target} is on a claim, which starts empty and is not synchronized with ${showPath(source)}`)
  else scope.warn(`${target} is on a claim, which starts with a copy of ${showPath(source)}; nothing is copied back`)
  const subPath = existsSync(source) && !isFolder(source) ? basename(source) : undefined
  return { persistentVolumeClaim: { claimName: scope.addClaim(source, { isFilled }) }, subPath }
}

const isConfidential = (path: string, { root }: ServiceContext): boolean =>
  maybeSecretFile(
    `/${relative(root, path)}`,
    statSync(path, { throwIfNoEntry: false })?.isFile() ? readSmallFile(path) : undefined,
  )

const keyOf = (file: string): string => basename(file).replace(/[^\w.-]/g, '_')

const fitsConfigMap = (paths: readonly string[]): boolean =>
  paths.filter(existsSync).reduce((bytes, path) => bytes + statSync(path).size, 0) < 2 ** 20

function mountFile(file: string, scope: ServiceContext, isSecret = false): MountResult {
  if (!existsSync(file)) scope.warn(`create ${showPath(file)}`)
  const key = keyOf(file)
  return {
    ...mountFiles(file, [file], key === basename(file) ? [file] : { [key]: file }, scope, isSecret),
    subPath: key,
  }
}

/** `paths` are `source` itself or the files in it. `files` is the value to write into the app's entry. */
function mountFiles(
  source: string,
  paths: readonly string[],
  files: readonly string[] | Readonly<Record<string, string>>,
  scope: ServiceContext,
  isSecret = false,
): Omit<Volume, 'name'> {
  const present = paths.filter(path => statSync(path, { throwIfNoEntry: false })?.isFile())
  const mode = present.some(path => statSync(path).mode & 0o100) && { defaultMode: 0o755 }
  return isSecret || paths.some(path => isConfidential(path, scope))
    ? { secret: { secretName: scope.addSecretOrConfigMap('secrets', source, { files }), ...mode } }
    : { configMap: { name: scope.addSecretOrConfigMap('configMaps', source, { files }), ...mode } }
}
