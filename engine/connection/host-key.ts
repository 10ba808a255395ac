import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { AndamioError, exitCode } from '../errors.ts'
import { runProgram } from '../process/run.ts'
import { decodeText } from '../state/text-file.ts'
import type { SshEndpoint } from './connection.ts'
import {
  addKnownHost,
  type HostKeys,
  type KnownHost,
  keysOf,
  keyType,
  knownHostLine,
  knownHostsName,
  readKnownHosts,
} from './known-hosts.ts'

/** Signature algorithms by key type, best first, without SHA-1. */
const algorithmsByType = new Map<string, readonly string[]>([
  ['ssh-ed25519', ['ssh-ed25519']],
  ['ecdsa-sha2-nistp256', ['ecdsa-sha2-nistp256']],
  ['ecdsa-sha2-nistp384', ['ecdsa-sha2-nistp384']],
  ['ecdsa-sha2-nistp521', ['ecdsa-sha2-nistp521']],
  ['ssh-rsa', ['rsa-sha2-512', 'rsa-sha2-256']],
])

const allAlgorithms = [...algorithmsByType.values()].flat()
const algorithmsOf = (keys: readonly KnownHost[]): readonly string[] =>
  [...algorithmsByType].flatMap(([type, names]) => (keys.some(key => key.type === type) ? names : []))

/** The entries of one known_hosts file for the host. */
interface Source extends HostKeys {
  readonly file: string
  readonly malformed: readonly number[]
  readonly isEmpty: boolean
  readonly hasUtf16: boolean
}

/** Verifies a host's key. Created from the current known_hosts files for each connection attempt. */
export class HostKeyCheck {
  /**
   * Algorithms to offer: only those of known keys, if there are any, because a key of another type could not be
   * compared.
   */
  readonly algorithms: readonly string[]
  readonly #host: string
  readonly #name: string
  readonly #sources: readonly Source[]
  /** Keys of the same address on port 22, if none is known for its own port. */
  readonly #withoutPort: readonly KnownHost[]
  readonly #revokedHostKeys: readonly string[]
  readonly #acceptNew: boolean

  private constructor(
    host: string,
    { revokedHostKeys = [] }: SshEndpoint,
    name: string,
    sources: readonly Source[],
    withoutPort: readonly KnownHost[],
    acceptNew: boolean,
  ) {
    this.#host = host
    this.#revokedHostKeys = revokedHostKeys
    this.#name = name
    this.#sources = sources
    this.#withoutPort = withoutPort
    this.#acceptNew = acceptNew
    const known = algorithmsOf(this.#trusted)
    this.algorithms = known.length > 0 ? known : [...new Set([...algorithmsOf(withoutPort), ...allAlgorithms])]
  }

  static async read(host: string, endpoint: SshEndpoint, acceptNew = false): Promise<HostKeyCheck> {
    const { address, port, hostKeyAlias, knownHostsFile, otherKnownHosts = [] } = endpoint
    const name = hostKeyAlias ?? knownHostsName(address, port)
    const nameWithoutPort = hostKeyAlias ?? knownHostsName(address, 22)
    const files = await Promise.all(
      [knownHostsFile, ...otherKnownHosts].map(async file => ({ file, known: await readKnownHosts(file) })),
    )
    const sources = files.map(({ file, known }): Source => {
      const { entries, malformed, hasUtf16 } = known
      return { file, malformed, hasUtf16, isEmpty: entries.length + malformed.length === 0, ...keysOf(known, name) }
    })
    const withoutPort =
      nameWithoutPort === name ? [] : files.flatMap(({ known }) => keysOf(known, nameWithoutPort).trusted)
    return new HostKeyCheck(host, endpoint, name, sources, withoutPort, acceptNew)
  }

  get #trusted(): readonly KnownHost[] {
    return this.#sources.flatMap(({ trusted }) => trusted)
  }

  /** Whether `verify` can accept any key. */
  get canSucceed(): boolean {
    return this.#acceptNew || this.#trusted.length + this.#withoutPort.length > 0
  }

  /** Resolves if the key is trusted; else rejects with an error that is not retried. */
  async verify(key: Buffer): Promise<void> {
    const same = ({ key: known }: { key: Buffer }): boolean => known.equals(key)
    const revokedIn = this.#sources.find(({ revoked }) => revoked.some(same))
    if (revokedIn) throw this.#refusal('revoked', key, `marked @revoked in ${revokedIn.file} under ${this.#name}`)
    for (const file of this.#revokedHostKeys) {
      const why = await findRevocationReason(key, file)
      if (why !== undefined) throw this.#refusal('revoked', key, why)
    }
    if (this.#trusted.some(same)) return
    if (this.#trusted.length > 0) throw this.#refusal('changed', key)
    if (this.#withoutPort.some(same)) return
    if (!this.#acceptNew) throw this.#refusal('unknown', key)
    await addKnownHost(this.#sources[0]?.file ?? '', this.#name, key)
  }

  /** The host supports none of the offered algorithms, so it no longer has the known key. */
  noCommonAlgorithmError(): AndamioError {
    return this.#refusal('changed')
  }

  #adviseOnUnknownKey(): string {
    const unread = this.#sources.find(({ hasUtf16 }) => hasUtf16)
    if (unread) return `Save ${unread.file} as UTF-8: it has lines in UTF-16, which ssh does not read either.`
    return this.#sources.some(({ authorities }) => authorities.length > 0)
      ? `Host certificates are not supported. Fetch the key (ssh HOST cat /etc/ssh/ssh_host_ed25519_key.pub), and add it to ${this.#sources[0]?.file} after the name ${this.#name}.`
      : 'Compare the fingerprint on the host (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), then run again with --accept-new-host-keys.'
  }

  #refusal(why: 'unknown' | 'changed' | 'revoked', key?: Buffer, revoked = ''): AndamioError {
    const presented = key ? `it presents ${keyType(key)} ${fingerprint(key)}` : 'it has no key of a known type'
    const known = this.#trusted.map(entry => `${entry.type} ${fingerprint(entry.key)}`).join(', ')
    const sourcesWithKey = this.#sources.filter(({ trusted }) => trusted.length > 0)
    const searched = this.#sources.filter(({ isEmpty }, i) => i === 0 || !isEmpty)
    const malformedLines = searched.flatMap(({ file, malformed }, i) =>
      malformed.map(line => (i === 0 ? String(line) : `${file}:${line}`)),
    )
    const malformedNote = malformedLines.length > 0 ? `; unreadable lines: ${malformedLines.join(', ')}` : ''
    const describeSources = (sources: readonly Source[]) =>
      `${sources.map(({ file }) => file).join(', ')} under ${this.#name}`
    const removeCommand = sourcesWithKey.map(({ file }) => `ssh-keygen -R '${this.#name}' -f ${file}`).join('; ')
    const texts = {
      unknown: {
        message: `The host key of ${this.#host} is not known`,
        cause: `${presented}; there is no key in ${describeSources(searched)}${malformedNote}`,
        next: this.#adviseOnUnknownKey(),
      },
      changed: {
        message: `The host key of ${this.#host} has changed: another machine may be answering`,
        cause: `${presented}; the known key is ${known} in ${describeSources(sourcesWithKey)}${malformedNote}`,
        next: `If the host was recreated, remove its old key with: ${removeCommand}`,
      },
      revoked: {
        message: `The host key of ${this.#host} is revoked`,
        cause: `${presented}; ${revoked}`,
        next: 'Give the host a new key; a revoked key must never be trusted again.',
      },
    }[why]
    return new AndamioError({ code: `host-key-${why}`, place: this.#host, ...texts }, exitCode.hostKeyRefused)
  }
}

/** Returns undefined if the key is not in a RevokedHostKeys file. As with ssh, an unreadable file revokes all keys. */
async function findRevocationReason(key: Buffer, file: string): Promise<string | undefined> {
  const content = await readFile(file).catch((error: Error) => error)
  if (content instanceof Error) return `the list of revoked keys cannot be read: ${content.message}`
  const revoked = `revoked by ${file}`
  if (!content.subarray(0, 6).equals(Buffer.from('SSHKRL')))
    return decodeText(content).includes(key.toString('base64')) ? revoked : undefined
  // ssh-keygen opens its input by path, which fails for Node's pipes, because they are sockets.
  const script = 'cat | ssh-keygen -Q -f "$1" /dev/stdin'
  const stdin = knownHostLine('', key).trimStart()
  const { code, startError } = await runProgram('sh', ['-c', script, 'sh', file], { stdin })
  const status = startError?.message ?? code
  return status === 0 ? undefined : status === 1 ? revoked : `${file} cannot be read by ssh-keygen (status ${status})`
}

/** In the format of `ssh-keygen -l`. */
export const fingerprint = (key: Buffer): string =>
  `SHA256:${createHash('sha256').update(key).digest('base64').replace(/=+$/, '')}`
