import { join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { HostFieldsOf, SettingsOf } from '../../engine/inventory/provider-fields.ts'
import { type Found, orphanAdvice, type Provider, type ProviderContext } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { everyHost, formatGiB, type LabLayout, labLayout, sizeToBytes } from '../../engine/state/layout.ts'
import { isOlder, type Polling, toolTooOld } from '../shared/call-tool.ts'
import { createProbePredictor, ImageRecord } from '../shared/image-record.ts'
import { hostKey, loginKey, noHostKey, noLoginKey } from '../shared/keys.ts'
import {
  clockAssertion,
  predictCustomImageProbe,
  predictStockImageProbe,
  preflightChecks,
} from '../shared/preflight.ts'
import { MultipassClient } from './client.ts'
import { multipassInstance, noMultipassInstance, stoppedMultipassInstance } from './instance.ts'
import { findInstance, type Instances, matchesInstanceName, recordedName, recordName } from './instances.ts'
import { multipass } from './tool.ts'

/** Replaced in tests. */
export interface MultipassOptions {
  readonly client?: MultipassClient
  readonly polling?: Polling
}

/** Multipass's default of 5G is too small for a node. */
const defaults = { release: '24.04', disk: '16G' }

/**
 * Multipass instances on this machine: Ubuntu for this machine's architecture, set up by cloud-init with our login key
 * and host key. They survive the run that starts them.
 */
export function multipassProvider(context: ProviderContext, options: MultipassOptions = {}): Provider {
  const { lab, stateFolder, cacheFolder, emit, signal } = context
  const { client = new MultipassClient(signal), polling } = options
  const layout = labLayout(stateFolder)
  const { release = defaults.release, network } = lab.settings as SettingsOf<'multipass'>
  const hosts = lab.hosts.map(({ name, size }) => ({ name, ...(size as HostFieldsOf<'multipass'>) }))
  const names = hosts.map(({ name }) => name)
  const fresh = new Set<string>()
  const diskOf = new Map(hosts.map(({ name, disk }) => [name, disk]))
  const chooseZone = () =>
    client.chooseZone(everyHost(layout, names).flatMap(host => recordedName(layout.host(host)) ?? []))

  return {
    name: 'multipass',
    ...preflightChecks(stateFolder, () => findBlockers(client, lab.name, names, layout)),
    async recover() {
      for (const instance of (await client.list()).keys()) {
        const host = names.find(name => matchesInstanceName(lab.name, name, instance))
        if (host !== undefined) recordName(layout.host(host), instance)
      }
    },
    async unappliedDifferences() {
      const up = commandFor(lab, 'up')
      const candidates = hosts.filter(({ name }) => lab.selected.includes(name))
      return describeSizeDifferences(
        client,
        candidates.flatMap(({ name, memory, cpus, disk = defaults.disk }) => {
          const instance = recordedName(layout.host(name))
          return instance === undefined ? [] : [{ host: name, instance, memory, cpus, disk, up }]
        }),
      )
    },
    async find(also = []): Promise<ReadonlyMap<string, Found>> {
      const all = [...names, ...also]
      // If no instance was ever launched, Multipass is not called.
      const recorded = all.filter(name => recordedName(layout.host(name)) !== undefined)
      const list: Instances = recorded.length === 0 ? new Map() : await client.list().catch((error: Error) => error)
      return new Map(all.map(name => [name, findInstance(name, layout, list, network)]))
    },
    // Undefined: the address depends on the hypervisor, and this machine's firewall may block it.
    operatorAddress: () => undefined,
    create: () => ({
      shared: [loginKey(lab.name, stateFolder)],
      hosts: new Map(
        hosts.map(({ name, memory, cpus, disk = defaults.disk }): [string, AnyResource[]] => {
          const spec = { lab: lab.name, host: name, stateFolder, release, memory, cpus, disk, network }
          const onCreated = () => fresh.add(name)
          const instance = multipassInstance({ ...spec, onCreated, client, chooseZone, emit, signal, polling })
          return [name, [hostKey(name, layout.host(name)), instance]]
        }),
      ),
    }),
    stop: () =>
      new Map(everyHost(layout, names).map(host => [host, [stoppedMultipassInstance({ host, stateFolder, client })]])),
    destroy: () => ({
      hosts: new Map(
        everyHost(layout, names).map((host): [string, AnyResource[]] => [
          host,
          [noMultipassInstance({ host, stateFolder, client }), noHostKey(host, stateFolder)],
        ]),
      ),
      shared: [noLoginKey(lab.name, stateFolder)],
    }),
    ...createProbePredictor({
      record: new ImageRecord(join(cacheFolder, 'multipass', 'releases'), clockAssertion),
      // Images of a release are updated every few weeks, but the probe results stay the same.
      image: host => `${release} ${process.arch} ${diskOf.get(host) ?? defaults.disk}`,
      fresh,
      predict: release === defaults.release ? predictStockImageProbe : predictCustomImageProbe,
    }),
  }
}

/** Finds problems that would keep instances from being created; the most basic one first. Changes nothing. */
export async function findBlockers(
  client: MultipassClient,
  lab: string,
  hosts: readonly string[],
  layout: LabLayout,
): Promise<readonly Failure[]> {
  try {
    const version = await client.version()
    if (isOlder(version, multipass.minimum.version)) return [toolTooOld(multipass, version)]
    const foreign = [...(await client.list()).keys()].filter(name =>
      hosts.some(host => matchesInstanceName(lab, host, name) && recordedName(layout.host(host)) !== name),
    )
    return foreign.length > 0 ? [nameConflict(lab, foreign)] : []
  } catch (error) {
    if (error instanceof AndamioError) return [error.failure]
    throw error
  }
}

const nameConflict = (lab: string, names: readonly string[]): Failure => ({
  code: 'lab-name-taken',
  message: `Multipass has instances of a lab ${lab} already, which were not made from this state folder`,
  place: `multipass list: ${names.join(', ')}`,
  cause: 'they belong to another user or another XDG_STATE_HOME, or that folder is lost',
  next: `Give this lab another name in its inventory, or use the user and state folder of the other lab. ${orphanAdvice}`,
})

export interface SizeSpec {
  readonly host: string
  readonly instance: string
  readonly memory: string
  readonly cpus: number
  readonly disk: string
  /** Command that starts the host again. */
  readonly up: string
}

/** An instance sees less than configured: its kernel and its file system use some of it. */
const tolerance = { least: 0.8, most: 1.02 }

/** Describes how an instance's size differs from the inventory, and how to change it: one sentence each. */
export async function describeSizeDifferences(
  client: MultipassClient,
  specs: readonly SizeSpec[],
): Promise<readonly string[]> {
  const listed = specs.length === 0 ? new Map() : await client.list()
  const candidates = specs.filter(({ instance }) => listed.get(instance)?.state === 'running')
  const sizes = await client.sizes(candidates.map(({ instance }) => instance))
  return candidates.flatMap(({ host, instance, memory, cpus, disk, up }) => {
    const size = sizes.get(instance)
    const differs = [
      ...(size?.cpus !== undefined && size.cpus !== cpus ? [`cpus: ${size.cpus}, not ${cpus}`] : []),
      ...describeSizeDrift('memory', size?.memory, memory),
      ...describeSizeDrift('disk', size?.disk, disk),
    ]
    if (differs.length === 0) return []
    return [
      `${host} keeps its size (${differs.join('; ')}). To change it: multipass stop ${instance}, ` +
        `multipass set local.${instance}.memory=${memory} (likewise cpus, and a larger disk), then ${up}`,
    ]
  })
}

function describeSizeDrift(what: string, actual: number | undefined, configured: string): string[] {
  if (actual === undefined) return []
  const share = actual / sizeToBytes(configured)
  return share >= tolerance.least && share <= tolerance.most ? [] : [`${what}: ${formatGiB(actual)}, not ${configured}`]
}
