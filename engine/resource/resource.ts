import type { UploadEntry } from '../connection/connection.ts'
import type { Change, Failure, Json, Loss, Outcome } from '../report/events.ts'
import type { Secret } from '../shell/secret.ts'
import type { Health } from './health.ts'
import type { HostWriter } from './host.ts'
import type { Eventual } from './late.ts'
import {
  type Absent,
  type Answer,
  type ApiProbe,
  type ApiTarget,
  type HostProbe,
  type Present,
  type Probe,
  present,
  type Ref,
} from './probe.ts'

export { type Absent, type Answer, absent, type Present, present, type Ref, unknown } from './probe.ts'

/** Lets a diff ask whether something earlier in the list is about to change, so that check mode can predict changes. */
export interface WillChange {
  change(other: Ref): boolean
  /** Everything that changes before this resource on this target; undefined if nothing does. */
  earlier?(): readonly Ref[]
}

/** What a resource depends on, and what depends on it. */
interface Dependencies<S> {
  /** Dependencies beyond the order of the list: this resource is probed again after any of these was applied. */
  readonly after?: readonly Ref[]
  /** Later resources that are altered when this one is applied, e.g. the unit that a Debian package starts. */
  readonly alters?: readonly Ref[]
  /** The resources of its `freshAfter`: `converge` records their changes on the host (stamp.ts). */
  readonly watches?: readonly Ref[]
  /** The host's programs may write to this file, which is no reason to restart what has it in `freshAfter`. */
  readonly holdsData?: true
  /** Its state depends on what earlier plays do on these hosts. */
  readonly readsFrom?: readonly string[]
  /** Pure. Resources that depend on its state; they are converged directly after it. */
  expand?(current: Present<S> | Absent): readonly AnyResource[]
}

/** The user's role that declares a resource. */
export interface Declarer {
  readonly role: string
  /** What all roles of the playbook declare for the same host, apart from what is within a `read`. Slow. */
  listAll(): readonly { readonly role: string; readonly resource: AnyResource }[]
}

/** The resources that one resource stands for. */
export interface Parts {
  /** By id, in the order in which they are applied. */
  readonly refs: ReadonlyMap<string, Ref>
  make(id: string): AnyResource
}

/** How a role has declared a resource, and how two declarations are merged. */
interface Declaration {
  /** Call site in a user's role. The lab's own resources have none. */
  readonly site?: { readonly stack?: string }
  /** Set by `attempt`: resources with the same `block` are tried together, or are the fallback if one of those fails. */
  readonly attempt?: { readonly block: symbol; readonly isFallback: boolean }
  /** Set by `around`, outermost first. */
  readonly around?: readonly Surround[]
  /**
   * Effects of `apply` that `diff` does not show, such as the text of a command: two roles may declare the same
   * resource only if all of this is equal.
   */
  readonly wish?: Json
  /** Attributes whose current values stay, so that another declaration may set them. */
  readonly leavesOpen?: readonly string[]
  /** The inventory variable by which users change this resource of a shipped role: `containerd.config`. */
  readonly variable?: string
  /** A path that belongs to it, if that is not its id. */
  readonly creates?: string
  /** It keeps the previous version of its path as `PATH~`. */
  readonly hasBackup?: true
  /** The path of the `folder` that it is part of. Its parts are uploaded together, and reported as one line. */
  readonly folder?: string
  /** It stands for these resources, and has no differences of its own: see parts.ts. */
  readonly parts?: Parts
  /** Whether it removes this path, unless it knows of a resource that declares it. */
  prunes?(path: string): boolean
  /** Combines it with a later resource of the same kind and id, e.g. two edits of a file. Undefined if it cannot. */
  join?(later: AnyResource): AnyResource | undefined
  /** Applied alone, it would undo other roles' declarations, so it is merged across all plays of `roles:`. */
  readonly joinsAcrossPlays?: true
}

/** What a resource can predict about a change before it is applied. */
interface Predictions<S> {
  /**
   * Returns why the desired state cannot be reached, such as a different CPU architecture, and what to do. Undefined if
   * an earlier resource may still make it possible. Check mode then fails as the real run does, instead of predicting
   * an impossible change. Called only if `diff` found something.
   */
  refuse?(current: Present<S> | Absent, will: WillChange): Failure | undefined
  /** Whether the run continues after a refusal, and fails at its end, because the host is usable anyway. */
  goesOn?(current: Present<S> | Absent): boolean
  /** Returns why an earlier change may make this answer wrong. Check mode then says unknown, and the run probes again. */
  unsure?(current: Present<S> | Absent, will: WillChange): string | undefined
}

/** What a resource reports to the user besides its changes. */
interface Explanations<S> {
  /**
   * Pure. Warnings about `changes`, such as data that they do not preserve. Also called if there are none. Only check
   * mode passes `will`.
   */
  warnings?(current: Present<S> | Absent, changes: readonly Change[], will?: WillChange): readonly string[]
  /** Pure. Advice for the user if these differences remain after this or a later resource was applied. */
  adviseOn?(left: readonly Change[]): string | undefined
  /** Pure. The resource's current and desired texts, for `--diff`. */
  texts?(current: Present<S> | Absent): readonly TextPart[]
  /** For a resource whose failure stops the lab, such as a running unit: `status` probes this. */
  // biome-ignore lint/suspicious/noExplicitAny: the state of its own probe.
  readonly health?: Health<any>
}

/** When `converge` applies a resource, and which others it groups it with. */
interface Scheduling<S, W> {
  /**
   * Applying it ends with a wait for a condition that may become false again, like a pod that misses one probe on a busy
   * machine: then the end of the play applies it once more instead of failing.
   */
  readonly waits?: true
  /** Whether the list continues after this failure of `apply`. The run then fails at its end. */
  failsAlone?(failure: Failure): boolean
  /** Whether it is skipped after this earlier resource has failed alone. */
  isBlockedBy?(failed: AnyResource): boolean
  /** It is applied in every run. */
  readonly always?: true
  /** Pure. Whether this state is in order once the resource was applied, although it differs. */
  isSettled?(current: Present<S> | Absent): boolean
  /** Asks for consent to data loss before anything in the list is applied, so declining changes nothing. */
  readonly asksEarly?: true
  /** Consecutive resources of the same batch do not depend on each other, and may be applied at the same time. */
  readonly batch?: string
  /**
   * Pure. Returns the upload or directory if `apply` does nothing but write it. Consecutive such resources may then be
   * written in one upload, which saves two round trips each. Undefined if `apply` does more.
   */
  puts?(current: Present<S> | Absent): UploadEntry | undefined
  /** Called when it has failed in an `attempt` whose `rescue` has then succeeded. */
  onRescued?(on: W, before: Answer<S>): Promise<void>
  /** Updates the marker that an earlier release left for a resource that needs no change. Not called in check mode. */
  adopt?(writer: () => Promise<W>, current: Present<S> | Absent): Promise<void>
}

/**
 * One thing on a target: a file, a package, a unit, a node of the cluster. It needs a probe, a diff and an `apply`; all
 * inherited members except `kind` and `id` are optional. `converge` alone decides whether `apply` runs.
 *
 * S is the state that a probe finds, plain JSON so that it can be recorded and compared. W is the writer for `apply`.
 */
export interface Resource<S extends Json = Json, W = HostWriter>
  extends Ref,
    Dependencies<S>,
    Declaration,
    Predictions<S>,
    Explanations<S>,
    Scheduling<S, W> {
  readonly kind: string
  /** Without late values: a plan contains the same id before and after the hosts are created. */
  readonly id: string
  readonly probe: Probe<S>
  /** Replaces `probe` in a user's role, if the state depends on that role or on what others declare. */
  probeFor?(declarer: Declarer): HostProbe<Json>
  /** Pure. Returns each attribute that differs from the desired state; empty if converged. */
  diff(current: Present<S> | Absent, will: WillChange): readonly Change[]
  /**
   * Brings the resource to its desired state. `current` is the state in which `diff` found differences, and `unseen`
   * reports changes of watched resources that `current` does not show. A returned text is a command's output, which
   * `--verbose` shows.
   */
  apply(on: W, current: Present<S> | Absent, unseen?: WillChange): Promise<void> | Promise<string>
}

/** Resources on other hosts that are applied before and after a change. */
export interface Surround {
  readonly on: readonly string[]
  readonly before: readonly AnyResource[]
  readonly afterwards: readonly AnyResource[]
}

/** Tracks progress through a list of resources, and applies the `before` and `afterwards` of their `around`. */
export interface AroundHooks {
  /** Called when the list has succeeded up to this resource, or to its end. */
  advanceTo(resource: AnyResource | undefined): Promise<void>
  /** Called before the resource is applied. Returns whether a `before` list was applied. */
  prepareChange(resource: AnyResource): Promise<boolean>
  /** In check mode, in place of `prepareChange`. */
  predict(resource: AnyResource, outcome: Outcome): Promise<void>
}

// biome-ignore lint/suspicious/noExplicitAny: a list of resources mixes states and writers; each resource checks its own.
export type AnyResource = Resource<any, any>

/** A wait or an assertion: it changes nothing, so no plan forbids it. */
export const isCondition = ({ kind }: Ref): boolean => kind === 'wait' || kind === 'assertion'

/** A package, a command or a service may alter anything on its host; writing a file alters only that file. */
export const hasSideEffects = ({ kind, puts }: AnyResource): boolean => kind !== 'file' && puts === undefined

/** Whether the resource's state is the result of a script, which may read any file. */
export const isScripted = (resource: AnyResource): boolean => isCondition(resource) || resource.kind === 'command'

/** The members of a resource that is applied in every run. */
export const everyRun = {
  always: true,
  isSettled: (): boolean => true,
  diff: (): readonly Change[] => [{ attribute: 'runs', before: null, after: 'always' }],
} as const

/** What still differs in a resource that has had its turn. */
export const remainingChanges = (resource: AnyResource, current: Present<Json> | Absent): readonly Change[] =>
  resource.isSettled?.(current) ? [] : resource.diff(current, { change: () => false })

export const lossesOf = (changes: readonly Change[]): readonly Loss[] => changes.flatMap(({ loses = [] }) => loses)

/** Resources as a role lists them: lists may be nested, and `condition && resource` may be false. */
export type ResourceList = readonly (AnyResource | ResourceList | false | undefined | null)[]

/** Flattens a list that `owner` returned. Throws `TypeError` for anything in it that is not a resource. */
export function flatResources(given: unknown, owner: string): readonly AnyResource[] {
  if (!Array.isArray(given)) throw new TypeError(`${owner} does not return a list of resources`)
  const list = given.flat(Number.POSITIVE_INFINITY).filter(Boolean)
  const invalid = list.find(one => typeof one?.kind !== 'string' || typeof one.diff !== 'function')
  if (invalid !== undefined) throw new TypeError(`${owner} lists an invalid resource: ${JSON.stringify(invalid)}`)
  return list
}

/** A text within a resource, to show differences inside it. */
export interface TextPart {
  /** Attribute whose change it explains. */
  readonly attribute: string
  /** Heading of the difference: a path, a file of manifests. */
  readonly name: string
  /** Current text, null if there is none. A probe runs only if the difference is shown. */
  readonly before: string | null | HostProbe<TextState>
  /** Desired text. Neither a secret nor the text that it replaces is ever shown. */
  readonly after: Eventual<string | Uint8Array | Secret>
  /** The size of a desired text that is too large to show. `after` is then empty. */
  readonly size?: number
  /** Why the desired text must not be shown. `after` is then empty. */
  readonly hidden?: string
}

/** A text, or why it cannot be shown: `binary`, `too large (1.2 MB)`. */
export type TextState = { readonly text: string } | { readonly hidden: string }

/** In bytes. Differences in longer texts are not readable and not worth the transfer. */
export const maxDiffBytes = 128 * 1024

/** Returns `text` if its size is within the limit and it is readable. */
export function toDisplayText(text: Uint8Array, size = text.length): TextState {
  if (size > maxDiffBytes) return { hidden: `too large (${formatSize(size)})` }
  const decoded = Buffer.from(text).toString('utf8')
  // Invalid UTF-8 is decoded with replacement characters, which the text may not have contained.
  return decoded.includes('\0') || !Buffer.from(decoded).equals(Buffer.from(text))
    ? { hidden: `binary, ${formatSize(size)}` }
    : { text: decoded }
}

function formatSize(bytes: number): string {
  if (bytes < 1000) return `${bytes} B`
  return bytes < 1_000_000 ? `${Math.round(bytes / 1000)} kB` : `${(bytes / 1_000_000).toFixed(1)} MB`
}

/** This machine: the target for what a provider or the mirror creates here. Always available. */
export const operator: ApiTarget<undefined, undefined> = {
  name: 'this machine',
  open: async () =>
    present({ reader: undefined, writerFor: () => undefined, roundTrips: () => 0, close: async () => undefined }),
}

/** A probe of this machine; `read` changes nothing. */
export const onOperator = <S extends Json>(read: () => Promise<Answer<S>>): ApiProbe<S, undefined> => ({
  of: 'api',
  target: operator,
  read,
})
