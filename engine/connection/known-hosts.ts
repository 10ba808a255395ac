import { createHmac, timingSafeEqual } from 'node:crypto'
import { mkdir, open, readFile, stat } from 'node:fs/promises'
import { isIP } from 'node:net'
import { dirname } from 'node:path'
import { matchesSome } from './ssh-config.ts'

/** One line of an OpenSSH known_hosts file. */
export interface KnownHost {
  readonly marker?: '@revoked' | '@cert-authority'
  /** As in the file: comma-separated patterns, or one hashed name. */
  readonly names: string
  /** `ssh-ed25519`, `ssh-rsa` ... */
  readonly type: string
  /** The public key in wire form. */
  readonly key: Buffer
}

interface KnownHosts {
  readonly entries: readonly KnownHost[]
  /** Numbers, from 1, of lines that are neither empty nor a comment nor a valid entry. They are ignored. */
  readonly malformed: readonly number[]
  /** Some or all lines are in UTF-16, as PowerShell's `>>` writes them. Like ssh, we do not read those. */
  readonly hasUtf16: boolean
  /** Entries by each of their names, in lower case, so that a lookup does not scan all lines. */
  readonly byName: ReadonlyMap<string, readonly KnownHost[]>
  /** Entries that must be compared one by one: hashed, or with patterns. */
  readonly others: readonly KnownHost[]
}

/** The entries of a file for one host. */
export interface HostKeys {
  readonly trusted: readonly KnownHost[]
  readonly revoked: readonly KnownHost[]
  /** CAs whose certificates ssh accepts for the host. Not supported here. */
  readonly authorities: readonly KnownHost[]
}

function parseKnownHosts(text: string): KnownHosts {
  const entries: KnownHost[] = []
  const malformed: number[] = []
  text.split('\n').forEach((raw, index) => {
    const line = raw.trim()
    if (line === '' || line.startsWith('#')) return
    const entry = parseLine(line)
    if (entry) entries.push(entry)
    else malformed.push(index + 1)
  })
  return { entries, malformed, hasUtf16: /(\w\0){8}/.test(text), ...indexEntries(entries) }
}

function indexEntries(entries: readonly KnownHost[]): Pick<KnownHosts, 'byName' | 'others'> {
  const byName = new Map<string, KnownHost[]>()
  const others: KnownHost[] = []
  for (const entry of entries) {
    if (/^\||[*?!]/.test(entry.names)) others.push(entry)
    else for (const name of entry.names.toLowerCase().split(',')) byName.set(name, [...(byName.get(name) ?? []), entry])
  }
  return { byName, others }
}

function parseLine(line: string): KnownHost | undefined {
  const fields = line.split(/[ \t]+/)
  const marker = fields[0]?.startsWith('@') ? fields.shift() : undefined
  if (marker !== undefined && marker !== '@revoked' && marker !== '@cert-authority') return undefined
  const [names, type, base64] = fields
  if (names === undefined || type === undefined || base64 === undefined) return undefined
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64)) return undefined
  const key = Buffer.from(base64, 'base64')
  return keyType(key) === type ? { names, type, key, ...(marker ? { marker } : {}) } : undefined
}

/** Returns the key type that a public key contains, or undefined if it is not a public key. */
export function keyType(key: Buffer): string | undefined {
  if (key.length < 5) return undefined
  const length = key.readUInt32BE(0)
  return length > 0 && 4 + length < key.length ? key.toString('latin1', 4, 4 + length) : undefined
}

/**
 * Returns the keys of a host. `name` is `address`, `[address]:port` for a port other than 22, or an alias. CAs are
 * listed, but not used.
 */
export function keysOf({ byName, others }: KnownHosts, name: string): HostKeys {
  const wanted = name.toLowerCase()
  const matching = [...(byName.get(wanted) ?? []), ...others.filter(({ names }) => matches(names, wanted))]
  return {
    trusted: matching.filter(({ marker }) => marker === undefined),
    revoked: matching.filter(({ marker }) => marker === '@revoked'),
    authorities: matching.filter(({ marker }) => marker === '@cert-authority'),
  }
}

const matches = (names: string, name: string): boolean =>
  names.startsWith('|1|') ? matchesHash(names, name) : matchesSome(names.toLowerCase().split(','), name)

function matchesHash(hashed: string, name: string): boolean {
  const [salt = '', digest = ''] = hashed.slice('|1|'.length).split('|')
  const wanted = Buffer.from(digest, 'base64')
  const got = createHmac('sha1', Buffer.from(salt, 'base64')).update(name).digest()
  return wanted.length === got.length && timingSafeEqual(wanted, got)
}

/** Returns the name under which OpenSSH lists an address; IPv6 addresses in their shortest form. */
export function knownHostsName(address: string, port: number): string {
  const isPlainIpv6 = isIP(address) === 6 && !address.includes('%')
  const plain = isPlainIpv6 ? new URL(`ssh://[${address}]`).hostname.slice(1, -1) : address
  return port === 22 ? plain : `[${plain}]:${port}`
}

export const knownHostLine = (name: string, key: Buffer): string =>
  `${name} ${keyType(key)} ${key.toString('base64')}\n`

interface CacheEntry {
  readonly fileVersion: string
  readonly known: KnownHosts
}

const cache = new Map<string, CacheEntry>()
/** Timestamps have a limited resolution: a file written this recently may change again and keep its ctime. */
const recentMilliseconds = 100n

/** Reads a known_hosts file; a missing one is empty. An unchanged file is not read again for every host. */
export async function readKnownHosts(file: string): Promise<KnownHosts> {
  const found = await stat(file, { bigint: true }).catch(() => undefined)
  const settled = found !== undefined && BigInt(Date.now()) - found.ctimeMs > recentMilliseconds
  const state = settled ? [found.dev, found.ino, found.size, found.ctimeNs].join(' ') : undefined
  const before = cache.get(file)
  if (before && before.fileVersion === state) return before.known
  const known = parseKnownHosts(await readOrEmpty(file))
  if (state === undefined) cache.delete(file)
  else cache.set(file, { fileVersion: state, known })
  return known
}

/**
 * Adds a host's public key, in wire form, as one append of one complete line, because other processes may append at the
 * same time. The file is 0600 from creation.
 */
export async function addKnownHost(file: string, name: string, key: Buffer): Promise<void> {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 })
  await enqueueWrite(file, async () => {
    const text = await readOrEmpty(file)
    if (keysOf(parseKnownHosts(text), name).trusted.some(known => known.key.equals(key))) return
    const handle = await open(file, 'a', 0o600)
    try {
      // Terminate an unfinished last line first; an additional empty line does no harm.
      await handle.appendFile(`${text === '' || text.endsWith('\n') ? '' : '\n'}${knownHostLine(name, key)}`)
      await handle.sync()
    } finally {
      await handle.close()
    }
  })
}

async function readOrEmpty(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  }
}

const writeQueues = new Map<string, Promise<unknown>>()

/** Serializes this process's writes to a file, because hosts connect in parallel. */
function enqueueWrite(file: string, work: () => Promise<void>): Promise<void> {
  const result = (writeQueues.get(file) ?? Promise.resolve()).then(work, work)
  writeQueues.set(
    file,
    result.catch(() => undefined),
  )
  return result
}
