// Up to 0.3.0, labs of one name shared a state folder. No command can use such a folder, so each one separates them.
import { X509Certificate } from 'node:crypto'
import { cpSync, existsSync, linkSync, mkdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { parseDocument } from 'yaml'
import { defaultInventory } from '../../engine/inventory/command-for.ts'
import { lockLab } from '../../engine/play/locks/lab-lock.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Emit } from '../../engine/report/events.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { configFolder, stateFolder } from '../../engine/state/folders.ts'
import { foldersIn, type HostLayout, labLayout, listContents } from '../../engine/state/layout.ts'
import { overlaps, readRecord } from '../../engine/state/subnet.ts'
import {
  describeLab,
  findFreeKey,
  findProviders,
  listHostFolders,
  listLabsNamed,
  providerFiles,
  readLabRecord,
  readLabs,
  type StoredLab,
  writeLabRecord,
} from '../identity/record.ts'

/** With `dockerAt`, it also finds a lab without files of its own, whose keys a `down` of the other would delete. */
export async function separateLabs(
  { name, provider }: Pick<StoredLab, 'name' | 'provider'>,
  emit: Emit,
  dockerAt?: (stateFolder: string) => Promise<Provider>,
): Promise<void> {
  const folder = stateFolder(name)
  if (dockerAt && ['local', 'vagrant'].includes(provider) && !readLabRecord(folder)) {
    const [owner, guest] = readLabs(name)
    const hidden = owner?.provider === provider && !guest && (await findUnrecordedLab(folder, await dockerAt(folder)))
    if (hidden) await moveToOwnFolder({ ...owner, provider: hidden }, emit)
  }
  for (const lab of listLabsNamed(name))
    if (readLabs(lab.key)[0]?.provider !== lab.provider) await moveToOwnFolder(lab, emit)
}

export async function moveToOwnFolder(guest: StoredLab, emit: Emit): Promise<StoredLab> {
  const lock = await lockLab(stateFolder(guest.key), 'migration')
  try {
    const [owner = guest] = readLabs(guest.key)
    const key = moveOut(guest, owner)
    const drill = join(stateFolder(owner.key), 'drill.json')
    const text =
      `The labs ${describeLab(owner)} and ${describeLab(guest)} shared a state folder. The second now has ` +
      `${stateFolder(key)}. Run up for each, which updates its client configuration files.` +
      (existsSync(drill) ? ` If the active drill is on the second, move ${drill} there.` : '')
    emit({ type: 'notice', level: 'warning', text })
    return { ...guest, key }
  } finally {
    await lock.release()
  }
}

/**
 * Docker and static hosts write no provider-specific files. Docker labels what it created from a folder. A static lab
 * is detected only if it ran `up` last: the registry's certificate then has an address outside the owner's subnet.
 */
async function findUnrecordedLab(folder: string, docker: Provider): Promise<'docker' | 'static' | undefined> {
  if (await docker.hasResources?.().catch(() => false)) return 'docker'
  const subnet = readRecord(labLayout(folder).network)?.subnet
  const addresses = readAddresses(join(folder, 'pki/registry.crt'))
  if (subnet === undefined || addresses.length === 0) return undefined
  return addresses.some(address => overlaps(subnet, `${address}/32`)) ? undefined : 'static'
}

/** Empty if the certificate is missing or damaged. */
function readAddresses(certificate: string): readonly string[] {
  try {
    return new X509Certificate(readFileSync(certificate)).subjectAltName?.match(/(?<=IP Address:)(\d+\.){3}\d+/g) ?? []
  } catch {
    return []
  }
}

/** Moves the lab `guest` out of `owner`'s folder, and returns its new key. The caller holds that folder's lock. */
function moveOut(guest: StoredLab, owner: StoredLab): string {
  const shared = stateFolder(owner.key)
  const key = findCopy(guest)?.key ?? copyLab(guest, owner)
  writeLabRecord(shared, owner)
  if (guest.provider === owner.provider) return key
  if (findRestoredProvider(owner) === guest.provider) rmSync(join(shared, restoreMarker))
  const removeGuestFiles = (folder: string): void => {
    for (const path of listOwnFiles(guest, folder)) rmSync(path, { recursive: true })
  }
  for (const host of listHosts(shared)) {
    removeGuestFiles(host.folder)
    const providers = findProviders(host.folder)
    if (providers.includes('local')) restoreHostKey(host)
    // A host of Docker or EC2 has only keys in its folder, so this folder may belong to the owner.
    const mayBeOwners = providers.length > 0 || ['docker', 'ec2'].includes(owner.provider)
    const isCopied = existsSync(join(stateFolder(key), relative(shared, host.folder)))
    if (isCopied && !mayBeOwners) rmSync(host.folder, { recursive: true })
  }
  removeGuestFiles(shared)
  return key
}

const listOwnFiles = ({ provider }: StoredLab, folder: string): readonly string[] =>
  foldersIn(folder).flatMap(file => (providerFiles[provider]?.test(file) ? join(folder, file) : []))

/** Returns the copy left by an interrupted migration, if no earlier release has written to the shared folder since. */
function findCopy(guest: StoredLab): StoredLab | undefined {
  const shared = stateFolder(guest.key)
  const own = [shared, ...listHostFolders(shared)].flatMap(folder => listOwnFiles(guest, folder))
  const paths = [`${labLayout(shared).loginKey}.pub`, ...own]
  return listLabsNamed(guest.name)
    .filter(({ key, provider, region }) => key !== guest.key && provider === guest.provider && region === guest.region)
    .find(({ key }) => paths.every(path => isSame(path, join(stateFolder(key), relative(shared, path)))))
}

const isDisk = (path: string): boolean => basename(path).startsWith('disk.img')

function isSame(path: string, copy: string): boolean {
  const [one, other] = [path, copy].map(each => statSync(each, { throwIfNoEntry: false }))
  if (one?.isDirectory()) return foldersIn(path).every(file => isSame(join(path, file), join(copy, file)))
  return isDisk(path) ? one?.ino === other?.ino : readText(path) === readText(copy)
}

const restoreMarker = 'unfinished-restore'

/** Reads the inventory named by the command in the marker. Undefined if that file cannot be found from here. */
function findRestoredProvider({ name, key }: StoredLab): string | undefined {
  const command = readText(join(stateFolder(key), restoreMarker))
  if (!command.includes('restore')) return undefined
  const [, quoted, inventory = quoted ?? defaultInventory] = / --inventory (?:'([^']*)'|(\S+))/.exec(command) ?? []
  if (inventory in providerFiles) return inventory
  const text = statSync(inventory, { throwIfNoEntry: false })?.isFile() ? readText(inventory) : ''
  const document = parseDocument(text)
  const provider = document.get('provider')
  return document.get('lab') === name && typeof provider === 'string' ? provider : undefined
}

function isNeededBy(guest: StoredLab, entry: string): boolean {
  if (entry === 'network.json') return ['local', 'docker', 'vagrant'].includes(guest.provider)
  // If in doubt, block both labs: `up` would create an empty cluster on the half-restored one.
  if (entry === restoreMarker) return (findRestoredProvider(guest) ?? guest.provider) === guest.provider
  // Records of one lab: its backups, its drill, and what it has merged into the user's own files.
  if (/^(backups|drill|.*-merged)\.json$/.test(entry)) return false
  return /^(pki|vagrant|id_ed25519.*|.*\.json)$/.test(entry)
}

/** Both labs keep the login key, the CA and the tokens, because the hosts of both trust them. */
function copyLab(guest: StoredLab, owner: StoredLab): string {
  const shared = stateFolder(owner.key)
  const key = findFreeKey(guest.name, guest.provider)
  const copy = `${stateFolder(key)}.new`
  rmSync(copy, { recursive: true, force: true })
  mkdirSync(copy, { mode: 0o700 })
  const isForeign = (path: string): boolean =>
    Object.entries(providerFiles).some(([provider, files]) => provider !== guest.provider && files.test(basename(path)))
  const paths = [
    ...listContents(shared).flatMap(entry => (isNeededBy(guest, entry) ? join(shared, entry) : [])),
    ...listHosts(shared)
      .filter(host => isHostOf(guest, host))
      // Skip the folder in which a local host's kernel keeps its socket.
      .flatMap(({ folder }) =>
        foldersIn(folder).flatMap(file => (file.startsWith(`${guest.name}-`) ? [] : join(folder, file))),
      ),
  ]
  for (const path of paths.filter(path => !isForeign(path))) {
    const target = join(copy, relative(shared, path))
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 })
    // Hard-link disks, because a running host keeps writing to the open file.
    if (isDisk(path)) linkSync(path, target)
    else cpSync(path, target, { recursive: true })
  }
  if (existsSync(configFolder(owner.key))) {
    mkdirSync(configFolder(key), { recursive: true, mode: 0o700 })
    cpSync(configFolder(owner.key), configFolder(key), { recursive: true })
  }
  writeLabRecord(copy, guest)
  renameSync(copy, stateFolder(key))
  return key
}

const listHosts = (folder: string): readonly HostLayout[] =>
  listHostFolders(folder).map(path => labLayout(folder).host(basename(path)))

function isHostOf({ provider }: StoredLab, host: HostLayout): boolean {
  if (provider === 'static') return false
  const providers = findProviders(host.folder)
  if (providers.length === 0 || providers.includes(provider) || provider === 'docker') return true
  // EC2 replaced the key of a host with the same name.
  const key = readSeedKey(host)?.public ?? readText(`${host.hostKey}.pub`).match(publicKey)?.[0]
  return provider === 'ec2' && (key === undefined || !readText(host.knownHosts).includes(key))
}

/** Puts back the key that a local host was started with. A host that never started gets a new key from `up`. */
function restoreHostKey(host: HostLayout): void {
  const key = readSeedKey(host)
  if (key === undefined) {
    rmSync(`${host.hostKey}.pub`, { force: true })
    return
  }
  const name = basename(host.folder)
  writeFileAtomically(host.hostKey, key.private)
  writeFileAtomically(host.knownHosts, `${name} ${key.public}\n`)
  writeFileAtomically(`${host.hostKey}.pub`, `${key.public} andamio ${name}\n`)
}

const publicKey = /ssh-ed25519 [\w+/=]+/

/** A seed is an uncompressed tar archive, and its first key pair is the host's. */
function readSeedKey({ seed }: HostLayout): { readonly private: string; readonly public: string } | undefined {
  const text = readText(seed)
  const [secret] = text.match(/-----BEGIN OPENSSH PRIVATE KEY-----[^-]+-----END OPENSSH PRIVATE KEY-----\n?/) ?? []
  const [publicKeyText] = text.match(publicKey) ?? []
  return secret && publicKeyText ? { private: secret, public: publicKeyText } : undefined
}

const readText = (path: string): string => (existsSync(path) ? readFileSync(path, 'latin1') : '')
