import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { SettingsOf, SizeOf } from '../../engine/inventory/provider-fields.ts'
import { releaseOf } from '../../engine/provider/apt-sources.ts'
import type { Found, Provider, ProviderContext } from '../../engine/provider/provider.ts'
import type { Eventual } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { everyHost, labLayout } from '../../engine/state/layout.ts'
import { addressIn, operatorNumber, readRecord } from '../../engine/state/subnet.ts'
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
import { findNetworkBlocker, labNetwork, noLabNetwork } from './network.ts'
import { cannotBe, lackOfRoom, notHere, preflight, sizeDiffers } from './preflight.ts'
import { pristineAnswer, type RecordedImage } from './pristine.ts'
import { readUserData } from './seed.ts'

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
  /** `cloud` has cloud-init; the answers of the others on their first boot are recorded in pristine.ts. */
  readonly flavour: RecordedImage | 'cloud'
}

interface Weights {
  /** Groups whose hosts get a larger share of the processors on a busy machine. */
  readonly urgent?: readonly string[]
}

/**
 * Hosts on this machine. Each is a Linux kernel that runs as an ordinary process (User Mode Linux), with its own disk,
 * in the lab's own network. They survive the run that starts them. Needs root on Linux x86-64.
 */
export function localProvider(context: ProviderContext, boots: Boots, { urgent = [] }: Weights = {}): Provider {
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

  async function find(also: readonly string[] = []): Promise<Map<string, Found>> {
    const found = [...names, ...also].map(
      async (name): Promise<[string, Found]> => [name, await findHost(name, layout)],
    )
    return new Map(await Promise.all(found))
  }

  return {
    name: 'local',
    preflight: () => preflight({ stateFolder, emit }),
    async findBlockers() {
      const why = cannotBe()
      const found = await find()
      await Promise.all(hosts.map(({ name, userData }) => readUserData(name, userData, lab.file)))
      // Running hosts have their memory already, and unselected ones are not started.
      const coming = hosts.filter(({ name }) => lab.selected.includes(name) && found.get(name)?.is !== 'running')
      const lacks = [
        await findSettingBlocker(1, forwarding),
        await findSettingBlocker(mappingsFor(hosts), mappings),
        await findNetworkBlocker(network),
        await lackOfRoom(
          coming.map(({ name, memory }) => ({ memory, hasDisk: found.get(name)?.is === 'stopped' })),
          stateFolder,
        ),
      ]
      return [...(why ? [notHere(why)] : []), ...lacks.filter(lack => lack !== undefined)]
    },
    async unappliedDifferences() {
      const there = hosts.filter(({ name }) => lab.selected.includes(name))
      const differs = there.map(host => sizeDiffers({ ...host, ...commands(lab, host.name) }, layout.host(host.name)))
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
    create: () => ({
      shared: [
        loginKey(lab.name, stateFolder),
        machineSetting(network, mappingsFor(hosts), mappings),
        labNetwork(network),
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
          [stoppedLocalHost({ lab: lab.name, host, stateFolder, emit, signal })],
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
      shared: [noLabNetwork(network), noMachineSetting(network, mappings), noLoginKey(lab.name, stateFolder)],
    }),
    pristine(host, kind, id) {
      const { flavour } = imageOf(host)
      return flavour === 'cloud' ? undefined : pristineAnswer(host, kind, id, flavour)
    },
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
