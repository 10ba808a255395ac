// Reads and writes the record that identifies the lab of a state folder.
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { labsFolder, stateFolder } from '../../engine/state/folders.ts'
import { foldersIn, identityFileName, labLayout } from '../../engine/state/layout.ts'

const recordShape = z.object({
  provider: z.string(),
  region: z.string().optional(),
  /** Where the hosts run, such as the AWS account and region. */
  place: z.string().optional(),
  /** Absolute path of the inventory that last built the lab. */
  inventory: z.string().optional(),
})
export type LabRecord = z.infer<typeof recordShape>

export interface StoredLab extends LabRecord {
  readonly name: string
  /** Name of its state and config folders: `lab`, or `lab.ec2` if that was taken. */
  readonly key: string
}

/** Undefined if the record is missing or damaged. */
export const readLabRecord = (folder: string): LabRecord | undefined =>
  readJsonIfIntact(join(folder, identityFileName), recordShape)

export function writeLabRecord(folder: string, record: LabRecord): void {
  const format = (fields?: LabRecord) => `${JSON.stringify(recordShape.safeParse(fields).data, undefined, 2)}\n`
  if (format(record) !== format(readLabRecord(folder)))
    writeFileAtomically(join(folder, identityFileName), format(record))
}

/**
 * Files that only one provider writes, in the state folder or a host's folder. If labs share a folder, the provider
 * listed first keeps it, because its running hosts use paths in it.
 */
export const providerFiles: Readonly<Record<string, RegExp>> = {
  local: /^(disk\.img.*|seed\.tar|process\.json)$/,
  vagrant: /^(vagrant|machine\.json)$/,
  multipass: /^instance\.json$/,
  ec2: /^ec2\.json$/,
}

/** Providers that have files directly in these folders. */
export function findProviders(...folders: readonly string[]): string[] {
  const files = folders.filter(isFolder).flatMap(foldersIn)
  return Object.entries(providerFiles).flatMap(([name, pattern]) =>
    files.some(file => pattern.test(file)) ? name : [],
  )
}

export function listHostFolders(folder: string): readonly string[] {
  const { hosts } = labLayout(folder)
  return foldersIn(hosts)
    .map(host => join(hosts, host))
    .filter(isFolder)
}

/** The labs in one state folder, its owner first. Older releases wrote no record, so several labs may share a folder. */
export function readLabs(key: string): readonly StoredLab[] {
  const folder = stateFolder(key)
  const [name = key, provider] = key.split('.')
  const found = findProviders(folder, ...listHostFolders(folder))
  const owner = readLabRecord(folder) ?? { provider: provider ?? inferOwner(folder, found) }
  if (owner.provider === undefined) return []
  const others = found.filter(provider => provider !== owner.provider)
  return [{ ...owner, provider: owner.provider, name, key }, ...others.map(provider => ({ provider, name, key }))]
}

/** Docker and static hosts have no provider-specific files. Undefined if no host depends on the folder. */
function inferOwner(folder: string, [first]: readonly string[]): string | undefined {
  const { network, loginKey } = labLayout(folder)
  if (first === 'local' || first === 'vagrant') return first
  if (existsSync(network)) return listHostFolders(folder).length > 0 ? 'docker' : first
  return first ?? (existsSync(join(folder, 'pki')) && !existsSync(loginKey) ? 'static' : undefined)
}

/** Names of the state folders; ignores copies such as `lab.old`. */
export const listKeys = (): readonly string[] =>
  foldersIn(labsFolder())
    .filter(key => /^[a-z][a-z0-9-]*(\.(local|static|ec2|vagrant|multipass|docker)(\.\d+)?)?$/.test(key))
    .filter(key => isFolder(stateFolder(key)))
    .sort()

export const listLabsNamed = (name: string): readonly StoredLab[] =>
  listKeys()
    .filter(key => key.split('.')[0] === name)
    .flatMap(readLabs)

/** All labs that this user can read; skips unreadable folders, such as those created with sudo. */
export const listLabs = (): readonly StoredLab[] =>
  listKeys().flatMap(key => {
    try {
      return readLabs(key)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EACCES') return []
      throw error
    }
  })

export function findFreeKey(name: string, provider: string): string {
  const taken = new Set(listLabsNamed(name).map(({ key }) => key))
  let key = name
  for (let number = 1; taken.has(key); number++) key = `${name}.${provider}${number > 1 ? `.${number}` : ''}`
  return key
}

/** `lab (local)`, `lab (account 123456789012 at AWS, eu-west-1)`. */
export const describeLab = ({ name, provider, region, place }: StoredLab): string =>
  `${name} (${place ?? (region ? `${provider}, ${region}` : provider)})`

const isFolder = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false
