import { existsSync, readdirSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { HostLayout } from '../../engine/state/layout.ts'
import { labEndpoint } from '../shared/keys.ts'
import { type Machine, statusOf, type VagrantClient } from './client.ts'

interface FindSpec {
  readonly host: string
  readonly machine: string
  readonly layout: HostLayout
  /** Its future address, if that is known already. */
  readonly address: string | undefined
}

/** State of all hosts. Takes one call for the status, and one more for the SSH settings of running machines. */
export async function findMachines(
  client: VagrantClient,
  specs: readonly FindSpec[],
): Promise<ReadonlyMap<string, Found>> {
  const created = new Set(specs.filter(({ machine }) => isMachineCreated(client.folder, machine)))
  try {
    const machines = created.size === 0 ? new Map() : await client.machines()
    const running = [...created].map(({ machine }) => machine).filter(name => machines.get(name)?.state === 'running')
    await client.logins(running)
    const found = specs.map(
      async (spec): Promise<[string, Found]> => [
        spec.host,
        created.has(spec) ? await findMachine(client, spec) : absent(spec),
      ],
    )
    return new Map(await Promise.all(found))
  } catch (error) {
    const why = describeFailure(error)
    return new Map(specs.map(spec => [spec.host, created.has(spec) ? { is: 'unknown', why } : absent(spec)]))
  }
}

/** Include the cause, which says more than the message. */
function describeFailure(error: unknown): string {
  if (error instanceof AndamioError) return [error.failure.message, error.failure.cause].filter(Boolean).join(': ')
  return error instanceof Error ? error.message : 'Vagrant was not called'
}

const absent = ({ address }: FindSpec): Found => ({ is: 'absent', ...(address ? { address } : {}) })

async function findMachine(client: VagrantClient, spec: FindSpec): Promise<Found> {
  const { host, machine, layout, address } = spec
  const found = (await client.machines()).get(machine)
  const stopped = (why: string): Found => ({ is: 'stopped', why, ...(address ? { address } : {}) })
  if (found === undefined) return absent(spec)
  const status = statusOf(found)
  if (status === 'absent') return absent(spec)
  if (status === 'unclear') return { is: 'unknown', why: `Vagrant reports its state as ${found.state || 'nothing'}` }
  if (status !== 'running') return stopped(`it is ${found.state}`)
  const record = readRecord(layout)
  if (record === undefined || record.id !== (await machineId(client.folder, found)))
    return stopped('it runs, but its host key was not read yet')
  const login = (await client.logins([machine])).get(machine)
  if (login === undefined || login instanceof Error) return { is: 'unknown', why: describeFailure(login) }
  if (login.proxyCommand !== undefined)
    return {
      is: 'unknown',
      why: 'Vagrant reaches it through a ProxyCommand, which only the provider static supports (with `jump`)',
    }
  return {
    is: 'running',
    address: record.address,
    // Do not use the forwarded port: it leads to sshd only, not to the cluster's API.
    endpoint: labEndpoint(host, layout, record.address, { user: login.user, identityFiles: login.identityFiles }),
  }
}

/**
 * Whether Vagrant has made a machine of this name in this folder: then it has stored an id. Reads Vagrant's files,
 * because the program takes seconds to answer.
 */
export function isMachineCreated(folder: string, machine: string): boolean {
  const machineFolder = join(resolve(folder, process.env.VAGRANT_DOTFILE_PATH || '.vagrant'), 'machines', machine)
  return listFolders(machineFolder).some(provider => existsSync(join(machineFolder, provider, 'id')))
}

function listFolders(path: string): readonly string[] {
  try {
    return readdirSync(path)
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}

/**
 * Facts about a machine, read through Vagrant's own SSH connection. The id shows whether the machine was recreated
 * since.
 */
interface MachineRecord {
  readonly id: string
  /** Address at which the other hosts reach it. */
  readonly address: string
}

const fileOf = ({ folder }: HostLayout): string => join(folder, 'machine.json')

export const readRecord = (layout: HostLayout): MachineRecord | undefined => readJsonIfIntact(fileOf(layout))

export const writeRecord = (layout: HostLayout, record: MachineRecord): void =>
  writeFileAtomically(fileOf(layout), `${JSON.stringify(record)}\n`)

/** Vagrant's id for the machine, such as its UUID in VirtualBox. Empty if Vagrant has stored none. */
export async function machineId(folder: string, { name, provider }: Machine): Promise<string> {
  const dotFolder = resolve(folder, process.env.VAGRANT_DOTFILE_PATH || '.vagrant')
  const id = await readFile(join(dotFolder, 'machines', name, provider, 'id'), 'utf8').catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return ''
      throw error
    },
  )
  return id.trim()
}
