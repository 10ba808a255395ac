// Everything that andamio keeps in a lab's state folder. Whatever else lies there is the user's.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { foldersIn, listCheckpoints, listContents } from '../../engine/state/layout.ts'
import { peekText } from '../../engine/state/text-file.ts'

/** `reader` is every command that does not take the lab's lock. */
export type Command = 'up' | 'backup' | 'restore' | 'drill' | 'checkpoint' | 'reader'

interface Entry {
  /** A backup contains it, and a restore puts it back. */
  readonly backup?: true
  /**
   * - `replaces`: it belongs to the disks, so a checkpoint has a copy.
   * - `links`: the same, by hard links, because its files never change.
   * - `drops`: it is in no checkpoint, and the next start writes it again.
   * - `keeps`: it is in no checkpoint, and stays as it is.
   */
  readonly revert: 'replaces' | 'links' | 'drops' | 'keeps'
  /** `down` deletes every entry. It names these losses beforehand, besides the hosts' disks. */
  readonly down?: (stateFolder: string) => readonly string[]
  /** While it exists, these commands refuse the lab. */
  readonly stops?: readonly Command[]
  /** While it exists, these commands end with a warning. */
  readonly warns?: readonly Command[]
}

export const describeCheckpoint = (name: string): string => `the checkpoint ${name}`

/** The lab's administrator is in another file, so these users are from `kubectl config`, or from tools such as kind. */
function describeKubectlUsers(stateFolder: string): readonly string[] {
  const folder = join(stateFolder, 'kubectl')
  return foldersIn(folder)
    .flatMap(name => (/^config(\.\d+)?$/.test(name) ? join(folder, name) : []))
    .filter(file => /^users:\s+- |"users":\s*\[\s*\{/m.test(peekText(file)))
    .map(file => `the credentials that you have added to ${file}`)
}

/**
 * By path. `*` is any part of a name, and SYSTEM the name of a system. An entry includes all that is below it, and the
 * temporary files of its atomic writes. The first match counts.
 */
const table = {
  // The lab's identity, and the user's decisions.
  'identity.json': { revert: 'keeps' },
  'project.json': { revert: 'keeps' },
  'lock*': { revert: 'keeps' },
  protected: { revert: 'keeps' },
  default: { revert: 'keeps' },

  // Keys and passwords.
  'pki/*.key': { backup: true, revert: 'replaces', down: () => ['its keys and certificates on this machine'] },
  'pki/*.crt': { backup: true, revert: 'replaces' },
  'registry.json': { backup: true, revert: 'replaces' },
  'SYSTEM.json': { backup: true, revert: 'replaces' },
  id_ed25519: { revert: 'replaces' },
  'id_ed25519.pub': { revert: 'replaces' },
  'id_ed25519.owner': { revert: 'replaces' },

  // The hosts. A backup may be restored on others, so it has none of this.
  'network.json': { revert: 'replaces' },
  'hosts/*/disk.img.new*': { revert: 'drops' },
  'hosts/*/disk.img': { revert: 'replaces' },
  'hosts/*/ssh_host_ed25519_key*': { revert: 'replaces' },
  'hosts/*/known_hosts': { revert: 'replaces' },
  'hosts/*/hypervisor.json': { revert: 'replaces' },
  'hosts/*/machine.json': { revert: 'replaces' },
  'hosts/*/instance.json': { revert: 'replaces' },
  'hosts/*/export': { revert: 'replaces' },
  'hosts/*/console.log': { revert: 'replaces' },
  'hosts/*/console.previous.log': { revert: 'drops' },
  'hosts/*/process.json': { revert: 'drops' },
  'hosts/*/seed.tar': { revert: 'drops' },
  // A killed kernel of 0.5.0 has left these. `mconsole` is a socket, which cannot be copied.
  'hosts/*/*/pid': { revert: 'drops' },
  'hosts/*/*/mconsole': { revert: 'drops' },
  // Beside local hosts, these are of another lab, in a folder that old releases shared.
  'ec2.json': { revert: 'keeps' },
  vagrant: { revert: 'keeps' },

  // What the hosts run: versions, the mirror's parts, and the images in the registry.
  'parts.json': { revert: 'replaces' },
  kept: { revert: 'links' },
  'loaded-images.json': { revert: 'replaces' },
  'builds.json': { revert: 'replaces' },
  'cached-registries.json': { revert: 'replaces' },
  'app-descriptions.json': { revert: 'replaces' },

  // Work that has begun and not ended. `up` is a valid repair of a drill, and a checkpoint may be of a broken lab.
  'checkpoints/.revert': { revert: 'keeps', stops: ['reader'] },
  'unfinished-restore': { revert: 'replaces', stops: ['up', 'backup', 'drill'], warns: ['checkpoint'] },
  'drill.json': { revert: 'replaces', stops: ['backup', 'drill'], warns: ['up', 'restore', 'checkpoint'] },
  'unfinished-run': { revert: 'replaces', warns: ['checkpoint'] },
  'stale-mounts': { revert: 'replaces' },

  // Other copies of the data.
  'checkpoints/.draft-*': { revert: 'keeps' },
  'checkpoints/*/*': { revert: 'keeps', down: folder => listCheckpoints(folder).map(describeCheckpoint) },
  'backups.json*': { revert: 'keeps' },
  'published-images.json': { revert: 'keeps' },

  // Processes on this machine.
  uplink: { revert: 'keeps' },
  mirror: { revert: 'keeps' },
  forward: { revert: 'keeps' },
  'open-ports': { revert: 'keeps' },

  // The way in. kubectl's settings may hold the only copy of a user's key.
  kubeconfig: { revert: 'keeps' },
  'kubeconfig-merged.json': { revert: 'keeps' },
  'kubectl/config*': { revert: 'keeps', down: describeKubectlUsers },
  'kubectl/connection.json': { revert: 'keeps' },
  'kubectl/credentials*': { revert: 'keeps' },
  'kubectl/cache': { revert: 'keeps' },
} satisfies Record<string, Entry>

export type EntryName = keyof typeof table

export const stateEntries: Readonly<Record<EntryName, Entry>> = table

const temporarySuffix = /\.(new|tmp-[0-9a-f]+|\d{9,10})$/

function matchesName(pattern: string, name: string, systems: readonly string[]): boolean {
  if (pattern.includes('SYSTEM')) return systems.some(system => pattern.replace('SYSTEM', system) === name)
  const [start = '', end] = pattern.split('*')
  return end === undefined ? name === start : name.startsWith(start) && name.endsWith(end)
}

/** The entry that a path belongs to, or else the first one below that path. */
function findEntry(path: string, systems: readonly string[] = []): (Entry & { readonly isBelow: boolean }) | undefined {
  const spellings = [path, path.replace(temporarySuffix, '')].map(spelling => spelling.split('/'))
  for (const [pattern, entry] of Object.entries(stateEntries)) {
    const parts = pattern.split('/')
    const names = spellings.find(names => names.every((name, at) => matchesName(parts[at] ?? '*', name, systems)))
    if (names) return { ...entry, isBelow: parts.length > names.length }
  }
  return undefined
}

/** Each path with its entry, or without one if it is the user's. Descends only as far as the table does. */
function classify(stateFolder: string, systems: readonly string[]): readonly (readonly [string, Entry?])[] {
  function visit(path: string): readonly (readonly [string, Entry?])[] {
    const [entry, file] = [findEntry(path, systems), join(stateFolder, path)]
    if (entry && !entry.isBelow) return [[path, entry]]
    const isParent = entry && statSync(file, { throwIfNoEntry: false })?.isDirectory()
    return isParent ? foldersIn(file).flatMap(name => visit(`${path}/${name}`)) : [[path]]
  }
  return listContents(stateFolder).flatMap(visit)
}

/** The user's files and folders, relative to the state folder. */
export const listUndeclared = (stateFolder: string, systems: readonly string[]): readonly string[] =>
  classify(stateFolder, systems).flatMap(([path, entry]) => (entry ? [] : path))

export const listBackedUp = (stateFolder: string, systems: readonly string[]): readonly string[] =>
  classify(stateFolder, systems).flatMap(([path, entry]) => (entry?.backup && !temporarySuffix.test(path) ? path : []))

/** The user's files go back with the disks, as a playbook's own records must. Copies of the kubeconfig stay with it. */
export function revertActionOf(path: string): Entry['revert'] {
  if (path.startsWith('kubeconfig')) return 'keeps'
  // A revert moves whole entries of the top folder.
  if (findEntry(path.replace(/\/.*/s, ''))?.revert === 'keeps') return 'keeps'
  const { revert = 'replaces', isBelow = false } = findEntry(path) ?? {}
  return isBelow ? 'replaces' : revert
}
