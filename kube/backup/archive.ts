// The file of a backup: one tar archive, encrypted with age. It consists of sections, each a folder as a host's tar has
// packed it, then the lab's state, then an index. Nothing but the last two is ever held in memory.
import { createReadStream } from 'node:fs'
import { rename, rm, writeFile } from 'node:fs/promises'
import { ReadableStream } from 'node:stream/web'
import * as z from 'zod'
import { tar } from '../../engine/archive/tar.ts'
import { type AndamioError, usageError } from '../../engine/errors.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { loadedImage } from '../images/loaded.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { readEntries } from './entries.ts'
import type { FileIndex } from './file-index.ts'
import type { BackupKey } from './key.ts'

/** The section with `snapshot.db`, and the cluster's keys below their own paths. */
export const controlPlaneSection = 'control-plane'

/** The API server's EncryptionConfiguration. A backup without `encryptionFile` may have only the second path. */
const encryptionNames = [`${controlPlaneSection}/encryption.yaml`, controlPlaneSection + nodePaths().encryption]

const indexName = 'backup.json'
/** The names of the state's files, which are written to this machine. */
const stateName = /^state\/(pki\/)?\w[\w.-]*$/

const index = z.object({
  format: z.literal(1),
  lab: z.string(),
  /** When the backup began. */
  time: z.iso.datetime(),
  /** The hosts whose clocks were behind at `time`. Earlier releases did not record them. */
  secondsBehind: z.record(z.string(), z.number()).optional(),
  kubernetesVersion: z.string(),
  /** The cluster's CA, PEM. */
  ca: z.string(),
  /** Path of the API server's EncryptionConfiguration. Earlier releases did not record it. */
  encryptionFile: z.string().optional(),
  /** Earlier releases did not record it, and had the default. */
  serviceSubnet: z.cidrv4().optional(),
  podSubnet: z.cidrv4().optional(),
  /** Address of the NFS server, as PersistentVolumes refer to it. Its export is the last of `volumes`. */
  storageAddress: z.string().optional(),
  volumes: z.array(z.object({ host: z.string(), path: z.string(), diskBytes: z.number() })),
  /** The volumes that changed while they were read. Earlier releases did not record them. */
  inconsistent: z.array(z.object({ host: z.string(), path: z.string() })).optional(),
  /** The images of `andamio image`, which are in the section `images`. Earlier releases did not save them. */
  loadedImages: z.array(loadedImage).readonly().optional(),
  /** An `ObjectIndex`. Missing up to 0.7.0, and if the API did not answer. */
  objects: z.record(z.string(), z.string()).optional(),
  /** Position of each section in the tar archive. */
  sections: z.record(z.string(), z.object({ start: z.number(), bytes: z.number() })),
})

type Index = z.infer<typeof index>

/** Files of the lab's state folder, by their relative paths. */
export type State = ReadonlyMap<string, Buffer>

export interface Contents extends Omit<Index, 'format' | 'sections'> {
  readonly state: State
  /** By name. Each opens a stream of tar entries without an end marker. */
  readonly sections: ReadonlyMap<string, () => AsyncIterable<Uint8Array>>
}

/** A backup that has been read to its end and is intact. */
export interface Backup extends Index {
  readonly file: string
  readonly key: BackupKey
  readonly state: State
  /** Text of the EncryptionConfiguration. */
  readonly encryption: Secret | undefined
}

/** Writes `FILE.partial`, and renames it only after it has been read back. */
export async function writeBackup(file: string, key: BackupKey, contents: Contents): Promise<void> {
  const { Encrypter } = await import('age-encryption')
  const encrypter = new Encrypter()
  encrypter.addRecipient(key.recipient)
  const partial = `${file}.partial`
  try {
    await rm(partial, { force: true })
    const encrypted = await encrypter.encrypt(ReadableStream.from(tarOf(contents)))
    await writeFile(partial, encrypted, { flag: 'wx', mode: 0o600, flush: true })
    await readBackup(partial, key)
    await rename(partial, file)
  } finally {
    await rm(partial, { force: true })
  }
}

async function* tarOf({ state, sections: sources, ...metadata }: Contents): AsyncGenerator<Uint8Array> {
  const sections: Index['sections'] = {}
  let position = 0
  for (const [name, open] of sources) {
    const start = position
    for await (const chunk of open()) {
      position += chunk.length
      yield chunk
    }
    sections[name] = { start, bytes: position - start }
  }
  const text = `${JSON.stringify({ format: 1, ...metadata, sections } satisfies Index, undefined, 2)}\n`
  const files = [...state].map(([path, content]) => ({ path: `state/${path}`, mode: 0o600, content }))
  yield tar([...files, { path: indexName, mode: 0o600, content: text }])
}

/**
 * Reads the whole file: age authenticates every chunk, and the end. `fileIndex` receives the files of its sections.
 * Throws `backup-key-wrong` or `backup-damaged`.
 */
export async function readBackup(file: string, key: BackupKey, fileIndex?: FileIndex): Promise<Backup> {
  const files = new Map<string, Buffer>()
  const isKept = (path: string): boolean => path === indexName || stateName.test(path) || encryptionNames.includes(path)
  for await (const entry of readEntries(decrypt(file, key), isKept))
    if (entry.content) files.set(entry.path, entry.content)
    else fileIndex?.add(entry)
  const text = files.get(indexName)?.toString()
  if (text === undefined) throw damagedBackupError(file, `it has no ${indexName}`)
  const parsed = index.safeParse(JSON.parse(text))
  if (!parsed.success) throw damagedBackupError(file, `this release of andamio does not understand its ${indexName}`)
  const [encryption] = encryptionNames.flatMap(name => files.get(name) ?? [])
  for (const name of [indexName, ...encryptionNames]) files.delete(name)
  const state = new Map([...files].map(([path, content]) => [path.replace('state/', ''), content]))
  return { ...parsed.data, file, key, state, encryption: encryption && new Secret(encryption.toString()) }
}

/** Whether this key decrypts the file. Reads only its first chunk. */
export async function canDecrypt(file: string, key: BackupKey): Promise<boolean> {
  try {
    for await (const _ of decrypt(file, key)) return true
  } catch {
    // Any error means that the key does not decrypt this file.
  }
  return false
}

/** The tar entries of one section. */
export async function* readSection({ file, key, sections }: Backup, name: string): AsyncGenerator<Uint8Array> {
  const section = sections[name]
  if (!section) throw damagedBackupError(file, `it has no ${name}`)
  const end = section.start + section.bytes
  let position = 0
  for await (const chunk of decrypt(file, key)) {
    if (position + chunk.length > section.start)
      yield chunk.subarray(Math.max(0, section.start - position), end - position)
    position += chunk.length
    if (position >= end) return
  }
  throw damagedBackupError(file, `it is truncated in ${name}`)
}

async function* decrypt(file: string, key: BackupKey): AsyncGenerator<Buffer> {
  const { Decrypter } = await import('age-encryption')
  const decrypter = new Decrypter()
  decrypter.addIdentity(key.identity.reveal())
  const input = createReadStream(file)
  try {
    for await (const chunk of await decrypter.decrypt(ReadableStream.from(input)))
      yield Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
  } catch (error) {
    const { message, syscall } = error as NodeJS.ErrnoException
    if (message.includes('no identity matched')) throw wrongKeyError(file, key)
    throw damagedBackupError(
      file,
      syscall ? message : `it is truncated, altered, or not encrypted with age (${message})`,
    )
  } finally {
    input.destroy()
  }
}

const damagedBackupError = (file: string, cause: string): AndamioError =>
  usageError({
    code: 'backup-damaged',
    message: `${file} cannot be read as a backup`,
    place: file,
    cause,
    next: 'Check the path, copy the file again, or take another backup.',
  })

const wrongKeyError = (file: string, key: BackupKey): AndamioError =>
  usageError({
    code: 'backup-key-wrong',
    message: `${file} was not encrypted for the key ${key.file}`,
    place: file,
    next: 'Pass the key of the machine that made the backup: --key FILE.',
  })
