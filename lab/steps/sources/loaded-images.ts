// Brings the registry and the nodes to the record of loaded images, for `up` and for `image`.

import { commandFor } from '../../../engine/inventory/command-for.ts'
import { playInBatches } from '../../../engine/play/plays/play.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { Late } from '../../../engine/resource/late.ts'
import type { AnyResource } from '../../../engine/resource/resource.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import { type LoadedImage, readLoaded, shortenName, writeLoaded } from '../../../kube/images/loaded.ts'
import { isStored, linksScript, loadedInRegistry } from '../../../kube/images/loaded-in-registry.ts'
import { loadedOnNode } from '../../../kube/images/loaded-on-node.ts'
import { cachedRegistriesFact, readCachedRegistries } from '../../../kube/images/public-in-registry.ts'
import { labRegistry, registryAccess, registryAccessFact } from '../../../kube/registry/identity.ts'
import { otherRegistries, upstreamNames, upstreamRegistries } from '../../../roles/containerd/registries.ts'
import { nodeImages } from '../../../roles/node-images/role.ts'
import { registry } from '../../../roles/registry/role.ts'
import { partsOfRun } from './parts.ts'
import { findRegistryMirrors } from './supply.ts'

const title = 'Distribute loaded images'

/** Contacts no host if the lab has no loaded images. */
export const distributeLoadedImages = (): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      if (run.options.onlyRoles?.includes(nodeImages.name) === false) return
      // The kubelet of a node that was stopped has started its pods by now.
      const restart = commandFor(run.lab, 'kubectl', 'rollout', 'restart', 'KIND/NAME')
      await distribute(run, run.hosts.inGroup('cluster'), {
        onReplaced: (node, name) =>
          run.ending.remind(
            `${node} had an outdated ${shortenName(name)}. If pods there use it, restart them: ${restart}`,
          ),
      })
    },
  })

export const registryFolderOn = (run: Run, host: string): string => run.view(host).varsOf(registry).folder

/** `up --source` may have overridden the inventory. */
export const sourceOfLab = (run: Run): Run['lab']['source'] => partsOfRun(run).stored?.source ?? run.lab.source

/** For a run without the role containerd: its resources that send a node to the lab's registry for these names, or no more. */
export async function readNodeSettings(
  run: Run,
  names: readonly string[],
): Promise<(node: string) => readonly AnyResource[]> {
  const isUpstream = names.some(name => upstreamNames.includes(registryOf(name)))
  const mirrors = isUpstream && sourceOfLab(run) === 'mirror' ? await findRegistryMirrors(run) : {}
  run.facts.set(registryAccessFact, await registryAccess(run.stateFolder))
  run.facts.set(cachedRegistriesFact, readCachedRegistries(run.stateFolder))
  return node => [
    ...(isUpstream ? upstreamRegistries(run.view(node), new Late('mirrors', () => mirrors)) : []),
    otherRegistries(run.view(node)),
  ]
}

export async function playOnHosts(
  run: Run,
  title: string,
  role: string,
  hosts: readonly string[],
  resourcesOf: (host: string) => readonly AnyResource[],
): Promise<void> {
  await playInBatches(run, title, hosts, { serial: undefined, forks: run.options.forks, on: [], roles: [] }, host =>
    playList(run, title, host, true, async () => resourcesOf(host).map(resource => ({ resource, role }))),
  )
  run.signal.throwIfAborted()
}

interface DistributeOptions {
  /** Further resources of a node, which come before its images. */
  readonly settingsOf?: (node: string) => readonly AnyResource[]
  readonly onReplaced?: (node: string, name: string) => void
}

export async function distribute(
  run: Run,
  nodes: readonly string[],
  { settingsOf, onReplaced }: DistributeOptions = {},
): Promise<void> {
  const record = readLoaded(run.stateFolder)
  const [registryHost] = run.lab.groups.get(labRegistry.group) ?? []
  if (!registryHost || record.images.length + record.obsolete.length === 0) return
  const images = await withoutLost(run, registryHost, record.images)
  const listFor = (host: string) => [
    ...(host === registryHost ? [loadedInRegistry(registryFolderOn(run, host), { ...record, images })] : []),
    ...(nodes.includes(host)
      ? [...(settingsOf?.(host) ?? []), loadedOnNode({ ...record, images }, name => onReplaced?.(host, name))]
      : []),
  ]
  const hosts = [...new Set([...nodes, registryHost])].filter(host => run.hosts.takesPart(host))
  await playOnHosts(run, title, nodeImages.name, hosts, listFor)
  const isComplete = [registryHost, ...run.reach().hostsOf('cluster')].every(host => hosts.includes(host))
  if (isComplete && !run.options.check && record.obsolete.length > 0)
    await writeLoaded(run.stateFolder, { ...record, obsolete: [] })
}

/** Only the user can replace an image that went with the registry's disk, so it must not stop the run. */
async function withoutLost(run: Run, host: string, images: readonly LoadedImage[]): Promise<readonly LoadedImage[]> {
  const links = await run
    .reach()
    .readOn(host, linksScript(registryFolderOn(run, host)))
    .catch(() => undefined)
  if (!links || links.is === 'unknown') return images
  const lost = images.filter(image => links.is === 'absent' || !isStored(links.state, image))
  const names = lost.map(({ name }) => shortenName(name))
  if (names.length > 0)
    run.ending.remind(
      `The lab's registry has lost ${names.join(', ')}, so no pod can pull ${names.length > 1 ? 'them' : 'it'}. ` +
        `Build or load again, or run: ${commandFor(run.lab, 'image', 'remove', ...names)}`,
    )
  return images.filter(image => !lost.includes(image))
}
