import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { unlessAborted } from '../../../engine/connection/failures.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { cacheFolder, stateFolder } from '../../../engine/state/folders.ts'
import { displayPath } from '../../../engine/state/text-file.ts'
import { isOrphaned, listLocalLabs } from '../../../providers/local/discovery.ts'
import { listHostFolders, listLabs, type StoredLab } from '../../identity/record.ts'
import { providerFor } from '../../inventory/providers.ts'

export interface ListedLab extends Omit<StoredLab, 'key'> {
  /** `4 running, 1 stopped`, or `unknown: REASON`. */
  readonly state: string
  readonly folder?: string
}

const limitSeconds = 20

/** This user's labs, and local labs that have no state folder here. Reads no inventory: it may have changed or gone. */
export async function surveyLabs(): Promise<readonly ListedLab[]> {
  const stored = listLabs()
  const others = listLocalLabs().filter(name => !stored.some(lab => lab.name === name && lab.provider === 'local'))
  return Promise.all([
    ...stored.map(async ({ key, ...lab }) => {
      const signal = AbortSignal.timeout(limitSeconds * 1000)
      const state = await unlessAborted(signal, readState({ key, ...lab }, signal), () => undefined).catch(
        (error: Error) => `unknown: ${signal.aborted ? `no response within ${limitSeconds} s` : error.message}`,
      )
      return { ...lab, state, folder: stateFolder(key) }
    }),
    ...others.map(async name => {
      const state = (await isOrphaned(name)) ? 'running, state folder deleted' : 'unknown: not in your state folder'
      return { name, provider: 'local', state }
    }),
  ])
}

async function readState(stored: StoredLab, signal: AbortSignal): Promise<string> {
  const { name, key, region, place } = stored
  const folder = stateFolder(key)
  const hasOwnVagrantfile = stored.provider === 'vagrant' && !existsSync(`${folder}/vagrant`)
  if (stored.provider === 'static' || hasOwnVagrantfile) return 'existing hosts'
  if (stored.provider === 'ec2' && region === undefined) return 'unknown: the next up records its region'
  const lab: LabHosts = {
    name,
    file: stored.inventory ?? '',
    source: 'upstream',
    hosts: [],
    selected: [],
    groups: new Map(),
    vars: {},
    provider: stored.provider as LabHosts['provider'],
    settings: { ...(region && { region }), ...(place?.startsWith('podman') && { engine: 'podman' }) },
  }
  const provider = await providerFor({ lab, stateFolder: folder, cacheFolder: cacheFolder(), emit() {}, signal }, [])
  const current = await provider.place?.()
  if (current !== place && !(await provider.hasResources?.())) return `unknown: you are using ${current}`
  const hosts = [...(await provider.find(listHostFolders(folder).map(path => basename(path)))).values()]
  const counts = (['running', 'stopped', 'unknown'] as const).flatMap(state => {
    const { length } = hosts.filter(({ is }) => is === state)
    return length === 0 ? [] : `${length} ${state}`
  })
  return counts.join(', ') || 'no hosts'
}

export function formatLabs(labs: readonly ListedLab[]): readonly string[] {
  if (labs.length === 0) return ['There is no lab on this machine.']
  const show = (file: string): string => `${displayPath(file, process.cwd())}${existsSync(file) ? '' : ' (missing)'}`
  const rows = [
    ['NAME', 'PROVIDER', 'STATE', 'INVENTORY', 'PLACE'],
    ...labs.map(lab => [
      lab.name,
      lab.provider,
      lab.state,
      lab.inventory ? show(lab.inventory) : '-',
      lab.place ?? '-',
    ]),
  ]
  const widthOf = (column: number): number => Math.max(...rows.map(row => row[column]?.length ?? 0))
  return rows.map(row =>
    row
      .map((cell, column) => cell.padEnd(widthOf(column)))
      .join('  ')
      .trimEnd(),
  )
}
