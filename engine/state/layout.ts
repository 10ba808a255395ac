import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'

/** Paths in a lab's state folder. All folders are 0700. */
export interface LabLayout {
  /** Subnet and addresses, as JSON. */
  readonly network: string
  /** The operator's login key. */
  readonly loginKey: string
  readonly hosts: string
  /** Rootless labs only: records of the namespaces and the uplink. */
  readonly uplink: string
  host(name: string): HostLayout
}

/** One folder per host, deleted with the host. */
export interface HostLayout {
  readonly folder: string
  /** The SSH host key, created here and delivered in the seed, so that the first connection can be verified. */
  readonly hostKey: string
  readonly knownHosts: string
  readonly seed: string
  readonly disk: string
  /** Identity of the host's process, as JSON. The process writes it itself before it becomes the host. */
  readonly process: string
  readonly console: string
  readonly previousConsole: string
}

export function labLayout(stateFolder: string): LabLayout {
  const hosts = join(stateFolder, 'hosts')
  return {
    network: join(stateFolder, 'network.json'),
    loginKey: join(stateFolder, 'id_ed25519'),
    hosts,
    uplink: join(stateFolder, 'uplink'),
    host: name => {
      const folder = join(hosts, name)
      const at = (file: string) => join(folder, file)
      return {
        folder,
        hostKey: at('ssh_host_ed25519_key'),
        knownHosts: at('known_hosts'),
        seed: at('seed.tar'),
        disk: at('disk.img'),
        process: at('process.json'),
        console: at('console.log'),
        previousConsole: at('console.previous.log'),
      }
    },
  }
}

/** Names in a folder; for `hosts`, every host that the lab has begun to create. Empty if the folder does not exist. */
export function foldersIn(path: string): string[] {
  try {
    return readdirSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** Hosts of the inventory, then any others with a state folder: `down` also removes partly created hosts. */
export const everyHost = ({ hosts }: LabLayout, names: readonly string[]): readonly string[] => [
  ...new Set([...names, ...foldersIn(hosts)]),
]

export const checkpointsFolder = (stateFolder: string): string => join(stateFolder, 'checkpoints')

/** The names of a lab's checkpoints. Drafts begin with a dot, and files are the user's. */
export const listCheckpoints = (stateFolder: string): readonly string[] =>
  foldersIn(checkpointsFolder(stateFolder)).filter(
    name => !name.startsWith('.') && existsSync(join(checkpointsFolder(stateFolder), name, '/')),
  )

/** The copy of the state folder within a checkpoint's folder. */
export const stateOfCheckpoint = (folder: string): string => join(folder, 'state')

/** Converts `512M` or `3G`; the inventory has checked the format. */
export function sizeToBytes(size: string): number {
  return Number.parseInt(size, 10) * (size.endsWith('G') ? 2 ** 30 : 2 ** 20)
}

export const formatGiB = (bytes: number): string => `${(bytes / 2 ** 30).toFixed(1)} GiB`

/** The identity record: it says which lab this state folder belongs to. */
export const identityFileName = 'identity.json'

/** The entries of a state folder, without its lock and its identity file. */
export const listContents = (folder: string): readonly string[] =>
  foldersIn(folder).filter(entry => !entry.startsWith('lock') && entry !== identityFileName)

/** The identity file is removed last, so that the folder can still be identified after an interrupted `down`. */
export function removeUnusedIdentityFile(folder: string): void {
  if (listContents(folder).length === 0) rmSync(join(folder, identityFileName), { force: true })
}
