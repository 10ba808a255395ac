/** Resources that involve another host: they read a value there, or act there before and after a change. */

import { formatNameRanges } from '../report/text.ts'
import { allPartsOf } from '../resource/parts.ts'
import type { ApiTarget, Reach } from '../resource/probe.ts'
import {
  type AnyResource,
  flatResources,
  isCondition,
  present,
  type Ref,
  type ResourceList,
  type Surround,
} from '../resource/resource.ts'
import { flatRefs, type Refs } from '../resource/stamp.ts'
import { asUser } from '../shell/as-user.ts'
import { Secret } from '../shell/secret.ts'
import { neverApplied } from './assertion.ts'
import { resourcesWithin } from './control-flow.ts'

export interface ReadFromOptions<IsSecret extends boolean = boolean> {
  /** What is read: `public key`. */
  readonly id: string
  /** Read-only POSIX sh that prints the value, as text of up to 1 MiB, and exits 0. It also runs in check mode. */
  readonly script: string
  /** Gives the value as a `Secret`, and hides the script's errors. */
  readonly secret?: IsSecret
  /** Accepts an empty list of hosts. By default that is an error, since a misspelled group would remove all peers. */
  readonly allowEmpty?: boolean
  /** Default `root`. */
  readonly user?: string
  /**
   * Resources of the other host that may change the value. Default: all in its earlier plays. If one will change, check
   * mode says unknown.
   */
  readonly after?: Refs
  /** Default 10. */
  readonly timeoutSeconds?: number
}

type Value<IsSecret extends boolean> = IsSecret extends true ? Secret : string

/** The result of the script on one host. */
interface ReadResult {
  readonly host: string
  readonly value?: string | Secret
  /** Why there is no value. */
  readonly problem?: string
  /** In check mode: what may change the value first. */
  readonly changedBy?: Ref | undefined
}

const hostsOfLab: ApiTarget<Reach, undefined> = {
  name: 'other hosts',
  open: async lab =>
    present({ reader: lab, writerFor: () => undefined, roundTrips: () => 0, close: async () => undefined }),
}

/**
 * Reads a value from another host, also one outside `--limit`. `then` gets the output without its final newlines, or
 * for a list of hosts an object with the output of each, and returns the resources that depend on it. An earlier play
 * must have created the value: it is read once in a play, for all hosts. If a script fails or prints nothing, the host
 * stops here, and check mode says unknown.
 */
export function readFrom<Hosts extends string | readonly string[], IsSecret extends boolean = false>(
  hosts: Hosts,
  options: ReadFromOptions<IsSecret>,
  then: (output: Hosts extends string ? Value<IsSecret> : Readonly<Record<string, Value<IsSecret>>>) => ResourceList,
): AnyResource {
  const names = hostNames(hosts, 'readFrom takes a host, or a list of hosts, first')
  if (typeof then !== 'function')
    throw new TypeError('readFrom takes a function from the output to a list of resources')
  if (names.length === 0 && !options.allowEmpty)
    throw roleError(
      `readFrom has no host to read ${options.id} from`,
      'Check the name of the group, and its hosts in the inventory. If there may be none, add allowEmpty: true.',
    )
  const id = `${options.id} of ${formatNameRanges(names) || 'no host'}`
  const resultsOf = (current: { readonly is: string; readonly state?: readonly ReadResult[] }) => current.state ?? []
  const firstMissing = (current: Parameters<typeof resultsOf>[0]) => resultsOf(current).find(({ problem }) => problem)
  return {
    kind: 'read',
    id,
    readsFrom: names,
    probe: {
      of: 'api',
      target: hostsOfLab,
      read: async (lab: Reach) => present(await Promise.all(names.map(host => readOne(lab, host, options)))),
    },
    diff: current => (firstMissing(current) ? [{ attribute: 'known', before: false, after: true }] : []),
    unsure(current) {
      const { host, changedBy } = resultsOf(current).find(({ changedBy }) => changedBy) ?? {}
      return changedBy ? `${changedBy.kind} ${changedBy.id} on ${host} may change it` : firstMissing(current)?.problem
    },
    refuse(current) {
      const { host, problem = '' } = firstMissing(current) ?? {}
      return {
        code: 'state-unknown',
        message: `Cannot read ${options.id} of ${host}, so nothing that depends on it was changed`,
        cause: options.secret ? `${problem} (secret: true hides the script's own errors)` : problem,
        next: `Check the script, that ${host} can be reached, and that an earlier play creates the value there. In roles: of an inventory, name that role in after.`,
      }
    },
    expand(current) {
      const values = Object.fromEntries(resultsOf(current).map(({ host, value }) => [host, value]))
      const output = (typeof hosts === 'string' ? values[hosts] : banToString(values)) as Parameters<typeof then>[0]
      const declare = () => {
        const list = then(output)
        if (list === undefined)
          throw roleError('the callback of readFrom returns nothing', 'Return a list of resources.')
        return list
      }
      return rejectSharedResources(resourcesWithin(id, Object.values(values), declare), 'readFrom')
    },
    apply: neverApplied,
  }
}

const roleError = (message: string, next: string): TypeError => Object.assign(new TypeError(message), { next })

/** Users easily mistake the values of a group with one host for the value of that host. */
const banToString = (values: object): object =>
  Object.defineProperty(values, Symbol.toPrimitive, {
    value() {
      throw roleError(
        'readFrom has a list of hosts, so its output would be written as [object Object]',
        'Take the value of one host, as in values[name], or all of them with Object.values(values).',
      )
    },
  })

async function readOne(lab: Reach, host: string, options: ReadFromOptions): Promise<ReadResult> {
  if (!lab.values) return { host, problem: 'only a play can read it' }
  const { id, secret, after, timeoutSeconds = 10 } = options
  const causes = after && flatRefs(after)
  const changedBy = lab.values
    .pendingOn(host)
    .findLast(({ kind, id }) => causes?.some(cause => cause.kind === kind && cause.id === id) ?? true)
  const result = await lab.values.read({ host, id, script: limitedScript(options), timeoutSeconds })
  if (result.is !== 'present')
    return { host, changedBy, problem: result.is === 'unknown' ? result.why : `${host} does not exist yet` }
  if (result.state.includes('\uFFFD')) return { host, changedBy, problem: `${host}: its output is not UTF-8 text` }
  const text = result.state
  if (!secret) return { host, changedBy, value: text }
  const value = new Secret(text)
  // Revealing a secret registers it, so that it is masked in all later output.
  value.reveal()
  return { host, changedBy, value }
}

const maxValueBytes = 2 ** 20

/** The host itself cuts the output off, so that a huge one is never sent. */
function limitedScript({ script, user, secret }: ReadFromOptions): string {
  const mark = ' andamio-status='
  return `out=$({ (
${user ? asUser(user, script) : script}
)${secret ? ' 2>/dev/null' : ''}; printf '${mark}%s' $?; } | head -c ${maxValueBytes + mark.length + 1})
case $out in
  (*'${mark}0') out=\${out%'${mark}0'} ;;
  (*'${mark}'[1-9]*) echo "the script ended with status \${out##*=}" >&2; exit 1 ;;
  (*) echo 'the script prints more than 1 MiB' >&2; exit 1 ;;
esac
case $out in (*[![:space:]]*) printf %s "$out" ;; (*) echo 'the script prints nothing' >&2; exit 1 ;; esac`
}

export interface AroundOptions {
  /** The host of `before` and `afterwards`, or several. It may be outside `--limit`. */
  readonly on: string | readonly string[]
  /** Applied just before the first of the resources changes, and not at all if none does. */
  readonly before: ResourceList
  /** Undoes `before`. Converged in every run in which the resources succeed, even if none has changed. */
  readonly afterwards: ResourceList
}

/**
 * Acts on another host before and after these resources change, e.g. to drain a server at a load balancer. After a
 * failure or Ctrl-C, `afterwards` is left to the next run in which the resources succeed: end them with a health check.
 * A role that uses `around` on several hosts needs `serial`; a host that is still drained then goes first.
 */
export function around(resources: ResourceList, { on, before, afterwards }: AroundOptions): AnyResource[] {
  const listOf = (list: ResourceList) => flatResources([list], 'around')
  const surround: Surround = {
    on: hostNames(on, 'around: on must be a host, or a list of hosts'),
    before: rejectSharedResources(listOf(before).flatMap(allPartsOf), 'before'),
    afterwards: rejectSharedResources(listOf(afterwards).flatMap(allPartsOf), 'afterwards'),
  }
  if ([...surround.before, ...surround.afterwards].some(resource => resource.around))
    throw new TypeError('before and afterwards cannot contain another around')
  if (surround.on.length === 0)
    throw roleError(
      'around: the option on lists no host, so nothing would be drained',
      'Check the name of the group, and its hosts in the inventory. Where there is none, list the resources without around.',
    )
  for (const list of [surround.before, surround.afterwards]) rejectRunOnceCommands(list)
  const { afterwards: undo } = surround
  if (undo.some(({ always }) => always) && undo.every(resource => resource.always || isCondition(resource)))
    throw roleError(
      'around: all commands of afterwards have always, so nothing shows which host is still drained',
      'Guard one with done, or with get and want.',
    )
  return listOf(resources).map(resource => ({ ...resource, around: [surround, ...(resource.around ?? [])] }))
}

/** `freshAfter` cannot see changes on another host, so a second update would leave a server drained. */
function rejectRunOnceCommands(list: readonly AnyResource[]): void {
  const isListed = (ref: Ref) => list.some(({ kind, id }) => kind === ref.kind && id === ref.id)
  const once = list.find(({ kind, watches }) => kind === 'command' && watches && !watches.some(isListed))
  if (once)
    throw roleError(
      `around: the command ${once.id} would run only once, because its freshAfter names no resource in the same list`,
      'Guard it with done, or with get and want.',
    )
}

/**
 * Inside `readFrom`, `before` or `afterwards`, a firewall would not be joined with those of other roles, and would
 * close their ports.
 */
function rejectSharedResources(list: readonly AnyResource[], where: string): readonly AnyResource[] {
  const joined = list.find(resource => resource.joinsAcrossPlays)
  if (joined) throw new TypeError(`${where} cannot contain a ${joined.kind}: it would replace other roles' rules`)
  return list
}

function hostNames(hosts: string | readonly string[], errorMessage: string): readonly string[] {
  const names = [hosts].flat()
  if (names.some(name => typeof name !== 'string')) throw new TypeError(`${errorMessage}, not ${JSON.stringify(hosts)}`)
  return [...new Set(names)]
}
