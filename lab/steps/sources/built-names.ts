// Lets the apps' built images answer to their names in the manifests, so that kubectl can apply those files.

import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { type AnyResource, absent, onOperator } from '../../../engine/resource/resource.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import {
  type BuiltName,
  builtNamesFact,
  earlierNamesFact,
  findDigest,
  listEarlierNames,
  listNamed,
  type NamedBuild,
  namesInRegistry,
} from '../../../kube/images/built-names.ts'
import { loadedImagesFact, qualifyName, readLoaded, shortenName } from '../../../kube/images/loaded.ts'
import { type Links, linksScript, parseLinks } from '../../../kube/images/loaded-in-registry.ts'
import { builtOnNode } from '../../../kube/images/loaded-on-node.ts'
import { keepsOwnNames } from '../../../kube/manifest/built-images.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { readBuildLog } from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { imageUsesIn, type NameConflict, systemImages } from '../../../kube/systems/images.ts'
import { selectedApp, systemsOf } from '../../../kube/systems/system.ts'
import { images, imagesForLab, planBuiltNames, platformOf } from '../../../roles/images/role.ts'
import { planNodes } from '../../apps/check/resource-requests.ts'
import { type PlannedNode, readNodes, selectNodes } from '../../apps/check/scheduling.ts'
import { tryReadOn } from '../storage/host-data.ts'
import { playOnHosts, readNodeSettings, registryFolderOn } from './loaded-images.ts'

const title = 'Name the built images'

/** What the registry had at the start of a run. */
const linksAtStart = new WeakMap<Run, Links>()

/** The role containerd needs them. Contacts no host if no app has a build. */
export const readEarlierNames = (): Step =>
  defineStep({
    title: 'Read the earlier names of built images',
    async perform(run: Run): Promise<void> {
      const [host] = run.lab.groups.get(labRegistry.group) ?? []
      if (!host || planBuiltNames(run.view(host)).names.length === 0) return
      const output = await tryReadOn(run, host, linksScript(registryFolderOn(run, host)))
      const links = parseLinks(output ?? '')
      linksAtStart.set(run, links)
      publishEarlierNames(run, host, links)
    },
  })

function publishEarlierNames(run: Run, host: string, links: Links): readonly string[] {
  const view = run.view(host)
  const documents = systemsOf(view).flatMap(({ use }) => use.documents ?? [])
  const used = documents.flatMap(({ object }) => imageUsesIn(object)).flatMap(({ image }) => qualifyName(image) ?? [])
  const built = planBuiltNames(view).names.map(({ name }) => name)
  const earlier = listEarlierNames(links, built, used)
  run.facts.set(earlierNamesFact, earlier)
  return earlier
}

/**
 * Runs after the pushes. Contacts no host if the lab has never built an image of the user. With `onlyIfNeeded`, it leaves
 * the names to a later call, unless the manifests are applied with them.
 */
export const nameBuiltImages = ({ onlyIfNeeded }: { readonly onlyIfNeeded?: boolean } = {}): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      if (run.facts.get(builtNamesFact) || (onlyIfNeeded && !appliesOwnNames(run))) return
      const [host] = run.lab.groups.get(labRegistry.group) ?? []
      if (!host || !run.hosts.takesPart(host) || run.options.onlyRoles?.includes(images.name) === false) return
      const loaded = readLoaded(run.stateFolder).images.map(({ name }) => name)
      // Only `up --app` has not read them yet.
      if (!run.facts.get(loadedImagesFact)) run.facts.set(loadedImagesFact, loaded)
      const { names, conflicts } = planBuiltNames(run.view(host))
      for (const conflict of conflicts) run.ending.remind(describeConflict(run, conflict))
      const { current = {} } = await readBuildLog(run.stateFolder)
      if (names.length + Object.keys(current).length > 0)
        await nameBuilds(run, host, withBuilds(run, host, names), [...loaded, ...names.map(({ name }) => name)])
    },
  })

function appliesOwnNames(run: Run): boolean {
  const view = run.view(sharedTarget)
  const app = systemsOf(view).find(({ system }) => system.name === selectedApp(view))
  return app?.use.documents?.some(({ object }) => keepsOwnNames(object)) === true
}

/** Those of the apps that this run builds. */
function withBuilds(run: Run, host: string, names: readonly BuiltName[]): readonly (BuiltName & NamedBuild)[] {
  const view = run.view(host)
  const [built, pushed] = [systemImages(systemsOf(view), platformOf(view), selectedApp(view)), imagesForLab(view)]
  return names.flatMap(one => {
    const image = built.find(({ system, key }) => system === one.app && key === one.key)
    const build = pushed.find(({ name }) => name === image?.context.name)
    return build ? { ...one, build } : []
  })
}

/** The registry drops a name last, because only its tags show which names the nodes may still have. */
async function nameBuilds(
  run: Run,
  host: string,
  wanted: readonly (BuiltName & NamedBuild)[],
  current: readonly string[],
): Promise<void> {
  const play = (name: string, hosts: readonly string[], resourcesOf: (host: string) => readonly AnyResource[]) =>
    playOnHosts(run, name, images.name, hosts, host => resourcesOf(host).map(one => predictIfNew(run, host, one)))
  const folder = registryFolderOn(run, host)
  let before: Links | undefined
  let links: Links = {}
  const onRead = (read: Links) => {
    before ??= read
    links = read
  }
  const known = linksAtStart.get(run)
  if (known && wanted.length > 0 && wanted.every(one => findDigest(known, one))) onRead(known)
  else await play(title, [host], () => [namesInRegistry({ folder, wanted, dropped: [], onRead })])

  const kept = [...current, ...publishEarlierNames(run, host, links)]
  const dropped = listNamed(links).flatMap(({ name }) => (kept.includes(name) ? [] : name))
  if (wanted.length + dropped.length === 0) return
  const knownNodes = wanted.some(({ copiedFor }) => copiedFor.length > 0) ? await listKnownNodes(run) : []
  const namesOn = (node: string) => [
    ...wanted.map(one => ({
      name: one.name,
      digest: findDigest(links, one) ?? 'that of the new build',
      needsCopy: one.copiedFor.some(object => mayRunOn(node, object, knownNodes)),
    })),
    ...dropped.map(name => ({ name, digest: 'none', needsCopy: false })),
  ]
  // A whole `up` has given the nodes their settings by now.
  const isWhole = selectedApp(run.view(host)) === undefined
  const settingsOf = isWhole ? () => [] : await readNodeSettings(run, [...kept, ...dropped])
  const nodes = run.hosts.inGroup('cluster').filter(node => run.hosts.takesPart(node))
  await play('Distribute built images', nodes, node => [...settingsOf(node), builtOnNode(namesOn(node))])

  const allNodes = run.reach().hostsOf('cluster')
  if (!allNodes.every(node => nodes.includes(node))) return
  const { builds } = await readBuildLog(run.stateFolder)
  const since = ({ name, build }: NamedBuild): string | undefined =>
    findDigest(before ?? {}, { name, build })
      ? builds.find(one => one.name === build.name && one.tag === build.tag)?.time
      : new Date().toISOString()
  run.facts.set(
    builtNamesFact,
    wanted.map(one => ({ ...one, since: since(one) })),
  )
  if (dropped.length > 0)
    await play('Remove unused image names', [host], () => [namesInRegistry({ folder, wanted: [], dropped })])
}

/** Each node as the inventory has it, and as the cluster does: labels and taints may have been changed with kubectl. */
async function listKnownNodes(run: Run): Promise<readonly PlannedNode[]> {
  const api = await run.hosts.api(cluster).catch(() => absent)
  const live = api.is === 'present' ? await readNodes(api.state.reader).catch(() => []) : []
  return [...planNodes(run.lab.hosts), ...live]
}

/** True for every node if that is not known: an operator places its own pods, and a label may still be missing. */
export function mayRunOn(node: string, object: AnyObject, nodes: readonly PlannedNode[]): boolean {
  const eligible = podSpecOf(object) ? selectNodes(object, nodes) : []
  return eligible.length === 0 || eligible.some(({ name }) => name === node)
}

/** In a plan, a host that does not exist yet is known to have no images. */
export const predictIfNew = ({ options, hosts }: Run, host: string, resource: AnyResource): AnyResource =>
  options.check && (hosts.found.get(host)?.is ?? 'absent') === 'absent'
    ? { ...resource, probe: onOperator(async () => absent) }
    : resource

function describeConflict({ lab }: Run, { name, app, holder }: NameConflict): string {
  const image = shortenName(name)
  const problem = `If you apply the files of ${app} with kubectl, ${image} is not the image that up has built`
  if (holder === undefined)
    return `${problem}, but the one that you have loaded. To remove that: ${commandFor(lab, 'image', 'remove', image)}`
  return `${problem}, because ${holder} has another image of that name. Rename one of them.`
}
