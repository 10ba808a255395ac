import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { LimitFunction } from 'p-limit'
import pLimit from 'p-limit'
import { AbortError } from 'p-retry'
import type { AnyAuthMethod, ConnectConfig, KexAlgorithm, ParsedKey, SignCallback, SigningRequestOptions } from 'ssh2'
import { AndamioError, exitCode } from '../errors.ts'
import type { SshEndpoint } from './connection.ts'
import { firstLine, LockedOutError, openWithTimeout, unreachable } from './failures.ts'
import { HostKeyCheck } from './host-key.ts'
import { SshLink } from './ssh-channel.ts'
import { findUnsupportedKeys, KeyLocked, KeyRing } from './ssh-keys.ts'
import { startupFailure } from './ssh-startup.ts'

export interface DialOptions {
  /** Shared by the hosts of a run. */
  readonly keys?: KeyRing
  /** Trust and store the key of a host without a known key. A changed key is never accepted. */
  readonly acceptNewHostKeys?: boolean
  /** Time limit of one attempt, including the login. Default 10. */
  readonly handshakeSeconds?: number
  /** Keepalive interval; after three unanswered ones the connection is lost. Default 10. */
  readonly keepaliveSeconds?: number
}

/** ML-KEM first, and AES-GCM, because Node has it in native code; nothing with SHA-1, CBC or DSA. */
const algorithms = {
  kex: [
    // The types of ssh2 are those of its version 1.
    'mlkem768x25519-sha256' as KexAlgorithm,
    'curve25519-sha256',
    'curve25519-sha256@libssh.org',
    'ecdh-sha2-nistp256',
    'ecdh-sha2-nistp384',
    'ecdh-sha2-nistp521',
    'diffie-hellman-group-exchange-sha256',
    'diffie-hellman-group16-sha512',
    'diffie-hellman-group14-sha256',
  ],
  cipher: [
    'aes128-gcm@openssh.com',
    'aes256-gcm@openssh.com',
    'chacha20-poly1305@openssh.com',
    'aes128-ctr',
    'aes256-ctr',
  ],
  hmac: ['hmac-sha2-256-etm@openssh.com', 'hmac-sha2-512-etm@openssh.com', 'hmac-sha2-256', 'hmac-sha2-512'],
  compress: ['none'],
} satisfies ConnectConfig['algorithms']

/**
 * Tries once to log in to a sshd, through `via` if it is behind a jump host. Rejects with an error from `dialFailure`.
 * A passphrase is asked for between two attempts, because sshd limits the time of a login.
 */
export async function dial(host: string, endpoint: SshEndpoint, options: DialOptions, via?: SshLink): Promise<SshLink> {
  const failure = await startupFailure
  if (failure) throw new AbortError(failure)
  const keys = options.keys ?? new KeyRing()
  const { ready, lockedFiles, notes } = await keys.authMethodsFor(endpoint)
  const logInWith = (methods: readonly AnyAuthMethod[]) =>
    throttleLogin(endpoint, () => logIn(host, endpoint, methods, options, via))
  if (ready.length > 0) {
    try {
      return await logInWith(ready)
    } catch (error) {
      if (lockedFiles().length === 0 || !(error instanceof LoginRefused))
        throw await explainError(error, host, endpoint, notes)
    }
  }
  const locked = lockedFiles()
  // A passphrase that was not given is not asked for again.
  const unlocked = await keys.unlock(locked, endpoint.user).catch(error => {
    throw new AbortError(error)
  })
  if (unlocked.length > 0)
    return logInWith(unlocked).catch(async error => Promise.reject(await explainError(error, host, endpoint, notes)))
  // The host may need no key. Any failure of this attempt is less useful to the user than the missing key.
  const isWorthTrying =
    ready.length === 0 && (await HostKeyCheck.read(host, endpoint, options.acceptNewHostKeys)).canSucceed
  const link = isWorthTrying && (await logInWith([]).catch(() => undefined))
  if (link) return link
  throw await loginRefused(host, endpoint, { notes, locked: locked[0], hadNoKey: locked.length === 0 })
}

/** The host accepted none of the keys. */
class LoginRefused extends Error {
  /** Number of keys that the host allowed, if it closed the connection before it had seen all of them. */
  readonly keysTried: number | undefined
  /** The host accepted a key of the agent, which then did not sign. */
  readonly signFailure: string | undefined

  constructor(keysTried: number | undefined, signFailure: string | undefined) {
    super('login refused')
    this.keysTried = keysTried
    this.signFailure = signFailure
  }
}

const hungUp = 'it closed the connection during the handshake'

const explainError = (error: unknown, host: string, endpoint: SshEndpoint, notes: readonly string[]): unknown =>
  error instanceof LoginRefused
    ? loginRefused(host, endpoint, { notes, keysTried: error.keysTried, signFailure: error.signFailure })
    : error

async function logIn(
  host: string,
  endpoint: SshEndpoint,
  methods: readonly AnyAuthMethod[],
  options: DialOptions,
  via: SshLink | undefined,
): Promise<SshLink> {
  const { Client } = (await import('ssh2')).default
  const check = await HostKeyCheck.read(host, endpoint, options.acceptNewHostKeys)
  const seconds = options.handshakeSeconds ?? 10
  const sock = via ? await forward(via, host, endpoint, seconds) : sshSocket(endpoint.address, endpoint.port)
  if (sock instanceof Socket) watchForLockout(sock, host, endpoint)
  const client = new Client()
  let banner = ''
  sock.once('data', (chunk: Buffer) => {
    banner = chunk.toString('latin1')
  })
  let refusal: unknown
  let keysTried = 0
  const limit = new HandshakeTimeout(seconds, error => client.emit('error', error))
  // ssh tries `none` first, which costs every ordinary host a round trip.
  const all = [...methods.map(method => limit.watchAgent(method)), { type: 'none', username: endpoint.user } as const]
  try {
    await new Promise<void>((resolve, reject) => {
      client.on('ready', resolve)
      // If an agent fails, the next key is tried.
      client.on('error', error => (error as { level?: string }).level !== 'agent' && reject(refusal ?? error))
      client.on('close', () => reject(refusal ?? new Error(hungUp)))
      client.connect({
        username: endpoint.user,
        // The types of ssh2 lack `false`, which ends the login.
        authHandler: (_left, _partial, next) => next(all[keysTried++] ?? (false as never)),
        algorithms: { ...algorithms, serverHostKey: [...check.algorithms] } as NonNullable<ConnectConfig['algorithms']>,
        hostVerifier: (key: Buffer, verdict: (trusted: boolean) => void) => {
          check.verify(key).then(
            () => verdict(true),
            error => {
              refusal = error
              verdict(false)
            },
          )
        },
        readyTimeout: 0,
        keepaliveInterval: (options.keepaliveSeconds ?? 10) * 1000,
        keepaliveCountMax: 2,
        sock,
      })
    })
  } catch (error) {
    client.removeAllListeners().on('error', () => undefined)
    client.destroy()
    sock.destroy()
    const { level, message } = error as { level?: string; message: string }
    const { signFailure } = limit
    // A retry would prompt the user again.
    if (level === 'client-authentication' || signFailure) throw new LoginRefused(undefined, signFailure)
    // When MaxAuthTries is exceeded, OpenSSH says so; other servers just close the connection.
    // Trying again would not help.
    if (/too many authentication failures/i.test(message) || (keysTried > 1 && message === hungUp))
      throw new LoginRefused(keysTried > methods.length ? undefined : keysTried, undefined)
    throw dialFailure(error, host, endpoint, { check, banner })
  } finally {
    limit.stop()
  }
  client.removeAllListeners()
  return new SshLink(host, client, sock)
}

/** sshd's own default limit for a login (LoginGraceTime). */
const approvalSeconds = 120

/** The time limit of a login. An agent gets longer to sign, because it may wait for a person's approval. */
class HandshakeTimeout {
  /** Why the agent has not signed, if it was asked to. */
  signFailure: string | undefined
  readonly #seconds: number
  readonly #fail: (error: Error) => void
  #timer: NodeJS.Timeout | undefined
  #isStopped = false

  constructor(seconds: number, fail: (error: Error) => void) {
    this.#seconds = seconds
    this.#fail = fail
    this.#restart(seconds)
  }

  watchAgent(method: AnyAuthMethod): AnyAuthMethod {
    if (method.type !== 'agent' || typeof method.agent === 'string') return method
    const { agent } = method
    const sign = (key: ParsedKey, data: Buffer, options: SigningRequestOptions, callback: SignCallback): void => {
      this.signFailure = 'the agent did not sign in time; it may be waiting for your approval'
      this.#restart(approvalSeconds)
      agent.sign(key, data, options, (error, signature) => {
        if (this.#isStopped) return
        this.signFailure = error && !(error instanceof KeyLocked) ? 'the agent refused to sign' : undefined
        this.#restart(this.#seconds)
        callback(error, signature)
      })
    }
    return { ...method, agent: Object.assign(Object.create(agent), { sign }) }
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  #restart(seconds: number): void {
    clearTimeout(this.#timer)
    const timeout = Object.assign(new Error('timeout'), { level: 'client-timeout' })
    this.#timer = setTimeout(() => this.#fail(timeout), seconds * 1000)
  }
}

/** A connection that takes longer than this suggests that a firewall drops its packets. */
const lockoutSeconds = 2

/** Destroys a socket that is still connecting if the provider reports that a firewall blocks it. */
function watchForLockout(socket: Socket, host: string, endpoint: SshEndpoint): void {
  if (!endpoint.findLockout) return
  const check = async (): Promise<void> => {
    const lockout = socket.connecting && (await endpoint.findLockout?.())
    if (lockout && socket.connecting) socket.destroy(new LockedOutError(host, placeOf(host, endpoint), lockout))
  }
  setTimeout(check, lockoutSeconds * 1000).unref()
}

/** For an address that drops all packets, the jump host would wait as long as its kernel does, which is minutes. */
async function forward(via: SshLink, host: string, endpoint: SshEndpoint, seconds: number): Promise<Duplex> {
  try {
    return await openWithTimeout(seconds, via.forward(endpoint.address, endpoint.port))
  } catch (error) {
    throw dialFailure(error, host, endpoint)
  }
}

/** sshd drops logins at random from the 10th pending one (MaxStartups), and a jump host sees every host's login. */
const maxPendingLogins = 10
const loginLimiters = new Map<string, LimitFunction>()

/** Limits concurrent logins at the same sshd. Logins at different ones do not wait for each other. */
export function throttleLogin<T>(sshd: { readonly address: string; readonly port: number }, logIn: () => Promise<T>) {
  const key = `${sshd.address} ${sshd.port}`
  const limiter = loginLimiters.get(key) ?? pLimit(maxPendingLogins)
  loginLimiters.set(key, limiter)
  return limiter(logIn)
}

/**
 * Creates a connecting socket for ssh2. Nagle's algorithm would delay every command by 40 ms; but ssh2 writes each
 * packet in three parts, and without Nagle each would be sent by itself. So this joins everything that is written in
 * one tick.
 */
export function sshSocket(address: string, port: number): Socket {
  // `connect` resets `write`, so it is replaced afterwards.
  const socket = new Socket().setNoDelay(true).connect(port, address)
  const write = socket.write.bind(socket) as (...args: readonly unknown[]) => boolean
  socket.write = (...args: readonly unknown[]): boolean => {
    if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(() => socket.uncork())
    }
    return write(...args)
  }
  return socket
}

interface Ssh2Error extends Error {
  readonly level?: string
  readonly code?: string
}

/** Errors that may be temporary: the host is booting, its sshd is busy, the network has a problem. */
const transientErrors = new Map([
  ['ECONNREFUSED', 'nothing listens there'],
  ['ECONNRESET', 'it hung up'],
  ['EPIPE', 'it hung up'],
  ['ETIMEDOUT', 'it does not answer'],
  ['EHOSTUNREACH', 'there is no route to it'],
  ['ENETUNREACH', 'there is no route to its network'],
  ['EAI_AGAIN', 'its name cannot be resolved at the moment'],
])

interface HandshakeInfo {
  readonly check?: HostKeyCheck
  /** First data from the host. */
  readonly banner?: string
}

/**
 * Describes a failed attempt. Returns p-retry's `AbortError` if a retry cannot help: a refused host key or login, an
 * unknown name, no common algorithm.
 */
export function dialFailure(error: unknown, host: string, endpoint: SshEndpoint, handshake: HandshakeInfo = {}): Error {
  if (error instanceof AndamioError) return new AbortError(error)
  const { code, level, message } = error as Ssh2Error
  const { check, banner = '' } = handshake
  const place = placeOf(host, endpoint)
  // sshd drops a connection with a line of text: after failed logins (PerSourcePenalties), or with too many unfinished
  // ones.
  const line = banner.split(/\r?\n/, 1)[0] ?? ''
  if (line !== '' && !line.startsWith('SSH-'))
    return unreachable(host, `it answers ${JSON.stringify(firstLine(line))} instead of an ssh handshake`, { place })
  const reason = transientErrors.get(code ?? '')
  if (code === 'EHOSTUNREACH' && process.platform === 'darwin' && privateAddress.test(endpoint.address))
    return unreachable(host, `${reason} (${code})`, { place, next: allowLocalNetwork })
  if (reason !== undefined) return unreachable(host, `${reason} (${code})`, { place })
  if (level === 'client-timeout') return unreachable(host, 'it does not answer: no ssh handshake in time', { place })
  if (level === 'handshake' && check && /host key (format|algorithm)/i.test(message))
    return new AbortError(check.noCommonAlgorithmError())
  if (code === 'ENOTFOUND') return new AbortError(unreachable(host, unknownName(endpoint), { place, next: dnsAdvice }))
  if (level === 'handshake') return new AbortError(unreachable(host, message, { place, ...adviseOnAlgorithm(message) }))
  return unreachable(host, message, { place })
}

/** For ssh2's `no matching key exchange algorithm`, `no matching C->S cipher` and `no matching C->S MAC`. */
function adviseOnAlgorithm(message: string): { readonly next?: string } {
  const [, kind] = /no matching .*(key exchange|cipher|MAC)/.exec(message) ?? []
  const add = (name: string | undefined, setting: string) =>
    `Add ${name} to ${setting} in the host's sshd_config, and reload sshd.`
  if (kind === undefined) return {}
  if (kind === 'cipher') return { next: add(algorithms.cipher[0], 'Ciphers') }
  if (kind === 'MAC') return { next: add(algorithms.hmac[0], 'MACs') }
  return {
    next: `andamio has neither sntrup761 nor SHA-1. ${add(`${algorithms.kex[0]} (OpenSSH 9.9 or later) or ${algorithms.kex[1]}`, 'KexAlgorithms')}`,
  }
}

const privateAddress = /^(10|192\.168|172\.(1[6-9]|2\d|3[01]))\./
const allowLocalNetwork =
  'If the host is up, macOS blocks the connection: allow your terminal or editor in System Settings > Privacy & Security > Local Network, and restart it.'

const unknownName = ({ address }: SshEndpoint): string => `the name ${address} cannot be resolved here (ENOTFOUND)`
const dnsAdvice =
  'Check its spelling. Names in the inventory are not in DNS: set an address, or a HostName ' + 'in ~/.ssh/config.'

/** Includes the lines of ssh_config that were used. */
function placeOf(host: string, { user, address, port, configLocations = [] }: SshEndpoint): string {
  const lines = [...configLocations].sort((one, other) => one.localeCompare(other, 'en', { numeric: true }))
  const configNote = lines.length === 0 ? '' : `, by ${lines.join(', ')}`
  return `${host} (${user}@${address}:${port}${configNote})`
}

interface RefusalDetails {
  /** The available keys, and those that could not be used. */
  readonly notes: readonly string[]
  /** Number of keys that the host allowed, if it closed the connection before it had seen all. */
  readonly keysTried?: number | undefined
  /** An encrypted key file without a passphrase. */
  readonly locked?: string | undefined
  readonly signFailure?: string | undefined
  readonly hadNoKey?: boolean
}

async function loginRefused(host: string, endpoint: SshEndpoint, refused: RefusalDetails): Promise<Error> {
  const failure = { code: 'login-refused', place: placeOf(host, endpoint), ...describeRefusal(host, endpoint, refused) }
  const isExplained = refused.signFailure ?? refused.keysTried
  const unsupported = isExplained ? [] : await findUnsupportedKeys(endpoint)
  if (unsupported.length > 0) {
    const { user, address, port } = endpoint
    const file = '~/.ssh/id_andamio'
    const addKeyCommand = `ssh-keygen -t ed25519 -f ${file} && ssh-copy-id -f -i ${file} -p ${port} ${user}@${address}`
    failure.cause = `andamio cannot use ${unsupported.join(', or ')}; ${failure.cause}`
    if (!refused.locked)
      failure.next = `If ssh can log in, add an ordinary key, and set it as \`key\` in the inventory:\n${addKeyCommand}`
  }
  return new AbortError(new AndamioError(failure, exitCode.unreachable))
}

function describeRefusal(
  host: string,
  { user }: SshEndpoint,
  { notes, keysTried, locked, signFailure, hadNoKey }: RefusalDetails,
) {
  if (signFailure && !locked)
    return {
      message: `The SSH agent did not sign the login to ${host}`,
      cause: signFailure,
      next: 'Run the same command again, and approve the request of the agent. It asks once for each host.',
    }
  if (hadNoKey)
    return {
      message: `There is no key to log in to ${host} with`,
      cause: notes.join(', ') || 'no agent and no key file is set',
      next: 'Set a key in the inventory, or add one to an agent with ssh-add.',
    }
  const tried = `tried: ${notes.join(', ')}`
  return {
    message: `${host} accepts none of the keys for ${user}`,
    cause:
      keysTried === undefined
        ? tried
        : `it allows ${keysTried} keys per login (MaxAuthTries), which were not enough; ${tried}`,
    next: adviseOnKeys(host, user, keysTried, locked),
  }
}

/** Name of a jump host in messages. */
export const jumpHostLabel = (address: string, host: string): string => `${address} (on the way to ${host})`
const isJumpHost = (name: string): boolean => name.includes(' (on the way to ')

function adviseOnKeys(host: string, user: string, keysTried: number | undefined, locked: string | undefined): string {
  if (locked) return `Unlock the key first: ssh-add ${locked}`
  const file = 'IdentityFile in ~/.ssh/config'
  if (keysTried !== undefined)
    return `Set the correct key: as \`key\` in the inventory, or as ${file} with \`IdentitiesOnly yes\`.`
  const alternative = isJumpHost(host)
    ? `set the jump host's user as \`jump: [USER@HOST]\` in the inventory, and its key as ${file}`
    : 'set the correct key in the inventory'
  return `Add the public key to ~${user}/.ssh/authorized_keys on ${host}, or ${alternative}.`
}
