/** Converts a Compose project into manifests, one file for each service, and into the fields of an entry. */
import { basename, isAbsolute, join, relative, sep } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { DataEntry, ImageEntry } from '../../../../engine/inventory/app-entry.ts'
import type { AnyObject } from '../../../../kube/api/objects.ts'
import type { Container, PodSpec } from '../../../../kube/api/schema.ts'
import { formatYaml } from '../../../../kube/manifest/read/format.ts'
import { showPath, visitLeaves } from '../../../../kube/manifest/read/parsed.ts'
import { containersIn, repositoryOf } from '../../../../kube/systems/images.ts'
import { readOrEmpty } from '../../read/declared-builds.ts'
import { isWellKnown } from '../../read/dockerfile-matching.ts'
import { fillAnnotation, unsavedAnnotation } from '../../read/filled-claims.ts'
import { listProjectFiles } from '../../read/project.ts'
import { socketAnnotation } from '../../read/remarks.ts'
import type { ComposeProject, Mount, Service } from './config.ts'
import { compact, convertContainer, secondsOf } from './container.ts'
import { convertDependencies } from './depends-on.ts'
import { convertBuild, extendImage } from './image.ts'
import { isJob, mayExit, warnOfExit } from './jobs.ts'
import { convertMounts, isDockerSocket, seedVolumes } from './mounts.ts'
import { convertNetwork, exposeProxiedPorts, findHostUses, listAliases, mentionsHost } from './network.ts'
import { NameAllocator, type ServiceContext } from './scope.ts'

/** Paths are absolute. */
export interface Conversion {
  /** File contents, keyed by file name. */
  readonly files: Map<string, string>
  readonly objects: AnyObject[]
  readonly images: Map<string, ImageEntry>
  /** Pulled images that might be mistaken for the project's own. */
  readonly pull: readonly string[]
  readonly secrets: Record<string, DataEntry>
  readonly configMaps: Record<string, DataEntry>
  /** Arguments of `forward` for the published ports. */
  readonly forwards: string[]
  readonly warnings: string[]
  /** The warnings of settings that the manifests lack. */
  readonly dropped: string[]
  /** The services that became Deployments, although their programs may end. */
  readonly possibleJobs: string[]
}

const header = '# Written by andamio init'

export const isConverted = (folder: string): boolean =>
  listProjectFiles(folder).some(file => file.endsWith('.yaml') && readOrEmpty(file).startsWith(header))

export function convertCompose(written: ComposeProject, root: string): Conversion {
  const project = exposeProxiedPorts(written, root)
  const result: Conversion = {
    files: new Map(),
    objects: [],
    images: new Map(),
    pull: [],
    secrets: {},
    configMaps: {},
    forwards: [],
    dropped: [],
    possibleJobs: [],
    warnings: project.inactive.map(key => `${key}: left out, because COMPOSE_PROFILES does not name its profile`),
  }
  if (project.defaulted.length > 0)
    result.warnings.push(
      `the manifests have the defaults of ${project.defaulted.join(', ')}, which .env does not set. To change them later, edit the manifests`,
    )
  if (project.fromShell.length > 0)
    result.warnings.push(
      `your shell's values of ${project.fromShell.join(', ')} are written into the manifests or the inventory. Check that none is secret`,
    )
  const { hosts, renamed } = assignHostNames(project)
  const [dataNames, claimNames, claims] = [new NameAllocator(), new NameAllocator(), new Map<string, AnyObject>()]
  const write = (name: string, objects: readonly AnyObject[], warnings: Iterable<string> = []): void => {
    const comments = [
      `${header} from ${basename(project.file)}; yours to edit.`,
      ...[...warnings].map(text => `# Note: ${text}`),
    ]
    result.files.set(`${name}.yaml`, `${comments.join('\n')}\n${objects.map(formatYaml).join('---\n')}`)
    result.objects.push(...objects)
  }
  for (const [key, service] of Object.entries(project.services)) {
    const warnings = new Set<string>()
    const scope: ServiceContext = {
      project,
      root,
      service,
      key,
      name: hosts.nameFor(key.toLowerCase()),
      hosts,
      renamed,
      warn(text, effect) {
        warnings.add(text)
        if (effect === 'dropped') result.dropped.push(`${key}: ${text}`)
      },
      addSecretOrConfigMap(field, path, entry) {
        const name = dataNames.nameFor(JSON.stringify([field, entry]), relative(root, path) || basename(root))
        result[field][name] = entry
        return name
      },
      addClaim(source, { isFilled = false } = {}) {
        const name = claimNames.nameFor(source, isAbsolute(source) ? relative(root, source) || basename(root) : source)
        const annotations = { [fillAnnotation]: relative(root, source).replaceAll(sep, '/') || '.' }
        const object = define('v1', 'PersistentVolumeClaim', name, claimSpec)
        claims.set(name, isFilled ? { ...object, metadata: { name, annotations } } : object)
        return name
      },
    }
    write(scope.name, convertService(scope, result), warnings)
    result.warnings.push(...[...warnings].map(text => `${key}: ${text}`))
  }
  if (claims.size > 0) write(hosts.nameFor(' volumes'), [...claims.values()])
  result.warnings.push(...describeRenamed(renamed, result.objects, root))
  const pulled = containersIn(result.objects).filter(({ image }) => !result.images.has(image) && !isWellKnown(image))
  return { ...result, pull: [...new Set(pulled.map(({ image }) => repositoryOf(image)))] }
}

/** Pods that share such a claim run on one node, as under Compose. */
const claimSpec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }

const define = (apiVersion: string, kind: string, name: string, spec: object): AnyObject =>
  ({ apiVersion, kind, metadata: { name }, spec }) as AnyObject

/** Valid names stay as they are; case does not matter in DNS. */
function assignHostNames(project: ComposeProject): Pick<ServiceContext, 'hosts' | 'renamed'> {
  const hosts = new NameAllocator()
  hosts.nameFor('the API server', 'kubernetes')
  const all = Object.keys(project.services).flatMap(key =>
    [key, ...listAliases(project, key)].map(host => ({ key, host })),
  )
  const isKept = (host: string) => /^[a-z][a-z0-9-]*$/.test(host) && hosts.nameFor(host) === host
  const forbidden = all.filter(({ host }) => !isKept(host.toLowerCase()))
  return { hosts, renamed: new Map(forbidden.map(({ key, host }) => [host, hosts.nameFor(key.toLowerCase())])) }
}

/** A warning for each forbidden host name that a file or a container still uses. */
function describeRenamed(
  renamed: ServiceContext['renamed'],
  objects: readonly AnyObject[],
  root: string,
): readonly string[] {
  const inFiles = findHostUses(root, [...renamed.keys()])
  return [...renamed].flatMap(([host, name]) => {
    const manifests = objects
      .filter(object => mentionsHost(JSON.stringify(containersIn(object)).replace(/"image":"[^"]*"/g, ''), host))
      .map(({ metadata }) => showPath(join(root, 'k8s', `${metadata.name}.yaml`)))
    const places = [...manifests, ...(inFiles.get(host) ?? [])]
    if (places.length === 0) return []
    const more = places.length > 5 ? ` and ${places.length - 5} more` : ''
    return `Kubernetes forbids the host name ${host}. Where it is used as a host name, write ${name}: ${places.slice(0, 5).join(', ')}${more}`
  })
}

function convertService(scope: ServiceContext, result: Conversion): readonly AnyObject[] {
  const { forwards, objects } = result
  const { service, name, warn } = scope
  const dropped = listDroppedFields(service)
  if (dropped.length > 0) warn(`not carried over: ${dropped.join(', ')}`, 'dropped')
  const replicas = service.deploy?.replicas ?? service.scale ?? 1
  const { volumes, volumeMounts, copied, unsaved } = convertMounts(scope)
  const image = convertImage(scope, copied, result)
  const container = convertContainer(scope, image)
  const pod = compact<PodSpec>({
    // Otherwise a Service `redis` would set REDIS_PORT=tcp://... in every container.
    enableServiceLinks: false,
    // The token's mount would be inside Compose's /run/secrets.
    automountServiceAccountToken: service.secrets && false,
    // As under Compose, a server can bind to its own name, and message brokers name their data after it.
    hostname: replicas === 1 ? name : undefined,
    restartPolicy: isJob(scope) ? 'OnFailure' : undefined,
    terminationGracePeriodSeconds: secondsOf(service.stop_grace_period ?? '10s'),
    initContainers: [...seedVolumes(scope, image, volumeMounts), ...convertDependencies(scope, result)],
    containers: [compact<Container>({ ...container, volumeMounts })],
    volumes,
  })
  const template = { metadata: { labels: { app: name } }, spec: pod }
  if (isJob(scope)) return [define('batch/v1', 'Job', name, { template })]
  if (mayExit(scope, scope.key)) {
    warnOfExit(scope)
    result.possibleJobs.push(scope.key)
  }
  const network = convertNetwork(scope)
  const localPort = (forward: string) => forward.split(':')[0]
  forwards.push(...network.forwards.filter(forward => !forwards.map(localPort).includes(localPort(forward))))
  // Two pods of a database must not use its files at once.
  const strategy = volumes.some(volume => volume.persistentVolumeClaim) ? { type: 'Recreate' } : undefined
  // Without a probe, a program that fails just after its start would count as available.
  const minReadySeconds = container.readinessProbe ? undefined : 10
  const services = [...network.services].filter(([alias]) => {
    const isTaken = objects.some(({ kind, metadata }) => kind === 'Service' && metadata.name === alias)
    if (isTaken) warn(`the shared host name ${alias} resolves only to another service`)
    return !isTaken
  })
  const spec = compact({ replicas, minReadySeconds, strategy, selector: { matchLabels: { app: name } }, template })
  // The plan repeats what the conversion has lost.
  const annotations = compact<Record<string, string>>({
    [unsavedAnnotation]: unsaved.join(',') || undefined,
    [socketAnnotation]: service.volumes?.find(isDockerSocket)?.target,
  })
  return [
    { ...define('apps/v1', 'Deployment', name, spec), metadata: compact<AnyObject['metadata']>({ name, annotations }) },
    ...services.map(([alias, spec]) => define('v1', 'Service', alias, spec)),
  ]
}

/** Returns the manifest's image name, and adds its build to `images`. `copied` are mounts that go into the image. */
function convertImage(scope: ServiceContext, copied: readonly Mount[], { images, files }: Conversion): string {
  const { project, service, name } = scope
  const declared = convertBuild(scope)
  const extended = extendImage(scope, declared, copied)
  if (extended) files.set(`${name}.Dockerfile`, extended.text)
  const entry = extended?.build ?? declared
  if (!entry) return service.image ?? name
  const isPulled = Object.values(project.services).some(
    other => !other.build && repositoryOf(other.image ?? '') === name,
  )
  const [image = isPulled || isWellKnown(name) ? `${name}-built` : name] =
    [...images].find(([, other]) => isDeepStrictEqual(other, entry)) ?? []
  images.set(image, entry)
  return image
}

/** The fields that are converted, and those that mean nothing in a cluster. */
const handled =
  `image build.context build.dockerfile build.target build.args build.cache_from build.tags entrypoint command
  environment env_file ports expose container_name hostname links volumes tmpfs shm_size secrets configs depends_on
  healthcheck deploy.replicas deploy.restart_policy deploy.resources.limits.cpus deploy.resources.limits.memory
  deploy.resources.reservations.cpus deploy.resources.reservations.memory scale cpus mem_limit mem_reservation restart
  stop_grace_period working_dir user cap_add cap_drop read_only stdin_open tty profiles pull_policy logging develop`.split(
    /\s+/,
  )

function listDroppedFields(service: Service): readonly string[] {
  const dropped = new Set<string>()
  visitLeaves(service, (value, path) => {
    const field = `${path.join('.')}.`
    if (
      value === null ||
      path.includes('aliases') ||
      /^x-/.test(field) ||
      handled.some(known => field.startsWith(`${known}.`))
    )
      return
    dropped.add(/^(deploy\.resources\.\w+\.|networks\.[^.]+\.|deploy\.|build\.)?\w+/.exec(field)?.[0] ?? field)
  })
  return [...dropped]
}
