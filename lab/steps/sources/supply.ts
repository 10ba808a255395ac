import { join } from 'node:path'
import { loadExistingCa, openCa } from '../../../engine/pki/authority.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { formatNameRanges } from '../../../engine/report/text.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../../engine/resource/resource.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { etcdGroup } from '../../../kube/control-plane/etcd.ts'
import { loadedImagesFact, readLoaded } from '../../../kube/images/loaded.ts'
import { cachedRegistriesFact, readCachedRegistries } from '../../../kube/images/public-in-registry.ts'
import { softwareOf } from '../../../kube/lab-versions.ts'
import { upstreamVersion } from '../../../kube/package-lists.ts'
import {
  existingRegistryIdentity,
  labRegistry,
  openRegistryIdentity,
  registryFact,
} from '../../../kube/registry/identity.ts'
import { desiredVersion, packagesFact, pinnedVersion, type Source, sourceFact } from '../../../kube/source.ts'
import { findInstalledSource, type Installed, readInstalled } from '../../../kube/source-installed.ts'
import {
  choosePackageVersions,
  fetchPackageLists,
  originsFrom,
  type PackageLists,
  type Platform,
  packageListsFact,
} from '../../../kube/upstream.ts'
import { hasAppArmorFault, minorOf, versions } from '../../../kube/versions.ts'
import { crictlProgram } from '../../../mirror/go-modules.ts'
import { listHaproxyPackages } from '../../../mirror/haproxy.ts'
import { partFolder } from '../../../mirror/lab-parts.ts'
import {
  mirrorSource,
  mirrorState,
  readServerStates,
  type ServeOptions,
  startMirror,
  stopMirror,
} from '../../../mirror/serve.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { keepUnloggedImages } from '../../migrations/03-image-tags.ts'
import { takesContainerdRelease, warnOfReleases, withReleases } from './expired-key.ts'
import { warnOfBrokenProxies } from './host-proxy.ts'
import { recordParts, replaceLostImages } from './parts.ts'
import { isOfflineDryRun, readUpstream, renewKeys } from './upstream.ts'
import { describeUnreadableLists } from './upstream-checks.ts'

const title = 'Supply packages and images'

/** Serves the mirror to the lab if it is the source, and tells roles where to install from. */
export function supply(): Step {
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      // In check mode, the hosts may not have their new settings yet.
      if (!run.options.check) await warnOfBrokenProxies(run)
      if (run.lab.source === 'upstream') {
        // `doctor` goes on after a failure here: roles must then see unknown versions, not an undeclared fact.
        for (const { name } of run.lab.hosts) run.facts.set(packagesFact(name), undefined)
        run.facts.set(packageListsFact, undefined)
        await provideUpstream(run)
        // The architecture of a virtual machine is only certain once it runs.
        await findPlatform(run)
      } else await serve(run)
      await replaceLostImages(run)
      await keepUnloggedImages(run)
      await recordParts(run, { hasBooted: true })
      await provideRegistry(run)
      run.facts.set(cachedRegistriesFact, readCachedRegistries(run.stateFolder))
      run.facts.set(
        loadedImagesFact,
        readLoaded(run.stateFolder).images.map(({ name }) => name),
      )
    },
  })
}

/** Provides the source, and the versions that hosts without packages will get: `packages of HOST`. */
async function provideUpstream(run: Run): Promise<void> {
  const { check, traits } = run.options
  const view = run.view(sharedTarget)
  const origins = originsFrom(run.lab.vars.upstream)
  const { kubernetes } = softwareOf(view).versions
  const controlPlanes = view.lab.hostsOf(controlPlaneGroup)
  const others = ['cluster', etcdGroup].flatMap(view.lab.hostsOf).filter(host => run.hosts.takesPart(host))
  const nodeNames = [...new Set([...controlPlanes, ...others])]
  const [platforms, nodes] = await Promise.all([
    Promise.all(run.lab.hosts.map(async ({ name }) => [name, await platformOf(run, name)] as const)),
    Promise.all(nodeNames.map(host => readInstalled(run.reach(), host))),
  ])
  // A plan says nothing about a host that is stopped or does not answer.
  const considered = nodes.filter(({ is }) => !check || is !== 'unknown')
  const installed = findInstalledSource(considered, origins, pinnedVersion(view), kubernetes)
  const needsNothing = installed !== undefined || (nodes.length > 0 && considered.length === 0)
  let packageLists: PackageLists = { kubernetes: undefined, docker: () => undefined, unread: [] }
  if (needsNothing && !traits?.checksAll)
    run.facts.set(sourceFact, installed && withReleases(run, await renewKeys(run, installed)))
  else if (!(await isOfflineDryRun(run))) {
    const source = await readUpstream(run)
    warnOfReleases(run, source)
    run.facts.set(sourceFact, withReleases(run, source))
    const known = platforms.flatMap(([, platform]) => platform ?? [])
    packageLists = await fetchPackageLists(origins, known, run.signal, desiredVersion(view))
  }
  run.facts.set(packageListsFact, packageLists)
  const controlPlane = controlPlaneVersion(nodes.slice(0, controlPlanes.length), kubernetes, check)
  const faulty: string[] = []
  for (const [host, platform] of platforms) {
    const chosen = choosePackageVersions(packageLists, { platform, controlPlane, kubernetes })
    run.facts.set(packagesFact(host), chosen)
    const node = nodes[nodeNames.indexOf(host)]
    const containerd =
      node && (findKeptContainerd(node) ?? (takesContainerdRelease(run) ? undefined : chosen.containerd))
    if (platform && typeof containerd === 'string' && hasAppArmorFault(platform.os.codename, containerd))
      faulty.push(host)
  }
  if (faulty.length > 0) run.ending.warn(describeAppArmorFault(faulty, takesContainerdRelease(run)))
  if (packageLists.unread.length > 0)
    run.emit({ type: 'notice', level: 'warning', text: `${describeUnreadableLists(packageLists)}.` })
}

/** A node keeps any patch of the tested minor. */
function findKeptContainerd(node: Answer<Installed>): string | undefined {
  const found = node.is === 'present' ? node.state.packages['containerd.io'] : undefined
  const version = found?.status === 'installed' ? upstreamVersion(found.version) : undefined
  return version && minorOf(version) === minorOf(versions.containerd.version) ? version : undefined
}

function describeAppArmorFault(hosts: readonly string[], takesRelease: boolean): string {
  const next = takesRelease
    ? `To get ${versions.containerd.version}, run \`sudo apt-get remove containerd.io\` on these hosts, then up, and reboot them.`
    : 'Use Ubuntu 24.04, or install containerd.io 2.3.8 or a later 2.3 on these hosts, and reboot them.'
  return (
    `Ubuntu 26.04 with containerd 2.3.7 or earlier (${formatNameRanges(hosts)}): AppArmor may deny signals inside ` +
    `containers, which hangs programs such as PostgreSQL. ${next}`
  )
}

/** Undefined if the host does not run or refuses the login: its own plays report that. */
async function platformOf(run: Run, host: string): Promise<Platform | undefined> {
  if (run.hosts.found.get(host)?.is !== 'running' || run.results.failures.has(host) || !run.hosts.takesPart(host))
    return undefined
  const session = await run.hosts.session(host).catch(() => undefined)
  return session?.facts.catch(() => undefined)
}

/** Kubernetes patch version of the control plane, if it is of the same minor as the lab's. */
function controlPlaneVersion(nodes: readonly Answer<Installed>[], recorded: string, isCheck: boolean): Answer<string> {
  const version = nodes
    .flatMap(node => (node.is === 'present' ? (node.state.packages.kubeadm ?? node.state.packages.kubelet ?? []) : []))
    .map(found => upstreamVersion(found.version))
    .find(found => minorOf(found) === minorOf(recorded))
  if (version !== undefined) return present(version)
  // A run that changes hosts continues without the version: no node joins then, and any patch release may join later.
  return (isCheck && nodes.find(node => node.is === 'unknown')) || absent
}

/** Stops serving the mirror, even if the inventory or `--source` now names another source. The built files are kept. */
export function noSupply(): Step {
  const title = 'Stop supplying packages and images'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (run.hosts.isPartial) return
      await playServer(run, mirrorServerAbsent(run), title)
    },
  })
}

async function serve(run: Run): Promise<void> {
  await playServer(run, server(run))
  const options = await serveOptions(run)
  const source = options && (await mirrorSource(options).catch(ignoreInCheckMode(run)))
  if (!source) return
  run.facts.set(sourceFact, {
    ...source,
    listHaproxyPackages: listHaproxyPackages.bind(null, cacheFolder(), run.stateFolder),
    ...(run.lab.manualCluster && {
      crictlPath: join(await partFolder(cacheFolder(), run.stateFolder, crictlProgram), 'crictl'),
    }),
  })
}

/** The registries that the mirror stands in for. Starts nothing. */
export async function findRegistryMirrors(run: Run): Promise<Source['mirrors']> {
  const options = await serveOptions(run)
  return options ? (await mirrorSource(options)).mirrors : {}
}

/** The mirror's keys are unknown until it is built: check mode shows dependent values as "known after create". */
const ignoreInCheckMode =
  (run: Run) =>
  (error: Error): undefined => {
    if (!run.options.check) throw error
    return undefined
  }

const playServer = (run: Run, resource: Resource<ServerState, undefined>, play = title): Promise<void> =>
  playResources(run, play, sharedTarget, [{ resource, role: 'mirror' }])

type ServerState = { readonly [server: string]: string }
const identity = { kind: 'mirror-server', id: 'packages and images' } as const

function server(run: Run): Resource<ServerState, undefined> {
  return {
    ...identity,
    probe: onOperator(() => stateOf(run)),
    diff: current =>
      ['apt', 'registry'].flatMap(name => {
        const before = current.is === 'present' ? (current.state[name] ?? null) : null
        return before === 'running' ? [] : [{ attribute: name, before, after: 'running' }]
      }),
    async apply() {
      const address = run.provider.operatorAddress()
      if (address === undefined) throw new Error('the lab has no network for the mirror to listen on')
      const authority = await openCa(run.stateFolder, run.lab.name)
      await startMirror({ address, authority, ...(await contentOf(run)) }, run.signal)
    },
  }
}

function mirrorServerAbsent(run: Run): Resource<ServerState, undefined> {
  return {
    ...identity,
    probe: onOperator(async () => present<ServerState>(await readServerStates(run.stateFolder))),
    diff: current =>
      Object.entries(current.is === 'present' ? current.state : {})
        .filter(([, state]) => state !== 'stopped')
        .map(([attribute, before]) => ({ attribute, before, after: 'stopped' })),
    apply: () => stopMirror(run.stateFolder),
  }
}

async function stateOf(run: Run) {
  const options = await serveOptions(run)
  return options ? present<ServerState>(await mirrorState(options)) : absent
}

/** Undefined if the lab has no network or CA yet: then nothing can have been served. */
async function serveOptions(run: Run): Promise<ServeOptions | undefined> {
  const address = run.provider.operatorAddress()
  const authority = await loadExistingCa(run.stateFolder)
  if (address === undefined || authority === undefined) return undefined
  return { address, authority, ...(await contentOf(run)) }
}

const contentOf = async (run: Run): Promise<Omit<ServeOptions, 'address' | 'authority'>> => ({
  namespace: await run.provider.findOperatorNamespace?.(),
  stateFolder: run.stateFolder,
  cacheFolder: cacheFolder(),
})

/** Certificate and password of the lab's registry: created on the first run, only read in check mode. */
async function provideRegistry(run: Run): Promise<void> {
  const [host] = run.lab.groups.get(labRegistry.group) ?? []
  const address = host && run.view(host).lab.addressOf(host).value
  if (address === undefined) return
  run.facts.set(
    registryFact,
    run.options.check
      ? await existingRegistryIdentity(run.stateFolder, address)
      : await openRegistryIdentity(run.stateFolder, run.lab.name, address),
  )
}
