import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { LimitFunction } from 'p-limit'
import pLimit from 'p-limit'
import { AbortError } from 'p-retry'
import type { AnyAuthMethod, ConnectConfig } from 'ssh2'
import { AndamioError, exitCode } from '../errors.ts'
import type { SshEndpoint } from './connection.ts'
import { firstLine, unreachable, within } from './failures.ts'
import { HostKeyCheck } from './host-key.ts'
import { SshLink } from './ssh-channel.ts'
import { KeyRing } from './ssh-keys.ts'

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

/** AES-GCM first, because Node has it in native code; nothing with SHA-1, CBC or DSA. */
const algorithms = {
  kex: [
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
  const keys = options.keys ?? new KeyRing()
  const { ready, lockedFiles, notes } = await keys.logins(endpoint)
  if (ready.length > 0) {
    try {
      return await throttleLogin(endpoint, () => logIn(host, endpoint, ready, options, via))
    } catch (error) {
      if (lockedFiles().length === 0 || !(error instanceof LoginRefused))
        throw explainError(error, host, endpoint, notes)
    }
  }
  const locked = lockedFiles()
  if (ready.length === 0 && locked.length === 0) throw nothingToLogInWith(host, endpoint, notes)
  // A passphrase that was not given is not asked for again.
  const unlocked = await keys.unlock(locked, endpoint.user).catch(error => {
    throw new AbortError(error)
  })
  if (unlocked.length === 0) throw loginRefused(host, endpoint, { notes, locked: locked[0] })
  try {
    return await throttleLogin(endpoint, () => logIn(host, endpoint, unlocked, options, via))
  } catch (error) {
    throw explainError(error, host, endpoint, notes)
  }
}

/** The host accepted none of the keys. */
class LoginRefused extends Error {
  /** Number of keys that it allowed, if it closed the connection before it had seen all of them. */
  readonly shown: number | undefined

  constructor(shown?: number) {
    super('login refused')
    this.shown = shown
  }
}

const hungUp = 'it closed the connection during the handshake'

const explainError = (error: unknown, host: string, endpoint: SshEndpoint, notes: readonly string[]): unknown =>
  error instanceof LoginRefused ? loginRefused(host, endpoint, { notes, shown: error.shown }) : error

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
  const client = new Client()
  let greeting = ''
  sock.once('data', (chunk: Buffer) => {
    greeting = chunk.toString('latin1')
  })
  let refusal: unknown
  let shown = 0
  try {
    await new Promise<void>((resolve, reject) => {
      client.on('ready', resolve)
      // If an agent fails, the next key is tried.
      client.on('error', error => (error as { level?: string }).level !== 'agent' && reject(refusal ?? error))
      client.on('close', () => reject(refusal ?? new Error(hungUp)))
      client.connect({
        username: endpoint.user,
        // The types of ssh2 lack `false`, which ends the login.
        authHandler: (_left, _partial, next) => next(methods[shown++] ?? (false as never)),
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
        readyTimeout: seconds * 1000,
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
    if (level === 'client-authentication') throw new LoginRefused()
    // A host that allows no more keys (MaxAuthTries) ends like this: sshd says so, others just close the connection.
    // Trying again would not help.
    if (/too many authentication failures/i.test(message) || (shown > 1 && message === hungUp))
      throw new LoginRefused(shown)
    throw dialFailure(error, host, endpoint, { check, greeting })
  }
  client.removeAllListeners()
  return new SshLink(host, client, sock)
}

/** For an address that drops all packets, the jump host would wait as long as its kernel does, which is minutes. */
async function forward(via: SshLink, host: string, endpoint: SshEndpoint, seconds: number): Promise<Duplex> {
  try {
    return await within(seconds, via.forward(endpoint.address, endpoint.port))
  } catch (error) {
    throw dialFailure(error, host, endpoint)
  }
}

/** sshd drops logins at random from the 10th pending one (MaxStartups), and a jump host sees every host's login. */
const maxPendingLogins = 10
const turns = new Map<string, LimitFunction>()

/** Limits concurrent logins at the same sshd. Logins at different ones do not wait for each other. */
export function throttleLogin<T>(sshd: { readonly address: string; readonly port: number }, logIn: () => Promise<T>) {
  const key = `${sshd.address} ${sshd.port}`
  const turn = turns.get(key) ?? pLimit(maxPendingLogins)
  turns.set(key, turn)
  return turn(logIn)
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

interface Met {
  readonly check?: HostKeyCheck
  /** First data from the host. */
  readonly greeting?: string
}

/**
 * Describes a failed attempt. Returns p-retry's `AbortError` if a retry cannot help: a refused host key or login, an
 * unknown name, no common algorithm.
 */
export function dialFailure(error: unknown, host: string, endpoint: SshEndpoint, met: Met = {}): Error {
  if (error instanceof AndamioError) return new AbortError(error)
  const { code, level, message } = error as Ssh2Error
  const { check, greeting = '' } = met
  const place = placeOf(host, endpoint)
  // sshd drops a connection with a line of text: after failed logins (PerSourcePenalties), or with too many unfinished
  // ones.
  const said = greeting.split(/\r?\n/, 1)[0] ?? ''
  if (said !== '' && !said.startsWith('SSH-'))
    return unreachable(host, `it answers ${JSON.stringify(firstLine(said))} instead of an ssh handshake`, { place })
  const reason = transientErrors.get(code ?? '')
  if (code === 'EHOSTUNREACH' && process.platform === 'darwin' && privateAddress.test(endpoint.address))
    return unreachable(host, `${reason} (${code})`, { place, next: allowLocalNetwork })
  if (reason !== undefined) return unreachable(host, `${reason} (${code})`, { place })
  if (level === 'client-timeout') return unreachable(host, 'it does not answer: no ssh handshake in time', { place })
  if (level === 'handshake' && check && /host key (format|algorithm)/i.test(message))
    return new AbortError(check.noneOffered())
  if (code === 'ENOTFOUND') return new AbortError(unreachable(host, unknownName(endpoint), { place, next: nameIt }))
  if (level === 'handshake') return new AbortError(unreachable(host, message, { place }))
  return unreachable(host, message, { place })
}

const privateAddress = /^(10|192\.168|172\.(1[6-9]|2\d|3[01]))\./
const allowLocalNetwork =
  'If the host is up, macOS blocks the connection: allow your terminal or editor in System Settings > Privacy & Security > Local Network, and restart it.'

const unknownName = ({ address }: SshEndpoint): string => `the name ${address} cannot be resolved here (ENOTFOUND)`
const nameIt =
  'Check its spelling. Names in the inventory are not in DNS: set an address, or a HostName ' + 'in ~/.ssh/config.'

/** Includes the lines of ssh_config that were used. */
function placeOf(host: string, { user, address, port, configLocations = [] }: SshEndpoint): string {
  const lines = [...configLocations].sort((one, other) => one.localeCompare(other, 'en', { numeric: true }))
  const by = lines.length === 0 ? '' : `, by ${lines.join(', ')}`
  return `${host} (${user}@${address}:${port}${by})`
}

interface Refused {
  /** The available keys, and those that could not be used. */
  readonly notes: readonly string[]
  /** Number of keys that the host allowed, if it closed the connection before it had seen all. */
  readonly shown?: number | undefined
  /** An encrypted key file without a passphrase. */
  readonly locked?: string | undefined
}

function loginRefused(host: string, endpoint: SshEndpoint, { notes, shown, locked }: Refused): Error {
  const { user } = endpoint
  const cause = `tried: ${notes.join(', ')}`
  const failure = {
    code: 'login-refused',
    message: `${host} accepts none of the keys for ${user}`,
    place: placeOf(host, endpoint),
    cause:
      shown === undefined ? cause : `it allows ${shown} keys a login (MaxAuthTries), which were not enough; ${cause}`,
    next: nextAfter(host, user, shown, locked),
  }
  return new AbortError(new AndamioError(failure, exitCode.unreachable))
}

/** Name of a jump host in messages. */
export const jumpHostLabel = (address: string, host: string): string => `${address} (on the way to ${host})`
const isOnTheWay = (name: string): boolean => name.includes(' (on the way to ')

function nextAfter(host: string, user: string, shown: number | undefined, locked: string | undefined): string {
  if (locked) return `Unlock the key first: ssh-add ${locked}`
  const file = 'IdentityFile in ~/.ssh/config'
  if (shown !== undefined)
    return `Name the right key: as \`key\` in the inventory, or as ${file} with \`IdentitiesOnly yes\`.`
  const name = isOnTheWay(host)
    ? `name its user as \`jump: [USER@HOST]\` in the inventory, and its key as ${file}`
    : 'name the right key in the inventory'
  return `Add the public key to ~${user}/.ssh/authorized_keys on ${host}, or ${name}.`
}

/** There was no key to try, so the host was not contacted. */
function nothingToLogInWith(host: string, endpoint: SshEndpoint, notes: readonly string[]): Error {
  const failure = {
    code: 'login-refused',
    message: `There is no key to log in to ${host} with`,
    place: placeOf(host, endpoint),
    cause: notes.join(', ') || 'no agent and no key file is set',
    next: 'Set a key in the inventory, or add one to an agent with ssh-add.',
  }
  return new AbortError(new AndamioError(failure, exitCode.unreachable))
}
