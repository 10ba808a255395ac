import { sudoAdvice } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { SettingsOf, SizeOf } from '../../engine/inventory/provider-fields.ts'
import { isRoot } from '../../engine/process/identity.ts'
import { releaseOf } from '../../engine/provider/apt-sources.ts'
import type { Found, Provider, ProviderContext, Setup } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { Eventual } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { everyHost, labLayout } from '../../engine/state/layout.ts'
import { addressIn, operatorNumber, readRecord } from '../../engine/state/subnet.ts'
import { once } from '../shared/call-tool.ts'
import { hostKey, loginKey, noHostKey, noLoginKey } from '../shared/keys.ts'
import { hostDisk, noHostDisk } from './disk.ts'
import { findHost, type HostSpec, localHost, noLocalHost, stoppedLocalHost } from './host.ts'
import { findNameConflict, isOrphaned, recoverRecords } from './lab-of-another.ts'
import {
  findSettingBlocker,
  forwarding,
  machineSetting,
  mappings,
  mappingsFor,
  noMachineSetting,
} from './machine-setting.ts'
import { findNamespace, isRootless } from './namespaces.ts'
import { findNetworkBlocker, labNetwork, machineWiring, noLabNetwork } from './network.ts'
import { lackOfRoom, missingPackages, preflight, sizeDiffers, unsupportedMachine, whyUnsupported } from './preflight.ts'
import { pristineAnswer, type RecordedImage } from './pristine.ts'
import { readUserData } from './seed.ts'
import { describeSetup, findSetup } from './setup.ts'
import { userWiring } from './user-network.ts'

/** Files that hosts boot from. The mirror makes them, so they may not be known yet. */
export interface Boots {
  /** Path of the kernel program. `modules/<release>` beside it becomes the hosts' /lib/modules. */
  readonly kernel: HostSpec['kernel']
  /** First disk of each host. */
  readonly images: ReadonlyMap<string, HostImage>
}

export interface HostImage {
  /** Path of an ext4 file system. */
  readonly path: Eventual<string>
  /** `cloud` has cloud-init. For the others, pristine.ts has the probe results of the first boot. */
  readonly flavour: RecordedImage | 'cloud'
}

interface Needs {
  /** Groups whose hosts get a larger CPU share on a busy machine. */
  readonly urgent?: readonly string[]
  /** For each group, the ports beside SSH that a lab without root publishes on loopback. */
  readonly ports?: Readonly<Record<string, readonly number[]>>
  /** Debian packages that this machine lacks for building the mirror. */
  readonly listBuildPackages?: () => Promise<readonly string[]>
}

/**
 * Hosts on this machine. Each is a Linux kernel that runs as an ordinary process (User Mode Linux), with its own disk,
 * in the lab's own network. They survive the run that starts them. Needs Linux on x86-64. Root's lab has
 * addresses on this machine; another user's lives in namespaces, and is reached through ports on loopback.
 */
export function localProvider(context: ProviderContext, boots: Boots, needs: Needs = {}): Provider {
  const { urgent = [], ports = {} } = needs
  const { lab, stateFolder, emit, signal } = context
  const layout = labLayout(stateFolder)
  const { subnet, clients = [] } = lab.settings as SettingsOf<'local'>
  const hosts = lab.hosts.map(host => ({
    ...(host.size as SizeOf<'local'>),
    name: host.name,
    release: releaseOf(lab, host),
    urgent: urgent.some(group => host.groups.includes(group)),
  }))
  const names = hosts.map(({ name }) => name)
  const imageOf = (host: string): HostImage => {
    const image = boots.images.get(host)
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
  const wiring = rootless ? userWiring(network, layout, portsOf) : machineWiring(network)

  const reconnect = once(async () => {
    const record = readRecord(layout.network)
    if (record && rootless) await wiring.make(record)
  })

  async function findOwnSetup(): Promise<Setup | undefined> {
    if (isRoot() || whyUnsupported()) return undefined
    const packages = new Set([...(await missingPackages()), ...((await needs.listBuildPackages?.()) ?? [])])
    return findSetup({ packages: [...packages].sort(), mappings: mappingsFor(hosts) })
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
    findSetup: findOwnSetup,
    async findBlockers() {
      const why = whyUnsupported()
      const setup = await findOwnSetup()
      const found = await find()
      await Promise.all(hosts.map(({ name, userData }) => readUserData(name, userData, lab.file)))
      // Running hosts have their memory already, and unselected ones are not started.
      const needsStart = (name: string) => ['absent', 'stopped'].includes(found.get(name)?.is ?? 'absent')
      const starting = hosts.filter(({ name }) => lab.selected.includes(name) && needsStart(name))
      const blockers = [
        await findSettingBlocker(1, forwarding),
        await findSettingBlocker(mappingsFor(hosts), mappings),
        await findNetworkBlocker(network),
        rootless ? findRootlessBlocker(clients) : undefined,
        setup && describeSetup(setup),
        await lackOfRoom(
          starting.map(({ name, memory }) => ({ memory, hasDisk: found.get(name)?.is === 'stopped' })),
          stateFolder,
        ),
      ]
      return [...(why ? [unsupportedMachine(why)] : []), ...blockers.filter(blocker => blocker !== undefined)]
    },
    async unappliedDifferences() {
      const selected = hosts.filter(({ name }) => lab.selected.includes(name))
      const differs = selected.map(host =>
        sizeDiffers({ ...host, ...commands(lab, host.name) }, layout.host(host.name)),
      )
      return (await Promise.all(differs)).flat()
    },
    findNameConflict: () => findNameConflict(network),
    isOrphaned: () => isOrphaned(lab.name),
    recover: () => recoverRecords(lab.name, layout),
    find,
    operatorAddress() {
      const known = readRecord(layout.network)
      return known && addressIn(known.subnet, operatorNumber)
    },
    findOperatorNamespace: () => findNamespace(layout),
    create: () => ({
      shared: [
        loginKey(lab.name, stateFolder),
        ...(rootless ? [] : [machineSetting(network, mappingsFor(hosts), mappings)]),
        labNetwork(network, wiring),
      ],
      hosts: new Map(
        hosts.map(({ name, memory, cpus, disk, release, userData, urgent }): [string, AnyResource[]] => [
          name,
          [
            hostKey(name, layout.host(name)),
            hostDisk({
              host: name,
              layout: layout.host(name),
              image: imageOf(name).path,
              ...(disk ? { size: disk } : {}),
            }),
            localHost({
              lab: lab.name,
              host: name,
              memory,
              cpus,
              urgent,
              mayGrow: disk !== undefined,
              release,
              stateFolder,
              emit,
              signal,
              kernel: boots.kernel,
              recreate: commands(lab, name).recreate,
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
          [stoppedLocalHost({ lab: lab.name, host, stateFolder, emit, signal, reconnect })],
        ]),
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
        noLabNetwork(network, wiring),
        ...(rootless ? [] : [noMachineSetting(network, mappings)]),
        noLoginKey(lab.name, stateFolder),
      ],
    }),
    pristine(host, kind, id) {
      const { flavour } = imageOf(host)
      return flavour === 'cloud' ? undefined : pristineAnswer(host, kind, id, flavour)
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
  const up = commandFor(lab, 'up')
  return {
    restart: `${commandFor(lab, 'stop', '--limit', host)} && ${up}`,
    recreate: `${commandFor(lab, 'down', '--limit', host)} && ${up}`,
  }
}

const withAddress = ({ name, address }: { name: string; address?: string | undefined }) => ({
  name,
  ...(address ? { address } : {}),
})
