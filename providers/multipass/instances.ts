import { randomBytes } from 'node:crypto'
import { isIPv4 } from 'node:net'
import { join } from 'node:path'
import * as z from 'zod'
import type { Found } from '../../engine/provider/provider.ts'
import { readJson, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { HostLayout, LabLayout } from '../../engine/state/layout.ts'
import { overlaps } from '../../engine/state/subnet.ts'
import { parseToolOutput } from '../shared/call-tool.ts'
import { labEndpoint } from '../shared/keys.ts'
import { multipass } from './tool.ts'

/** An instance in Multipass's list. */
export interface Instance {
  readonly name: string
  /** In lower case, because Multipass's tables and JSON differ in that: `running`, `delayed shutdown`. */
  readonly state: string
  /** The instance's own address first, then those of networks inside it, such as pod bridges. */
  readonly addresses: readonly string[]
  /** Since Multipass 1.17, with a driver that has zones. */
  readonly zone?: string
}

const listSchema = z.object({
  list: z.array(
    z.object({
      name: z.string(),
      state: z.string(),
      ipv4: z.array(z.string()).default([]),
      zone: z.object({ name: z.string() }).nullish(),
    }),
  ),
})

/** Parses `multipass list --format json`, by name. Throws `tool-answer-odd`. */
export function readInstances(text: string): ReadonlyMap<string, Instance> {
  const { list } = parseToolOutput(multipass, ['list'], text, listSchema)
  return new Map(
    list.map(({ name, state, ipv4, zone }) => [
      name,
      // Some versions print N/A if there is no address.
      { name, state: state.toLowerCase(), addresses: ipv4.filter(isIPv4), ...(zone && { zone: zone.name }) },
    ]),
  )
}

/** Default user of Ubuntu's images. */
const loginUser = 'ubuntu'

/** Multipass's list, or the error of reading it. */
export type Instances = ReadonlyMap<string, Instance> | Error

/** State of a host, from its recorded name and Multipass's list. */
export function findInstance(host: string, lab: LabLayout, list: Instances, network: string | undefined): Found {
  const layout = lab.host(host)
  const name = recordedName(layout)
  if (name === undefined) return { is: 'absent' }
  if (list instanceof Error) return { is: 'unknown', why: list.message }
  const instance = list.get(name)
  if (instance === undefined) return { is: 'absent' }
  const status = statusOf(instance, network)
  if (status.is === 'unclear') return { is: 'unknown', why: status.why }
  if (status.is !== 'running')
    return { is: 'stopped', why: describeStatus(status), ...(status.is === 'transitioning' && { isChanging: true }) }
  const { address } = status
  return {
    is: 'running',
    address,
    endpoint: labEndpoint(host, layout, address, { user: loginUser, identityFiles: [lab.loginKey] }),
  }
}

/** What remains to be done until an instance can be reached. */
export type Status =
  | { readonly is: 'running'; readonly address: string }
  /** Multipass is working on it: wait. */
  | { readonly is: 'transitioning'; readonly why: string }
  /** It needs a start command. */
  | { readonly is: 'startable'; readonly state: string }
  /** Deleted but not purged: it can be recovered. */
  | { readonly is: 'deleted' }
  /** Multipass reports an unknown state, or one that this program does not know. */
  | { readonly is: 'unclear'; readonly why: string }

const transitional = ['starting', 'restarting', 'suspending']
/** `multipass start` cancels a delayed shutdown. */
const startable = ['stopped', 'suspended', 'delayed shutdown']

/** `network` selects the address. Without it the first is taken, which Multipass assigned. */
export function statusOf({ state, addresses, zone }: Instance, network?: string): Status {
  if (state === 'running') {
    const address = addresses.find(one => network === undefined || overlaps(network, one))
    if (address !== undefined) return { is: 'running', address }
    const others = addresses.length > 0 ? ` in ${network}, only ${addresses.join(', ')}` : ' for it'
    return { is: 'transitioning', why: `it runs, but Multipass shows no address${others}` }
  }
  if (transitional.includes(state)) return { is: 'transitioning', why: `it is ${state}` }
  if (startable.includes(state)) return { is: 'startable', state }
  if (state === 'deleted') return { is: 'deleted' }
  if (state === 'unavailable')
    return { is: 'unclear', why: `its zone is disabled; run: multipass enable-zones ${zone}` }
  return { is: 'unclear', why: `Multipass reports its state as ${state}` }
}

/** Describes an instance that is not running. */
export function describeStatus(status: Exclude<Status, { is: 'running' }>): string {
  if (status.is === 'startable') return `it is ${status.state}`
  return status.is === 'deleted' ? 'it is deleted but not purged yet' : status.why
}

/**
 * Generates the name of an instance. Half of it is random and is stored in the lab's folder before the instance is
 * launched. So the next run knows what a killed run has begun, and other instances for the same host name are never
 * mistaken for ours.
 */
export const generateInstanceName = (lab: string, host: string): string =>
  `${lab}-${host.slice(0, maxHostLength)}-${randomBytes(4).toString('hex')}`

/** The name becomes a host name, and Linux allows 64 bytes: 20 for the lab, 8 random digits, two hyphens. */
const maxHostLength = 30

/** Whether a name fits `generateInstanceName` for this host. Ignores case, as DNS and some file systems do. */
export function matchesInstanceName(lab: string, host: string, name: string): boolean {
  const start = `${lab}-${host.slice(0, maxHostLength)}-`
  const lower = name.toLowerCase()
  return lower.startsWith(start) && /^[0-9a-f]{8}$/.test(lower.slice(start.length))
}

const fileOf = ({ folder }: HostLayout): string => join(folder, 'instance.json')

/** Name of the host's instance; undefined if none was ever launched. */
export const recordedName = (layout: HostLayout): string | undefined =>
  readJson<{ readonly name: string }>(fileOf(layout), {
    next: `Look up the host's instance with multipass list, and write {"name": "ITS_NAME"} to ${fileOf(layout)}.`,
  })?.name

export const recordName = (layout: HostLayout, name: string): void =>
  writeFileAtomically(fileOf(layout), `${JSON.stringify({ name })}\n`)
