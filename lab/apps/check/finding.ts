import type { Problem, Severity } from '../../../engine/errors.ts'
import type { ObjectRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import type { FieldPath } from '../../../kube/manifest/read/parsed.ts'
import { locate } from '../read/field-location.ts'

/**
 * A problem of an object, found without a cluster. Its `place` is set only if the fault is in another file than the
 * object, such as `Dockerfile:3`.
 */
export interface Finding extends Problem {
  readonly declared: Declared
  readonly path: FieldPath
  /** The object that suffers from the fault, if it is not the declared one. */
  readonly subject?: Declared
  /** `error` if the app will not work: an object cannot be applied, a pod cannot start, or a request cannot arrive. */
  readonly severity: Severity
  /** The API server is certain to refuse the object. */
  readonly isInvalid?: boolean
  /** The object that is referred to, and that no file declares. */
  readonly undeclared?: ObjectRef
  /** For a missing object: keywords that its manifest would contain. */
  readonly missing?: readonly string[]
  /** The items of an entry's `omit` that leave out the objects at fault, if the app may run without them. */
  readonly omit?: readonly string[]
  /** The address that the finding is about. */
  readonly address?: string
  /** The image that its registry does not offer. */
  readonly unknownImage?: string
  /** The same finding about other objects. */
  readonly others?: readonly Finding[]
  /** The cluster might resolve it, but could not be queried. */
  readonly isUnconfirmed?: boolean
  /** Whether an existing cluster has what the files lack. */
  isResolved?(reader: ClusterReader): Promise<boolean>
}

export const plural = (items: readonly unknown[]): string => (items.length > 1 ? 's' : '')

export const placeOf = ({ place, declared, path }: Finding): string => place ?? locate(declared, path)

/** The verdict may find what the plan has found. Its warning then replaces the plan's, by this key. */
export const keyOfAdvice = ({ message, next }: Problem): string => `${message}\n${next}`

const idOf = ({ subject, declared }: Finding): string => (subject ?? declared).id

const maxNamed = 5

function nameOthers(others: readonly Finding[]): string {
  if (others.length === 0) return ''
  const named = others.slice(0, maxNamed).map(other => `${idOf(other)} (${placeOf(other)})`)
  const more = others.length > maxNamed ? ` and ${others.length - maxNamed} more` : ''
  return `. The same applies to ${named.join(', ')}${more}`
}

const describeDoubt = ({ missing }: Finding): string =>
  missing
    ? 'This will fail unless the cluster has it already; the cluster could not be queried.'
    : 'The cluster could not be queried to confirm this.'

/** Completes the sentences of a finding with its repeats and its doubt. */
export function wordFinding(finding: Finding): Problem {
  const { message, next, severity, isUnconfirmed, others = [] } = finding
  return {
    message: message + nameOthers(others),
    next: isUnconfirmed ? `${next}\n${describeDoubt(finding)}` : next,
    severity,
  }
}

/** Merges the findings that say the same about several objects. */
export function mergeRepeats(findings: readonly Finding[]): readonly Finding[] {
  const groups = indexBy(findings, finding => {
    const { severity, message, next } = wordFinding(finding)
    return [JSON.stringify([severity, finding.missing ?? message.replace(idOf(finding), ''), next])]
  })
  return [...groups.values()].map(group => {
    const [first, ...rest] = group as readonly [Finding, ...Finding[]]
    const others = rest.filter(other => wordFinding(other).message !== wordFinding(first).message)
    return { ...first, others: [...(first.others ?? []), ...others] }
  })
}
