// Chooses the host that builds the lab's images, and builds there.

import { AndamioError } from '../../engine/errors.ts'
import type { InventoryHost } from '../../engine/inventory/lab.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { Run } from '../../engine/play/run/run.ts'
import type { HostFacts, HostWriter } from '../../engine/resource/host.ts'
import { HostWriterOverSsh } from '../../engine/resource/writer.ts'
import { sizeToBytes } from '../../engine/state/layout.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { requireBuildTools } from '../../kube/images/build.ts'
import { hasCode } from '../../kube/images/build-failures.ts'
import { withProgress } from '../../kube/images/buildah.ts'
import type { ImageContext } from '../../kube/images/context.ts'
import type { Destination } from '../../kube/images/host-build.ts'
import { imageReference, selectImageRegistry } from '../../kube/images/image.ts'
import { platformFact, platformFor } from '../../kube/images/platform.ts'
import { hasHostsOnThisMachine } from '../../kube/images/public-cache.ts'
import { noSecretRules, secretRulesFact } from '../../kube/images/secret-files.ts'
import type { BuildRef } from '../../kube/registry/builds.ts'
import { type ExternalRegistry, readRegistryCredentials } from '../../kube/registry/external.ts'
import { labRegistry, registryAccess } from '../../kube/registry/identity.ts'
import { readAccess } from '../../kube/upstream-access.ts'

export const builderGroup = 'builder'

/** The `BuildInLab` of this run; it has no value if images are built on this machine. */
export const builderFact = defineFact<BuildInLab>('builder')

/** Builds and pushes an image for the play on `target`. Returns false if this machine must build it instead. */
export type BuildInLab = (
  image: ImageContext,
  registry: ExternalRegistry,
  target: string,
  pushAs?: BuildRef | Destination,
) => Promise<boolean>

/** Falls back to building on this machine if no host can build, for example because Docker Hub is unreachable. */
export const buildInLab =
  (run: Run): BuildInLab =>
  async (image, registry, target, pushAs = image) => {
    try {
      await build(run, image, 'reference' in pushAs ? pushAs : await destinationOf(run, pushAs, registry), target)
      return true
    } catch (error) {
      if (!hasCode(error, 'builder-unfit', 'registry-unreachable')) throw error
      await requireBuildTools([image]).catch(() => Promise.reject(error))
      const text = `Building ${image.name} on this machine instead. ${error.failure.message}: ${error.failure.cause}.`
      run.emit({ type: 'notice', level: 'warning', text })
      return false
    }
  }

async function build(run: Run, image: ImageContext, to: Destination, target: string): Promise<void> {
  const { buildOnHost } = await import('../../kube/images/host-build.ts')
  // An image that names another platform is built with the emulator that its pods need too.
  const { host, memoryMiB } = chooseBuilder(await candidatesOf(run), run.facts.get(platformFact) ?? image.platform)
  const on = await writerOn(run, host)
  const settingsOf = hasHostsOnThisMachine(run.lab)
    ? (registry: string) => readAccess(run.view(host)).registries[registry] ?? {}
    : undefined
  const work = () =>
    withProgress(run.emit, `${image.name} on ${host}`, onStep =>
      buildOnHost({ on, memoryMiB, onStep, settingsOf }, image, to),
    )
  // Builds queue behind the host's plays, so that they do not slow kubeadm down. A play on that host need not queue.
  await (host === target ? work() : run.hosts.inTurn(host, work))
}

export interface Candidate extends Pick<InventoryHost, 'name' | 'groups' | 'size'> {
  readonly facts: Pick<HostFacts, 'arch' | 'memoryBytes' | 'os'>
}

function candidatesOf(run: Run): Promise<readonly Candidate[]> {
  const names = run.hosts.inGroup(run.lab.groups.get(builderGroup)?.length ? builderGroup : 'all')
  const hosts = run.lab.hosts.filter(({ name }) => names.includes(name) && run.hosts.found.get(name)?.is === 'running')
  return Promise.all(hosts.map(async host => ({ ...host, facts: await (await run.hosts.session(host.name)).facts })))
}

/** The first releases whose buildah has cache mounts. */
const oldestRelease: Readonly<Record<string, number>> = { debian: 12, ubuntu: 24.04 }

/** Enough to compile Go's standard library. */
const minMemoryMiB = 512

/** The host with the most memory to spare, and the memory limit of its builds. Throws `builder-unfit`. */
export function chooseBuilder(candidates: readonly Candidate[], platform: string): { host: string; memoryMiB: number } {
  const [best] = candidates
    .filter(({ facts: { arch } }) => platform.startsWith(platformFor(arch)))
    .filter(({ facts: { os } }) => !(Number.parseFloat(os.version) < (oldestRelease[os.id] ?? 0)))
    .sort((one, other) => spareMiB(other) - spareMiB(one))
  if (best) return { host: best.name, memoryMiB: Math.max(minMemoryMiB, spareMiB(best)) }
  const found = candidates.map(({ name, facts }) => `${name} has ${facts.os.name} on ${facts.arch}`)
  throw new AndamioError({
    code: 'builder-unfit',
    message: `No host can build images for ${platform}`,
    cause: found.join('; ') || `no running host of the group ${builderGroup} takes part in this run`,
    next: `Put a host of that architecture, with Debian 12, Ubuntu 24.04 or newer, into the group ${builderGroup}, and include it in --limit.`,
  })
}

/** Rounded, and independent of the load: every run chooses the same host, which has the build cache. */
function spareMiB({ groups, size, facts }: Candidate): number {
  // A container reports the memory of the whole machine.
  const bytes = Math.min(facts.memoryBytes, typeof size.memory === 'string' ? sizeToBytes(size.memory) : Infinity)
  const reserved = groups.includes(controlPlaneGroup) ? 1280 : groups.includes('workers') ? 512 : 256
  return Math.round(bytes / 2 ** 20 / 128) * 128 - reserved
}

async function writerOn(run: Run, host: string): Promise<HostWriter> {
  const { connection, facts } = await run.hosts.session(host)
  return new HostWriterOverSsh({
    connection,
    facts: await facts,
    emit: run.emit,
    signal: run.signal,
    ...(run.lease && { permission: run.lease }),
    onCommandStart: what => run.inProgress?.trackCommand(host, what),
    writerOf: target => Promise.reject(new Error(`a build does not write to ${target.name}`)),
  })
}

async function destinationOf(run: Run, image: BuildRef, registry: ExternalRegistry): Promise<Destination> {
  const imageRegistry = selectImageRegistry(registry)
  const { hint } = imageRegistry
  if (registry.registry !== '') {
    const secretRules = run.facts.get(secretRulesFact) ?? noSecretRules
    return { reference: imageReference(image, imageRegistry), hint, secretRules, ...readRegistryCredentials(registry) }
  }
  const [host = ''] = run.lab.groups.get(labRegistry.group) ?? []
  const access = await registryAccess(run.stateFolder)
  if (!access) throw new Error("the lab's registry has no certificate yet")
  const prefix = `${run.view(host).lab.addressOf(host).now()}:${labRegistry.pushPort}`
  const login = { user: labRegistry.user, password: access.password }
  return { reference: imageReference(image, { prefix }), login, ca: access.ca, hint, secretRules: undefined }
}
