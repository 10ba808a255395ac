import { sudoAdvice } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { HostFieldsOf, SettingsOf } from '../../engine/inventory/provider-fields.ts'
import { isRoot } from '../../engine/process/identity.ts'
import { releaseOf } from '../../engine/provider/apt-sources.ts'
import type { Found, Provider, ProviderContext, Setup } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { everyHost, labLayout } from '../../engine/state/layout.ts'
import { addressIn, operatorAddressIndex, readRecord } from '../../engine/state/subnet.ts'
import { once } from '../shared/call-tool.ts'
import { hostKey, loginKey, noHostKey, noLoginKey } from '../shared/keys.ts'
import { recreateCommand } from '../shared/recreate.ts'
import { findNameConflict, isOrphaned, recoverRecords } from './discovery.ts'
import { type DiskSpec, hostDisk, noHostDisk } from './disk.ts'
import { type BeforeShutdown, findHost, localHost, noLocalHost, poweredOffLocalHost, stoppedLocalHost } from './host.ts'
import type { Hypervisor } from './host-process.ts'
import { findChoice, findHypervisorBlocker } from './hypervisor.ts'
import { findNamespace, isRootless } from './namespaces.ts'
import { findNetworkBlocker, labNetwork, noLabNetwork, rootNetworkDriver } from './network.ts'
import {
  describeSizeDifferences,
  findCapacityBlocker,
  missingPackages,
  optionalPrograms,
  preflight,
  unsupportedMachine,
  whyUnsupported,
} from './preflight.ts'
import { predictFirstBootProbe, type RecordedImage } from './pristine.ts'
import { listQemuPackages, loadQemu } from './qemu.ts'
import { readUserData } from './seed.ts'
import { describeSetup, findSetup } from './setup.ts'
import {
  findSysctlBlocker,
  ipForward,
  maxMapCount,
  noSharedSysctl,
  requiredMapCount,
  sharedSysctl,
} from './shared-sysctl.ts'
import { userModeLinux } from './uml.ts'
import { rootlessNetworkDriver } from './user-network.ts'

/** Files that hosts boot from. The mirror makes them, so they may not be known yet. */
export interface BootFiles {
  /** Path of User Mode Linux. `modules/<release>` beside it becomes the hosts' /lib/modules. */
  readonly kernel: string | (() => Promise<string>)
  /** Folder of Debian's kernel. */
  readonly qemuKernel?: () => Promise<string>
  /** First disk of each host. */
  readonly images: ReadonlyMap<string, HostImage>
}

export interface HostImage {
  /** Path of an ext4 file system. */
  readonly path: DiskSpec['image']
  readonly findAdditions?: DiskSpec['findAdditions']
  /** `cloud` has cloud-init. For the others, pristine.ts has the probe results of the first boot. */
  readonly flavour: RecordedImage | 'cloud'
  /** Whether the image makes the journal persistent by itself. If not, kernel arguments do so at the first boot. */
  readonly setsUpJournal?: () => Promise<boolean>
}

interface LocalOptions {
  /** Groups whose hosts get a larger CPU share on a busy machine. */
  readonly highPriorityGroups?: readonly string[]
  /** For each group, the ports other than SSH that a rootless lab publishes on loopback. */
  readonly ports?: Readonly<Record<string, readonly number[]>>
  /** Debian packages that this machine lacks for building the mirror. */
  readonly listBuildPackages?: () => Promise<readonly string[]>
  /** Stops what systemd would stop too slowly, or too late. */
  readonly beforeShutdown?: BeforeShutdown
}

/**
 * Hosts on this machine. Each is a process, of QEMU or of User Mode Linux, with its own kernel and disk,
 * in the lab's own network. They survive the run that starts them. Needs Linux on x86-64. Root's lab has
 * addresses on this machine; another user's lives in namespaces, and is reached through ports on loopback.
 */
export function localProvider(context: ProviderContext, bootFiles: BootFiles, options: LocalOptions = {}): Provider {
  const { highPriorityGroups = [], ports = {}, beforeShutdown } = options
  const { lab, stateFolder, emit, signal } = context
  const layout = labLayout(stateFolder)
  const { subnet, clients = [], hypervisor } = lab.settings as SettingsOf<'local'>
  const hosts = lab.hosts.map(host => ({
    ...(host.size as HostFieldsOf<'local'>),
    name: host.name,
    release: releaseOf(lab, host),
    isHighPriority: highPriorityGroups.some(group => host.groups.includes(group)),
  }))
  const names = hosts.map(({ name }) => name)
  const imageOf = (host: string): HostImage => {
    const image = bootFiles.images.get(host)
    if (image === undefined) throw new Error(`there is no image for ${host}`)
    return image
  }
  const network = {
    lab: lab.name,
    record: layout.network,
    hosts: hosts.map(withAddress),
    clients,
    signal,
    waiting: (what: string, limitSeconds: number) =>
      emit({ type: 'wait', host: 'lab', what, limitSeconds, seconds: 0 }),
    ...(subnet ? { subnet } : {}),
  }

  const rootless = isRootless(layout)
  const portsOf = (host: string) =>
    lab.hosts.find(({ name }) => name === host)?.groups.flatMap(group => ports[group] ?? []) ?? []
  const driver = rootless ? rootlessNetworkDriver(network, layout, portsOf) : rootNetworkDriver(network)

  const reconnect = once(async () => {
    const record = readRecord(layout.network)
    if (record && rootless) await driver.make(record)
  })

  const findHypervisor = once(async (): Promise<Hypervisor> => {
    const { kernel, qemuKernel } = bootFiles
    const { name, by, needsTrial } = findChoice(context)
    // A playbook without mirror() makes no trial boot.
    const isUntried = by === 'machine' && needsTrial
    if (name === 'qemu' && qemuKernel && !isUntried) return loadQemu(await qemuKernel())
    return userModeLinux(typeof kernel === 'string' ? kernel : await kernel())
  })

  async function findRequiredSetup(): Promise<Setup | undefined> {
    if (isRoot() || whyUnsupported()) return undefined
    const packages = new Set([...(await missingPackages()), ...((await options.listBuildPackages?.()) ?? [])])
    const optionalPackages = [
      ...(await missingPackages(optionalPrograms)),
      ...(hypervisor === 'uml' ? [] : listQemuPackages()),
    ]
    return findSetup({ packages: [...packages].sort(), optionalPackages, mappings: requiredMapCount(hosts) })
  }

  async function find(also: readonly string[] = []): Promise<Map<string, Found>> {
    const found = [...names, ...also].map(
      async (name): Promise<[string, Found]> => [name, await findHost(name, layout)],
    )
    return new Map(await Promise.all(found))
  }

  return {
    name: 'local',
    preflight: () => preflight({ stateFolder, emit }),
    findSetup: findRequiredSetup,
    async findBlockers() {
      const why = whyUnsupported()
      const setup = await findRequiredSetup()
      const found = await find()
      await Promise.all(hosts.map(({ name, userData }) => readUserData(name, userData, lab.file)))
      // Running hosts have their memory already, and unselected ones are not started.
      const needsStart = (name: string) => ['absent', 'stopped'].includes(found.get(name)?.is ?? 'absent')
      const starting = hosts.filter(({ name }) => lab.selected.includes(name) && needsStart(name))
      const blockers = [
        await findSysctlBlocker(1, ipForward),
        await findSysctlBlocker(requiredMapCount(hosts), maxMapCount),
        await findNetworkBlocker(network),
        rootless ? findRootlessBlocker(clients) : undefined,
        setup && describeSetup(setup),
        starting.length > 0 ? findHypervisorBlocker(findChoice(context)) : undefined,
        await findCapacityBlocker(
          starting.map(({ name, memory }) => ({ memory, hasDisk: found.get(name)?.is === 'stopped' })),
          stateFolder,
        ),
      ]
      return [...(why ? [unsupportedMachine(why)] : []), ...blockers.filter(blocker => blocker !== undefined)]
    },
    async unappliedDifferences() {
      const selected = hosts.filter(({ name }) => lab.selected.includes(name))
      const differs = selected.map(host =>
        describeSizeDifferences(
          { ...host, hypervisor: findChoice(context).name, ...commands(lab, host.name) },
          layout.host(host.name),
        ),
      )
      return (await Promise.all(differs)).flat()
    },
    findNameConflict: () => findNameConflict(network),
    isOrphaned: () => isOrphaned(lab.name),
    recover: () => recoverRecords(lab.name, layout),
    find,
    operatorAddress() {
      const known = readRecord(layout.network)
      return known && addressIn(known.subnet, operatorAddressIndex)
    },
    findOperatorNamespace: () => findNamespace(layout),
    create: () => ({
      shared: [
        loginKey(lab.name, stateFolder),
        ...(rootless ? [] : [sharedSysctl(network, requiredMapCount(hosts), maxMapCount)]),
        labNetwork(network, driver),
      ],
      hosts: new Map(
        hosts.map(({ name, memory, cpus, disk, release, userData, isHighPriority }): [string, AnyResource[]] => [
          name,
          [
            hostKey(name, layout.host(name)),
            hostDisk({
              host: name,
              layout: layout.host(name),
              image: imageOf(name).path,
              findAdditions: imageOf(name).findAdditions,
              ...(disk ? { size: disk } : {}),
            }),
            localHost({
              lab: lab.name,
              host: name,
              memory,
              cpus,
              isHighPriority,
              stopsLast: lab.groups.get('storage')?.includes(name) === true,
              release,
              stateFolder,
              emit,
              signal,
              findHypervisor,
              setsUpJournal: imageOf(name).setsUpJournal,
              ...commands(lab, name),
              ...(imageOf(name).flavour === 'cloud' ? { userData: () => readUserData(name, userData, lab.file) } : {}),
            }),
          ],
        ]),
      ),
    }),
    stop: () =>
      new Map(
        everyHost(layout, names).map(host => [
          host,
          [stoppedLocalHost({ lab: lab.name, host, stateFolder, emit, signal, reconnect, beforeShutdown })],
        ]),
      ),
    cutPower: () =>
      new Map(
        everyHost(layout, names).map(host => [host, [poweredOffLocalHost({ lab: lab.name, host, stateFolder })]]),
      ),
    destroy: () => ({
      hosts: new Map(
        everyHost(layout, names).map((name): [string, AnyResource[]] => [
          name,
          [
            noLocalHost({ lab: lab.name, host: name, stateFolder }),
            noHostDisk(name, layout.host(name)),
            noHostKey(name, stateFolder),
          ],
        ]),
      ),
      shared: [
        noLabNetwork(network, driver),
        ...(rootless ? [] : [noSharedSysctl(network, maxMapCount)]),
        noLoginKey(lab.name, stateFolder),
      ],
    }),
    pristine(host, kind, id) {
      const { flavour } = imageOf(host)
      return flavour === 'cloud' ? undefined : predictFirstBootProbe(host, kind, id, flavour)
    },
  }
}

function findRootlessBlocker(clients: readonly string[]): Failure | undefined {
  if (clients.length === 0) return undefined
  return {
    ...unsupportedMachine(
      'local.clients admits other machines, and a lab without root has no address that they could reach',
    ),
    next: `Remove local.clients, or run ${sudoAdvice}`,
  }
}

/** Commands for the user to restart or recreate a host. */
function commands(lab: LabHosts, host: string): { readonly restart: string; readonly recreate: string } {
  return {
    // The whole lab, because other hosts may differ too, and a running cluster would evict this host's pods.
    restart: `${commandFor(lab, 'stop')} && ${commandFor(lab, 'up')}`,
    recreate: recreateCommand(lab, host),
  }
}

const withAddress = ({ name, address }: { name: string; address?: string | undefined }) => ({
  name,
  ...(address ? { address } : {}),
})
