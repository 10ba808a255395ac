/**
 * Events that a run sends to its reporters. Types only: every layer may import this file, and reporters import nothing
 * else.
 *
 * With `--json` each event is one line on stdout, so this file is a public format. Fields are only ever added.
 */

/** `assumed` is the `ok` of a host that does not exist yet, according to the record of its image. */
export type Outcome = 'ok' | 'assumed' | 'changed' | 'would-change' | 'unknown' | 'failed'

/** A JSON value; the state of resources must survive a log file. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json }

/** One attribute that differs, or differed. `after` is `{ late }` if the value is known only after creation. */
export interface Change {
  readonly attribute: string
  readonly before: Json
  readonly after: Json | { readonly late: string }
  /** The reason for a value that the role has not declared: `it holds a secret`. */
  readonly why?: string
  /** Unified diff of text content, with `--diff`. Never contains a secret. */
  readonly text?: string
  /** Why there is no diff in spite of `--diff`: `a secret`, `too large (1.2 MB)`. */
  readonly noText?: string
  /** `attribute` names an object that is deleted. Reports list each one. */
  readonly deletes?: true
  /** Data that this change destroys, including what is deleted along with it. */
  readonly loses?: readonly Loss[]
}

/** Data that cannot be made again from the user's files. */
export type Loss = {
  /** In the user's terms: `its disk`. Identifies the loss on its target, so it has no size or time. */
  readonly what: string
  /** Follows after a comma: `with the volume of claim shop/db (412 MB)`. */
  readonly detail?: string
  /**
   * The flag that permits the loss. Without the flag, a run asks on a terminal and fails without one. With `given`,
   * there is no prompt, because the user's role requests the loss.
   */
  readonly consent: 'yes' | 'prune-data' | 'take-over' | 'given'
  /**
   * For a loss that may not happen. `possible`: the run does not find out. `fallback`: only a plan lists it, and `apply`
   * declares it again if the fallback is needed.
   */
  readonly risk?: 'possible' | 'fallback'
  /** Where the data is. Default: the target of the resource. */
  readonly host?: string
}

export type HostLoss = Loss & { readonly host: string }

export interface NewestBackup {
  /** `9 days ago`, `2 hours ago, without volumes`, `none`. */
  readonly summary: string
  /** ISO 8601. */
  readonly time?: string
  readonly file?: string
  /** The backup's key file, unless it is the default. */
  readonly key?: string
  /** If this backup has no volumes: the newest backup with volumes. */
  readonly withVolumes?: NewestBackup
}

/** Everything that a person needs to act on a failure. */
export interface Failure {
  /** Stable name such as `host-key-changed`; documented in docs/errors.md. */
  readonly code: string
  readonly message: string
  /** `inventory/local.yaml:3:7`, or a host and a command. */
  readonly place?: string
  readonly cause?: string
  /** Last lines of the failed command's stderr, or of its stdout if it reports errors there. */
  readonly stderr?: readonly string[]
  readonly next?: string
  /** The input may be right, and lack only something that its author's machine has. */
  readonly mayWorkElsewhere?: boolean
}

/** A part of the end of a command. It replaces an earlier entry of the same kind and key. Lower ranks come first. */
export type ClosingEntry = { readonly key: string; readonly rank?: number } & (
  | { readonly kind: 'outcome' | 'summary' | 'warning' }
  /** Printed only with `--verbose`. */
  | { readonly kind: 'detail' }
  /** Withdraws the warning of this key. */
  | { readonly kind: 'resolved' }
  /** The key is the command. `next` follows a success, `recovery` a failure. */
  | { readonly kind: 'next' | 'recovery'; readonly purpose: string }
  | { readonly kind: 'blocker'; readonly failure: Failure }
)

/** Resources of one target that the output for people shows as one line: a bundled role on a new host. */
export interface Fold {
  readonly name: string
  readonly summary: string
  /** How many resources it has on this target. */
  readonly size: number
}

/** Marks a file, directory or removal of a `folder`, whose changes the output for people shows as one line. */
export interface FolderPart {
  readonly path: string
  readonly isLast: boolean
}

export interface HostCount {
  ok: number
  changed: number
  unknown: number
  failed: number
  unreachable: number
  /** Only for a host that does not exist yet. */
  assumed?: number
  /** Failures within an `attempt`. As in Ansible, they also count as ok. */
  ignored?: number
}

type Stamped<T extends string, Fields = unknown> = { readonly type: T; readonly at: string } & Readonly<Fields>

/** A part of the run that takes time. */
export interface TimedPhase {
  readonly what: string
  readonly seconds: number
}

export type RunStart = Stamped<
  'run.start',
  {
    playbook: string
    lab: string
    inventory: string
    check: boolean
    hosts: readonly string[]
    /** Titles of its plays, in order, as far as known; a play without anything to do may not start. */
    plays?: readonly string[]
    /** Startup phases, in order. */
    startup?: readonly TimedPhase[]
  }
>
export type PlayStart = Stamped<'play.start', { play: string; hosts: readonly string[] }>
export type PlayEnd = Stamped<'play.end', { play: string; seconds: number }>
/** The connection to a host opened after `seconds`. */
export type HostReady = Stamped<'host.ready', { host: string; address: string; seconds: number }>
/** The state of `resources` resources on a host or another target was read, in one request for all of them. */
export type Looked = Stamped<'looked', { play: string; host: string; resources: number; seconds: number }>
export type HostLost = Stamped<'host.unreachable', { host: string; failure: Failure }>
export type ResourceStart = Stamped<
  'resource.start',
  { play: string; host: string; role: string; kind: string; id: string }
>
export type ResourceEnd = Stamped<
  'resource.end',
  {
    play: string
    host: string
    role: string
    kind: string
    id: string
    outcome: Outcome
    seconds: number
    changes: readonly Change[]
    /** The earlier resource that caused this change, as `kind id`. */
    by?: string
    /** The `read` that this resource depends on, as `kind id`. */
    within?: string
    /** Why the outcome is `unknown`, e.g. `until cp exists`. */
    why?: string
    /** With `unknown`, on a host that does not exist yet: the attributes that the resource is to have. */
    desired?: readonly Change[]
    failure?: Failure
    /** Its failure within an `attempt`; the outcome is `ok`. */
    ignored?: Failure
    /** Output of a user's command, with `--verbose`. */
    output?: string
    /** The host continues after this failure, and the run fails at its end. */
    goesOn?: true
    fold?: Fold
    folder?: FolderPart
  }
>
/** A long wait. Sent at its beginning and whenever `detail` changes. */
export type Wait = Stamped<
  'wait',
  { host: string; what: string; detail?: string; limitSeconds: number; seconds: number }
>
/** Progress of long work on this machine: `done` of `total` in `unit`. */
export type Progress = Stamped<
  'progress',
  {
    task: string
    detail?: string
    done?: number
    total?: number
    unit?: string
    seconds: number
    ended?: 'ok' | 'failed'
  }
>
export type Notice = Stamped<
  'notice',
  {
    level: 'info' | 'warning'
    text: string
    /** The text is a line as in a terminal: a command or its output. */
    shown?: true
    /** Printed at the end of the run, below the recap. */
    closing?: true
    /** Its place in the end. */
    entry?: ClosingEntry
    /** A problem seen during a wait. The end does not repeat it: by then it is solved, or it is a failure. */
    transient?: true
    /** An earlier run has said it, so the output for people has it only with `--verbose`. */
    routine?: true
    /** The class of a warning about an app. `will-not-work` is certain, given the current files and network. */
    finding?: 'will-not-work' | 'advice'
    /** A file that was written completely. */
    path?: string
    /** The content of the text, for programs. */
    data?: Readonly<Record<string, Json>>
    /** Data that the run is about to destroy, or would in check mode. Sent once for each loss. */
    loss?: HostLoss
    /** With `loss`, for a lab that can have backups. */
    newestBackup?: NewestBackup
    /** With `loss`: the user has seen it at a prompt, and accepted it. */
    confirmed?: true
  }
>
/** A notice before it is sent. */
export type UnsentNotice = Omit<Notice, 'at'>
export type CheckStart = Stamped<'check.start', { id: string; title: string }>
export type CheckEnd = Stamped<
  'check.end',
  {
    id: string
    title: string
    /** False only for a failure. */
    passed: boolean
    saw: string
    /** The check did not run; `saw` is the reason. */
    skipped?: true
    /** What to do if it failed. */
    next?: string
  }
>
export type RunEnd = Stamped<
  'run.end',
  {
    exit: number
    seconds: number
    /** A round trip is one script or request and its answer. */
    roundTrips: number
    /** Peak resident memory of this process. */
    memoryBytes: number
    hosts: Readonly<Record<string, Readonly<HostCount>>>
    /** Counts of the cluster, the registry and this machine. Absent if there are none. */
    others?: Readonly<Record<string, Readonly<HostCount>>>
    failure?: Failure
    /** The command that resumes an interrupted or failed run. */
    resume?: string
  }
>

export type Event =
  | RunStart
  | PlayStart
  | PlayEnd
  | HostReady
  | Looked
  | HostLost
  | ResourceStart
  | ResourceEnd
  | Wait
  | Progress
  | Notice
  | CheckStart
  | CheckEnd
  | RunEnd

/** Distributes over the union, so that an emitter's literal keeps its own fields. */
export type Unstamped<E> = E extends Event ? Omit<E, 'at'> : never

/** Sends an event; the receiver adds the time. */
export type Emit = (event: Unstamped<Event>) => void

/** Receives events in order; `close` writes what is still buffered. */
export interface Reporter {
  on(event: Event): void
  close(): Promise<void> | void
}
