// Gives the lab's registry a copy of each public image that an app is about to pull, so that it is fetched once.

import { explainRequestError } from '../../../engine/connection/proxy.ts'
import { AndamioError } from '../../../engine/errors.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { HostWriter } from '../../../engine/resource/host.ts'
import { type AnyResource, present, type Resource } from '../../../engine/resource/resource.ts'
import { installPackages } from '../../../engine/resources/apt-packages.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { AnyObject, Pod } from '../../../kube/api/objects.ts'
import { outputOf, registryOf } from '../../../kube/images/build-failures.ts'
import { listLoadedNames, loadedImagesFact, shortenName } from '../../../kube/images/loaded.ts'
import { collectLayers } from '../../../kube/images/loaded-in-registry.ts'
import { hasHostsOnThisMachine, PublicImageCache, withoutIdleTag } from '../../../kube/images/public-cache.ts'
import {
  cachedRegistriesFact,
  listStoredScript,
  parseStored,
  RegistryStore,
  readCachedRegistries,
  type StoredImages,
  writeCachedRegistries,
} from '../../../kube/images/public-in-registry.ts'
import { areBuildsUntrusted } from '../../../kube/images/store.ts'
import { isPullFailure } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { RegistryError } from '../../../kube/registry/client.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import type { PullSettings } from '../../../kube/registry/inspect.ts'
import { findPublicDigest, type PublicImage, type Pull, pullImage } from '../../../kube/registry/public-images.ts'
import { sourceOf } from '../../../kube/source.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import {
  certsFolder,
  otherRegistries,
  upstreamNames,
  upstreamRegistries,
} from '../../../roles/containerd/registries.ts'
import { images, platformOf } from '../../../roles/images/role.ts'
import { listPulledImages } from '../../apps/check/unpullable-images.ts'
import { tryReadOn } from '../storage/host-data.ts'
import { predictIfNew, readEarlierNames } from './built-names.ts'
import { playOnHosts, readNodeSettings, registryFolderOn } from './loaded-images.ts'
import { listPulledByApps, type PulledImage, pullSettingsOf, toName } from './pulled-images.ts'

const title = 'Cache public images'

/** Under `--watch`, the images of the last round. */
let watched: string | undefined

/**
 * Contacts no host if the apps pull nothing, and no registry if the nodes have all that they need. With `onlyIfNew`, it
 * does nothing unless the images differ from those of this process's last call.
 */
export const cachePublicImages = ({ onlyIfNew }: { readonly onlyIfNew?: boolean } = {}): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      const [host] = run.lab.groups.get(labRegistry.group) ?? []
      if (!host || !run.hosts.takesPart(host) || run.options.onlyRoles?.includes(images.name) === false) return
      // A submission could send this machine to any server, and fill its cache.
      if (areBuildsUntrusted()) return
      const pulled = listPulledByApps(run)
      if (onlyIfNew && watched === JSON.stringify(pulled)) return
      if (pulled.length + readCachedRegistries(run.stateFolder).length > 0) await updateCache(run, host, pulled)
      watched = JSON.stringify(pulled)
    },
  })

async function updateCache(run: Run, host: string, pulled: readonly PulledImage[]): Promise<void> {
  const folder = registryFolderOn(run, host)
  const [pods, output] = await Promise.all([
    list<Pod & AnyObject>(run, 'Pod'),
    tryReadOn(run, host, listStoredScript(folder)),
  ])
  const stored = parseStored(output ?? '')
  const { failing, moved } = observePods(pods, stored)
  const probe = probeOf(folder, failing)
  const wanted = await resolveLacking(run, pulled, { stored, pods, failing, moved })
  const isWhole = selectedApp(run.view(host)) === undefined
  const unused = isWhole ? Object.keys(stored).filter(name => !pulled.some(one => one.name === name)) : []
  const resources = [
    ...wanted.map(pull => cachedImage(run, pull, probe, folder)),
    ...(unused.length > 0 ? [unusedImages(run, unused, probe, folder)] : []),
  ]
  if (resources.length > 0) await play(run, title, [host], () => resources)

  const isUnread = output === undefined && (run.hosts.found.get(host)?.is ?? 'absent') !== 'absent'
  if (isUnread) return
  const after =
    resources.length === 0 || run.options.check
      ? [...Object.keys(stored).filter(name => !unused.includes(name)), ...wanted.map(({ name }) => name)]
      : Object.keys(parseStored((await tryReadOn(run, host, listStoredScript(folder))) ?? output ?? ''))
  await sendNodesToCache(run, [...new Set(after.map(registryOf))].sort(), isWhole)
}

const play = (
  run: Run,
  name: string,
  hosts: readonly string[],
  resourcesOf: (host: string) => readonly AnyResource[],
) => playOnHosts(run, name, images.name, hosts, host => resourcesOf(host).map(one => predictIfNew(run, host, one)))

/** Empty without a cluster that answers, which later steps report. */
async function list<T extends AnyObject>(run: Run, kind: 'Pod' | 'Node'): Promise<readonly T[]> {
  const session = await run.hosts.api(cluster).catch(() => undefined)
  return session?.is === 'present' ? session.state.reader.list<T>({ apiVersion: 'v1', kind }).catch(() => []) : []
}

/** The images that a pod fails to pull, and those whose tag a node has resolved to another image than the stored one. */
function observePods(pods: readonly Pod[], stored: StoredImages) {
  const containers = pods.flatMap(({ spec, status }) => {
    const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]
    return [...(spec.initContainers ?? []), ...spec.containers].map(container => {
      const { state, imageID = '' } = statuses.find(({ name }) => name === container.name) ?? {}
      const name = toName(container.image ?? '')
      const [, digest] = imageID.split('@')
      return {
        name,
        isFailing: isPullFailure(state?.waiting?.reason),
        hasMoved: container.imagePullPolicy === 'Always' && digest !== undefined && digest !== stored[name]?.digest,
      }
    })
  })
  return {
    failing: containers.filter(({ isFailing }) => isFailing).map(({ name }) => name),
    moved: containers.filter(({ hasMoved }) => hasMoved).map(({ name }) => name),
  }
}

interface Observed extends ReturnType<typeof observePods> {
  readonly stored: StoredImages
  readonly pods: readonly AnyObject[]
}

/**
 * The public images that are to be stored or verified, with their digests. An image that the nodes have pulled by
 * themselves is not fetched again. Nodes pull all others from their registries, and report why that fails.
 */
async function resolveLacking(run: Run, pulled: readonly PulledImage[], observed: Observed): Promise<readonly Pull[]> {
  const { stored, pods, failing, moved } = observed
  const platform = platformOf(run.view(sharedTarget))
  const cache = hasHostsOnThisMachine(run.lab) ? new PublicImageCache(cacheFolder(), run.signal) : undefined
  const absent = pulled.filter(({ name, isNeeded }) => !stored[name] && (isNeeded || cache?.find(name, platform)))
  const onNodes =
    absent.length > 0 ? listPulledImages(pods, await list<AnyObject>(run, 'Node')).map(withoutIdleTag) : []
  const lacking = absent.filter(({ name }) => failing.includes(name) || !onNodes.includes(name)).map(({ name }) => name)
  const foreign = await findOwnSettings(run, lacking.map(registryOf))

  const resolve = (name: string, settings: PullSettings): Promise<string | undefined> =>
    cache ? cache.resolve(name, platform, settings) : findPublicDigest(name, settings, run.signal)
  const pulls = pulled.map(async ({ name }) => {
    const [known, settings] = [stored[name], pullSettingsOf(run, name)]
    const isWanted = known ? moved.includes(name) : lacking.includes(name) && !foreign.includes(registryOf(name))
    const isSuspect = known && (!known.isIntact || failing.includes(name))
    const digest = (isWanted && (await resolve(name, settings).catch(() => undefined))) || (isSuspect && known.digest)
    return digest && (isSuspect || digest !== known?.digest) ? [{ name, platform, digest, settings }] : []
  })
  return (await Promise.all(pulls)).flat()
}

/** The registries for which the user has written containerd's settings on the nodes. The cache would replace them. */
async function findOwnSettings(run: Run, registries: readonly string[]): Promise<readonly string[]> {
  const [node] = run.hosts.inGroup('cluster')
  const others = registries.filter(name => !upstreamNames.includes(name))
  if (!node || others.length === 0) return []
  const script = sh`for name in ${others}; do
  file=${certsFolder}/$name/hosts.toml
  if grep -qsxF "$file" /etc/andamio/registries.list; then continue; fi
  if [ -e "$file" ] || [ -e ${certsFolder}/_default/hosts.toml ]; then echo "$name"; fi
done`
  return (await tryReadOn(run, node, script))?.split('\n') ?? []
}

type StoreResource = Resource<StoredImages>

const probeOf = (folder: string, suspects: readonly string[]): StoreResource['probe'] => ({
  of: 'host',
  merge: 'public images',
  keys: [],
  script: () => listStoredScript(folder, suspects),
  parse: output => present(parseStored(output)),
  timeoutSeconds: 600,
})

/** A failure is only a warning, because the nodes then pull the image themselves. */
const attempt = () => ({ block: Symbol(title), isFallback: false })

const storeOn = (run: Run, on: HostWriter, folder: string): RegistryStore =>
  new RegistryStore(on, folder, { isNode: run.reach().hostsOf('cluster').includes(on.host) })

function cachedImage(run: Run, pull: Pull, probe: StoreResource['probe'], folder: string): StoreResource {
  const { name, digest } = pull
  return {
    kind: 'public-image',
    id: shortenName(name),
    probe,
    attempt: attempt(),
    diff(current) {
      const found = current.is === 'present' ? current.state[name] : undefined
      const before = found ? (found.isIntact ? found.digest : 'damaged') : null
      return before === digest ? [] : [{ attribute: 'digest', before, after: digest }]
    },
    async apply(on, current) {
      const store = storeOn(run, on, folder)
      const image = await fill(run, on, store, pull).catch(error => {
        run.signal.throwIfAborted()
        throw error instanceof AndamioError && error.failure.code !== 'command-failed' ? error : notCached(name, error)
      })
      if (!image) throw notCached(name, new Error(`it does not exist for ${pull.platform}`))
      await store.link(image)
      if (current.is !== 'present' || (current.state[name]?.digest ?? digest) === digest) return
      await store.unlink([])
      await collectLayers(on, folder)
    },
  }
}

const limitSeconds = 3600

/** A host elsewhere downloads the image itself, so that it does not pass through the user's uplink. */
async function fill(run: Run, on: HostWriter, store: RegistryStore, pull: Pull): Promise<PublicImage | undefined> {
  const report = (what: string) => (detail: string) =>
    on.waiting(`the ${what} of ${shortenName(pull.name)}`, limitSeconds, detail)
  const download = { ...pull, onProgress: report('download') }
  if (!hasHostsOnThisMachine(run.lab)) {
    if (!(await on.run('command -v curl || :', { what: 'look for curl' }))) await installPackages(on, ['curl'])
    return pullImage(download, store)
  }
  const cache = new PublicImageCache(cacheFolder(), run.signal)
  const image = await cache.pull(download)
  if (image) await store.copy(image, cache, report('upload'))
  return image
}

/** Why a public image could not be fetched. */
export const explainFailedFetch = (error: unknown): string =>
  error instanceof RegistryError && error.status === 429
    ? "the registry's rate limit is reached"
    : (outputOf(error).at(-1) ?? explainRequestError(error).cause)

const notCached = (name: string, error: unknown): AndamioError =>
  new AndamioError({
    code: 'push-failed',
    message: `${shortenName(name)} is not cached, so each node pulls it: ${explainFailedFetch(error)}`,
    place: labRegistry.name,
    next: 'If its pods start, nothing needs to be done.',
  })

function unusedImages(
  run: Run,
  names: readonly string[],
  probe: StoreResource['probe'],
  folder: string,
): StoreResource {
  return {
    kind: 'public-image',
    id: 'that no app uses',
    probe,
    attempt: attempt(),
    diff: current =>
      names
        .filter(name => current.is === 'present' && name in current.state)
        .map(name => ({ attribute: shortenName(name), before: 'unused', after: null })),
    async apply(on) {
      await storeOn(run, on, folder).unlink(names)
      await collectLayers(on, folder)
    },
  }
}

/** Updates containerd's settings if the lab's registry has got its first image of a registry, or has lost the last. */
async function sendNodesToCache(run: Run, registries: readonly string[], isWhole: boolean): Promise<void> {
  const before = readCachedRegistries(run.stateFolder)
  const changed = [...new Set(before).symmetricDifference(new Set(registries))]
  if (changed.length === 0) return
  const settingsOf = isWhole ? settingsInWholeRun(run, changed) : await readSettingsForApp(run, changed)
  run.facts.set(cachedRegistriesFact, registries)
  const nodes = run.hosts.inGroup('cluster').filter(node => run.hosts.takesPart(node))
  await play(run, 'Send the nodes to the cache', nodes, settingsOf)
  if (!run.options.check) await writeCachedRegistries(run.stateFolder, registries)
}

const settingsInWholeRun = (run: Run, registries: readonly string[]) => (node: string) => {
  const view = run.view(node)
  const mirrors = sourceOf(view).map(source => source.mirrors)
  const files = registries.map(name => `${certsFolder}/${name}/hosts.toml`)
  return [...upstreamRegistries(view, mirrors).filter(({ id }) => files.includes(id)), otherRegistries(view)]
}

/** The same files have the loaded and built names, which `up --app` may not have read. */
async function readSettingsForApp(run: Run, registries: readonly string[]) {
  run.facts.set(loadedImagesFact, listLoadedNames(run.stateFolder))
  await readEarlierNames().perform(run)
  return readNodeSettings(
    run,
    registries.map(name => `${name}/`),
  )
}
