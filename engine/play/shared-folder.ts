// Separates labs that earlier releases kept in one state folder. An interrupted separation can be repeated.
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { writeFileAtomically } from '../provider/lab/atomic.ts'
import { foldersIn, type HostLayout, labLayout } from '../provider/lab/layout.ts'
import { configFolder, stateFolder } from './folders.ts'
import {
  findFreeKey,
  findProviders,
  listContents,
  listHostFolders,
  listLabsNamed,
  providerFiles,
  type StoredLab,
  writeLabRecord,
} from './lab-record.ts'

/** Gives `guest` a folder of its own, and returns its key. The caller holds the lock of the shared folder. */
export function moveOut(guest: StoredLab, owner: StoredLab): string {
  const shared = stateFolder(owner.key)
  writeLabRecord(shared, owner)
  const key = findCopy(guest)?.key ?? copyLab(guest, owner)
  if (guest.provider === owner.provider) return key
  const removeGuestFiles = (folder: string): void => {
    for (const file of foldersIn(folder).filter(file => providerFiles[guest.provider]?.test(file)))
      rmSync(join(folder, file), { recursive: true })
  }
  for (const host of listHosts(shared)) {
    removeGuestFiles(host.folder)
    const providers = findProviders(host.folder)
    if (providers.includes('local')) restoreHostKey(host)
    // The hosts of Docker and EC2 cannot be told by their files.
    if (providers.length === 0 && !['docker', 'ec2'].includes(owner.provider) && isHostOf(guest, host))
      rmSync(host.folder, { recursive: true })
  }
  removeGuestFiles(shared)
  return key
}

function findCopy({ name, key, provider, region }: StoredLab): StoredLab | undefined {
  const loginOf = (key: string) => readText(`${labLayout(stateFolder(key)).loginKey}.pub`)
  return listLabsNamed(name).find(
    lab => lab.key !== key && lab.provider === provider && lab.region === region && loginOf(lab.key) === loginOf(key),
  )
}

/** An unfinished restore may be that of either lab, so it stops both. */
const sharedEntries = /^(pki|vagrant|id_ed25519.*|unfinished-restore|.*\.json)$/

/** Both labs keep the login key, the CA and the tokens, because the hosts of both trust them. */
function copyLab(guest: StoredLab, owner: StoredLab): string {
  const shared = stateFolder(owner.key)
  const key = findFreeKey(guest.name, guest.provider)
  const copy = `${stateFolder(key)}.new`
  rmSync(copy, { recursive: true, force: true })
  mkdirSync(copy, { mode: 0o700 })
  const hasNetwork = ['local', 'docker', 'vagrant'].includes(guest.provider)
  const isNeeded = (entry: string): boolean =>
    entry === 'network.json' ? hasNetwork : sharedEntries.test(entry) && entry !== 'backups.json'
  const isForeign = (path: string): boolean =>
    Object.entries(providerFiles).some(([provider, files]) => provider !== guest.provider && files.test(basename(path)))
  const paths = [
    ...listContents(shared).flatMap(entry => (isNeeded(entry) ? join(shared, entry) : [])),
    ...listHosts(shared)
      .filter(host => isHostOf(guest, host))
      // The kernel of a local host has a folder with a socket there.
      .flatMap(({ folder }) =>
        foldersIn(folder).flatMap(file => (file.startsWith(`${guest.name}-`) ? [] : join(folder, file))),
      ),
  ]
  for (const path of paths.filter(path => !isForeign(path)))
    cpSync(path, join(copy, relative(shared, path)), { recursive: true })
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
  const providers = findProviders(host.folder)
  if (providers.length === 0 || providers.includes(provider) || provider === 'docker') return true
  // EC2 replaced the key of a host with the same name.
  const key = readSeedKey(host)?.public ?? readText(`${host.hostKey}.pub`).match(publicKey)?.[0]
  return provider === 'ec2' && (key === undefined || !readText(host.knownHosts).includes(key))
}

/** Puts back the key that a local host was started with. One that never started gets a new key from `up`. */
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
  const [shown] = text.match(publicKey) ?? []
  return secret && shown ? { private: secret, public: shown } : undefined
}

const readText = (path: string): string => (existsSync(path) ? readFileSync(path, 'latin1') : '')
