/** Resources that decide which other resources apply: by a value on the host, or by a failure. */
import { AndamioError } from '../errors.ts'
import { withSizeLimit } from '../resource/host-query.ts'
import { type AnyResource, flatResources, present, type Resource, type ResourceList } from '../resource/resource.ts'
import { flatRefs, type Refs } from '../resource/stamp.ts'
import { asUser } from '../shell/as-user.ts'
import { inStrictMode } from '../shell/placeholder.ts'
import { neverApplied } from './assertion.ts'
import { textsWithUndefined } from './call-site.ts'

export interface ReadOptions {
  /** What is read: `version of PostgreSQL`. */
  readonly id: string
  /** Read-only POSIX sh that prints the value, as text of up to 15 MiB, and exits 0. It also runs in check mode. */
  readonly script: string
  /** Default `root`. */
  readonly user?: string
  /** Resources that may change the value. Default: all before it. If one will change, check mode says unknown. */
  readonly after?: Refs
  /** Default 10. */
  readonly timeoutSeconds?: number
}

/**
 * Reads a value from the host, after the resources before it were applied. `then` gets the output without its final
 * newlines, and returns the resources that depend on it. Reading their state takes one more round trip.
 */
export function read(
  { id, script, user, after, timeoutSeconds = 10 }: ReadOptions,
  then: (output: string) => ResourceList,
): Resource<string> {
  if (!id || !script || typeof then !== 'function')
    throw new TypeError('read takes { id, script }, and a function from the output to a list of resources')
  const causes = after && new Set(flatRefs(after).map(ref => `${ref.kind} ${ref.id}`))
  return {
    kind: 'read',
    id,
    probe: {
      of: 'host',
      keys: [],
      timeoutSeconds,
      script: () => withSizeLimit(user ? asUser(user, script) : script),
      parse: present,
    },
    diff: () => [],
    unsure(_, will) {
      const earlier = (will.earlier?.() ?? []).map(ref => `${ref.kind} ${ref.id}`)
      const cause = earlier.findLast(name => causes?.has(name) ?? true)
      return cause && `${cause} may change it`
    },
    expand(current) {
      const output = current.is === 'present' ? current.state : ''
      return resourcesWithin(id, [output], () => then(output))
    },
    warnings: current =>
      current.is === 'present' && current.state.includes('\uFFFD')
        ? [`The output of the read ${id} is not UTF-8 text, so it is corrupted. Use fetchFile for binary data.`]
        : [],
    apply: neverApplied,
  }
}

/** Returns the resources that a read's callback declares. `outputs` are the values passed to that callback. */
export function resourcesWithin(
  id: string,
  outputs: readonly unknown[],
  declare: () => ResourceList,
): readonly AnyResource[] {
  const { result, texts, hasCorruptedText } = textsWithUndefined(() => inStrictMode(declare))
  const outputsHave = (part: string) => outputs.some(output => typeof output === 'string' && output.includes(part))
  if (hasCorruptedText && outputsHave('\uFFFD'))
    throw new AndamioError({
      code: 'playbook-invalid',
      message: `The output of the read ${id} is not UTF-8 text, so a resource would write a corrupted copy of it`,
      next: 'Let the script convert it with iconv or base64. To copy a file, use copy or fetchFile.',
    })
  if (texts.length > 0 && !outputsHave('undefined'))
    throw new AndamioError({
      code: 'playbook-invalid',
      message: `A resource within the read ${id} would write "undefined" to the host`,
      next: 'Check the variables that it uses. If "undefined" is intended, pass the content as a Buffer.',
    })
  return flatResources([result], `the read ${id}`)
}

export interface AttemptOptions {
  /** Applied only after a failure. Check mode lists them as unknown if the attempt has anything to do. */
  readonly rescue?: ResourceList
}

/**
 * Resources that may fail. After a failure the rest of them is skipped, a warning is printed, and the host continues.
 * The next run tries again.
 */
export function attempt(resources: ResourceList, { rescue = [] }: AttemptOptions = {}): AnyResource[] {
  const block = Symbol('attempt')
  const mark = (list: ResourceList, isFallback: boolean) =>
    flatResources([list], 'attempt').map(resource => {
      if (resource.attempt) throw new TypeError('attempts cannot be nested')
      if (resource.around) throw new TypeError('an attempt cannot contain an around: put attempt inside around')
      return { ...resource, attempt: { block, isFallback } }
    })
  return [...mark(resources, false), ...mark(rescue, true)]
}
