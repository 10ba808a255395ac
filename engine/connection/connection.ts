import type { Duplex, Readable, Writable } from 'node:stream'

export interface ExecOptions {
  /** The command changes nothing: it may run in check mode, and is repeated if the connection breaks. */
  readonly reads?: true
  /** Sent completely, then closed. Without it, the command reads end-of-file. */
  readonly stdin?: string | Uint8Array | Readable
  /** If set, stdout is piped here, with backpressure, instead of being returned. The stream is left open. */
  readonly stdout?: Writable
  /** Files that the command writes from stdin; for logs only. */
  readonly files?: readonly UploadFile[]
  /** The script that the command reads from the start of stdin; for logs only. */
  readonly script?: string
  /** A random word in the script, which is ignored when two scripts are compared; for logs only. */
  readonly nonce?: string
  /** After this the host itself sends the command TERM, then KILL, and the call rejects with `command-timeout`. */
  readonly timeoutSeconds: number
  readonly signal?: AbortSignal
  /** Called with every complete line of stderr as it arrives. */
  readonly onStderrLine?: (line: string) => void
  /** Longer output is truncated to this many trailing bytes. Default 16 MiB. */
  readonly maxOutputBytes?: number
}

export interface ExecResult {
  /** Exit status; null if a signal ended the command. */
  readonly code: number | null
  readonly signal?: string
  readonly stdout: Buffer
  readonly stderr: string
}

/**
 * An open connection to a host. Commands run as root (through sudo for another login user). Rejects only if there is no
 * response (`unreachable`, `command-timeout`), not on a non-zero exit status.
 */
export interface Connection {
  readonly host: string
  /** `command` is a constant or quoted by `shell/quote`; it never contains a secret, because argv is public. */
  exec(command: string, options: ExecOptions): Promise<ExecResult>
  /**
   * Opens a stream to an address that the host can reach. Not counted as a round trip. Rejects if the host is lost or
   * refuses.
   */
  forward(address: string, port: number): Promise<Duplex>
  /** Number of answered requests, for the summary. */
  readonly roundTrips: number
  close(): Promise<void>
}

/** The address of a host's sshd, and the ways to authenticate there. */
export interface SshEndpoint {
  readonly address: string
  readonly port: number
  readonly user: string
  /** Private key files, tried in order after the agent's keys; keys that are also in the agent are tried first. */
  readonly identityFiles: readonly string[]
  /** The key files are set explicitly for this host, so they come before the agent's other keys. */
  readonly identityFilesFirst?: true
  /** Jump hosts only: the target host's key files, tried after the jump host's own. */
  readonly borrowedFiles?: readonly string[]
  /** Use the agent at $SSH_AUTH_SOCK. */
  readonly agent: boolean
  /** Agent socket to use instead of $SSH_AUTH_SOCK. */
  readonly agentSocket?: string
  /** Use only the agent's keys that match a key file. */
  readonly identitiesOnly?: true
  /** OpenSSH known_hosts file with the host's key; new keys are added to it. */
  readonly knownHostsFile: string
  /** Further known_hosts files, which are only read. */
  readonly otherKnownHosts?: readonly string[]
  /** Files of revoked keys: lists of public keys, or OpenSSH's KRLs. */
  readonly revokedHostKeys?: readonly string[]
  /** Name of the host in known_hosts, if not `[address]:port`: a lab's host keeps it when its address changes. */
  readonly hostKeyAlias?: string
  /** Called if the host does not respond at once. If it finds a lockout, the connection is not retried. */
  readonly findLockout?: () => Promise<Lockout | undefined>
  /** Where the password for sudo comes from: `ask`, or a file. */
  readonly sudoPassword?: string
  /** Jump hosts, outermost first. */
  readonly jump: readonly SshEndpoint[]
  /** The ssh_config lines (`file:line`) that these settings came from, for messages. */
  readonly configLocations?: readonly string[]
}

/** A directory to create if it is missing; its content is kept. */
export interface UploadDirectory {
  /** Absolute. */
  readonly path: string
  /** Octal, e.g. `0644`; set at creation, so that the directory is never more open than this. */
  readonly mode: string
  /** `root:root` or `10001:10001`. */
  readonly owner: string
}

/** Content that is read while it is sent. */
export interface UploadSource {
  readonly size: number
  /** Hexadecimal. */
  readonly sha256: string
  /** Throws if the content no longer has that size and checksum, at the latest after its last chunk. */
  read(): Iterable<Uint8Array>
}

/** A file with its whole content. Its directory must exist. */
export interface UploadFile extends UploadDirectory {
  readonly content: string | Uint8Array | UploadSource
  /** The path that the file is renamed to after validation. Default: `path`. */
  readonly destination?: string
  /** Adds the file to the host's list of `secretFiles`. */
  readonly isSecret?: true
}

/** A new symbolic link. Only the upload of a tree creates links. */
export interface UploadLink {
  readonly path: string
  readonly target: string
}

export type UploadEntry = UploadFile | UploadDirectory | UploadLink

export const isFile = (entry: UploadEntry): entry is UploadFile => 'content' in entry

export const isLink = (entry: UploadEntry): entry is UploadLink => 'target' in entry

export const isDirectory = (entry: UploadEntry): entry is UploadDirectory => !isFile(entry) && !isLink(entry)

export const isSource = (content: UploadFile['content']): content is UploadSource =>
  typeof content !== 'string' && 'read' in content

export const sizeOf = (content: UploadFile['content']): number =>
  isSource(content) ? content.size : Buffer.byteLength(content)

export function bytesOf(content: UploadFile['content']): Uint8Array {
  if (isSource(content)) return Buffer.concat([...content.read()])
  return typeof content === 'string' ? Buffer.from(content) : content
}

/** Why a firewall drops this machine's connections, and how to regain access. */
export interface Lockout {
  readonly cause: string
  readonly next: string
}
