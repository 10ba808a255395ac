import type { Duplex } from 'node:stream'
import type { HostLoss, Json } from '../report/events.ts'
import type { HostShell } from './host-shell.ts'

/** Identifies a resource: within one target, kind and id are unique. */
export interface Ref {
  readonly kind: string
  readonly id: string
}

interface Found {
  /** Prerequisites that the host does not have: the folder of a file, its owner. */
  readonly lacks?: readonly Ref[]
}

export interface Present<S> extends Found {
  readonly is: 'present'
  readonly state: S
}
/** Confirmed absence: ENOENT, 404, or the tool that would manage it is not installed. */
export interface Absent extends Found {
  readonly is: 'absent'
}
/** No answer, or one that cannot be parsed. Such a resource is never applied and never taken for absent. */
export interface Unknown {
  readonly is: 'unknown'
  readonly why: string
}
export type Answer<S> = Present<S> | Absent | Unknown

export const absent: Absent = { is: 'absent' }
export const present = <S>(state: S): Present<S> => ({ is: 'present', state })
export const unknown = (why: string): Unknown => ({ is: 'unknown', why })

/** Output of one shell fragment. */
export interface FragmentOutput {
  readonly status: number
  /** Without trailing newlines and NUL bytes, as after the shell's command substitution. */
  readonly stdout: string
}

/**
 * A read-only fragment of POSIX sh, and the parser of its output. All fragments of one host and play are sent in one
 * script.
 *
 * The fragment runs as root in a subshell without input and with its own time limit. It exits 0 if it has an answer,
 * also if that answer is "not there"; any other status makes the answer unknown. It starts no slow program.
 */
export interface HostProbe<S extends Json> {
  readonly of: 'host'
  /**
   * Probes with equal `merge` run as one fragment over all their keys, in order, without duplicates: one dpkg-query for
   * all.
   */
  readonly merge?: string
  readonly keys: readonly string[]
  readonly script: (keys: readonly string[]) => string
  /** Parses the whole fragment's output and picks its own keys. If it throws, the answer is unknown. */
  readonly parse: (output: string) => Answer<S>
  /** Default 10. */
  readonly timeoutSeconds?: number
}

/** Reads something other than a shell: an API, this machine, a registry. Concurrent on one session. */
export interface ApiProbe<S extends Json, R = unknown> {
  readonly of: 'api'
  readonly target: ApiTarget<R, unknown>
  readonly read: (reader: R) => Promise<Answer<S>>
}

/**
 * Two probes with one combined answer: a worker's state depends on its files and on the cluster's API. A change of its
 * resource counts as an earlier change on both targets.
 */
export interface JointProbe<S extends Json> {
  readonly of: 'both'
  // biome-ignore lint/suspicious/noExplicitAny: the two parts answer with states of their own, joined by `combine`.
  readonly host: HostProbe<any>
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  readonly api: ApiProbe<any, any>
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  readonly combine: (host: Answer<any>, api: Answer<any>) => Answer<S>
}

// biome-ignore lint/suspicious/noExplicitAny: an API probe's reader is known to its own target only.
export type Probe<S extends Json> = HostProbe<S> | ApiProbe<S, any> | JointProbe<S>

/** Anything with an API: the cluster, a registry, a cloud account, this machine. R only reads, W may write. */
export interface ApiTarget<R, W> {
  readonly name: string
  /** The group whose hosts serve the API. `--limit` includes the target if it includes the group's first host. */
  readonly group?: string
  /** Opens one session for the run, or returns that the target does not exist yet, or why that is unknown. */
  open(lab: Reach): Promise<Answer<ApiSession<R, W>>>
}

export interface ApiSession<R, W> {
  readonly reader: R
  /** Returns the writer for a list of resources; its waits are reported under the name `target`. */
  writerFor(target: string): W
  /** Requests answered so far. */
  roundTrips(): number
  close(): Promise<void>
}

/** Reads from a host for the roles of other hosts. */
export interface HostValues {
  /** Like `readOn`, but cached for the play. A host that cannot be reached gives `unknown`. */
  read(value: HostValue): Promise<Answer<string>>
  /** In check mode: what the earlier plays would or may change on the host. */
  pendingOn(host: string): readonly Ref[]
}

export interface HostValue {
  readonly host: string
  readonly id: string
  readonly script: string
  readonly timeoutSeconds: number
}

/** The parts of a run that a target may use to open its session. */
export interface Reach {
  readonly lab: string
  /** The lab's state folder, with its identity and secrets. */
  readonly stateFolder: string
  hostsOf(group: string): readonly string[]
  /** Whether `--limit` includes the host. */
  takesPart(host: string): boolean
  /** Address at which the operator reaches the host; undefined while the host does not exist. */
  addressOf(host: string): string | undefined
  /** Runs a read-only script on a host and returns its output; absent while the host does not exist. */
  readOn(host: string, script: string, timeoutSeconds?: number): Promise<Answer<string>>
  readonly values?: HostValues
  /** Write access to a running host, for a change that spans several hosts. */
  shellOn(host: string): Promise<HostShell>
  /** The run's session with another target. */
  api<R, W>(target: ApiTarget<R, W>): Promise<Answer<ApiSession<R, W>>>
  /**
   * Opens streams to the ports of a running host: directly if possible, else through SSH. `among` reaches a program
   * that listens only on the address that the lab's hosts use.
   */
  tunnelTo(host: string): ((port: number, at?: 'itself' | 'among') => Promise<Duplex>) | undefined
  /** The port at `addressOf` that maps to the host's `port`, if the host is reached through published ports. */
  publishedPort?(host: string, port: number): number | undefined
  /** The run only reads, so it will not start what it finds stopped. */
  readonly isCheck?: boolean
  /** Awaited before every single write. Throws if another run holds the lab's lease, or has held it in the meantime. */
  mayWrite(): Promise<void>
  /** Asks for consent to a data loss that only `apply` can detect. Throws if the user declines. */
  consent(losses: readonly HostLoss[]): Promise<void>
  /** Reports what `target` is waiting for, the time limit, and the current state. */
  waiting(target: string, what: string, limitSeconds: number, detail?: string): void
  /** Prints a text that stays in the output, unlike the state of a wait. */
  notify?(level: 'info' | 'warning', text: string, options?: { readonly transient: true }): void
  /** Aborted when the run is interrupted: waits end. */
  readonly signal: AbortSignal
}
