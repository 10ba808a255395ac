import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Failure, Loss } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import { type Answer, absent, present, type Resource, type WillChange } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import {
  ApiRefusal,
  isNotFound,
  isPortTaken,
  isUnknownKind,
  mentionsPortConflict,
  nodePortsOf,
  reasonToWait,
} from '../api/errors.ts'
import { builtInKind, kindOf } from '../api/kinds.ts'
import { type AnyObject, type ObjectRef, type Pod, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter, ConditionResult } from '../api/writer.ts'
import { showLocation } from '../nodes/data.ts'
import { describeForeignClass, findOwner } from './adoption.ts'
import type { Catalog, Declared } from './catalog.ts'
import { claimKind, deletesClaims, dependentDataOf, listPossibleDependents } from './dependents.ts'
import { type Desired, readDesired, revisionAnnotation } from './desired.ts'
import { type Difference, differences, textOf } from './differences.ts'
import { isGatewayCrd } from './gateway/routes.ts'
import { findAbandonedFields, releaseFields, withoutFields } from './kubectl-fields.ts'
import { endsPods, findTerminatingClaimLosses, findUpdateLosses } from './losses.ts'
import { withField } from './normalize.ts'
import {
  adoptFields,
  belongsTo,
  fieldSetPath,
  isApplied,
  isClusterDefault,
  isLabelledByUs,
  isManagedByLab,
  ownerLabel,
  ownerLabelOf,
} from './ownership.ts'
import { deleteAll } from './prune.ts'
import { fieldAt, isMapping } from './read/parsed.ts'
import { managesCrds } from './references.ts'
import { isAwaited, isTerminating, statusOf } from './status.ts'
import { explainTerminatingClaim } from './terminating-claim.ts'
import {
  describeUnchangedClaims,
  findPortHolders,
  findStaleFields,
  findStalePullPolicies,
  isReplaceable,
  mapNodePorts,
  needsReplacing,
  releaseNodePorts,
} from './update.ts'

/** How an object differs from its manifest. */
type Comparison = {
  readonly differs: readonly (Difference & { readonly loses?: readonly Loss[] })[]
  /** The whole object before and after, if they differ. */
  readonly texts?: { readonly before: string; readonly after: string }
  /** The object has to be deleted and created again. */
  readonly replace?: true
  readonly warnings?: readonly string[]
  /** Why the manifest cannot be applied. */
  readonly refusal?: Readonly<Record<'code' | 'message' | 'cause' | 'next', string>>
  /** kubectl has created the object, so it is changed only with the user's consent. */
  readonly needsAdoption?: true
}

export interface ApplyOptions {
  /** True if the run is known not to be in check mode, which saves dry runs. */
  readonly writes?: boolean | undefined
  /** The ids of the objects that may be adopted. A probe may run before they are known. */
  readonly adopted?: { readonly value: readonly string[] | undefined }
}

const unchanged: Comparison = { differs: [] }

/** An object that was labelled or created again by hand equals its file, but would never be pruned without an apply. */
const adoption: Comparison = { differs: [{ attribute: 'object', before: 'created by hand', after: 'applied' }] }

/** kubectl has already applied the new content, but has not restarted the pods that read it. */
const newRevision: Comparison = { differs: [{ attribute: 'data', before: 'changed by hand', after: 'applied' }] }

const revisionOf = ({ metadata }: AnyObject): string | undefined => metadata.annotations?.[revisionAnnotation]

/** Some controllers write to an object so often that a read and a dry run never see the same version. */
const maxReads = 5

/** Seconds for a new CRD, webhook or namespace to start working. */
const settleSeconds = 60

/**
 * One object, by server-side apply. The diff comes from the API server's dry run, which takes defaults, merges and
 * removed fields into account. An object without our label is refused, unless the user lets us adopt it.
 *
 * In a run that `writes`, a new object of a built-in kind gets no dry run: the apply itself reports the same errors.
 */
export function manifest(
  declared: Declared,
  catalog: Catalog,
  { writes, adopted }: ApplyOptions = {},
): Resource<Comparison, ClusterWriter> {
  const { id, file, place, ref } = declared
  const creation = { attribute: 'object', before: null, after: file }
  /** From the last probe. Not part of its result, because results are recorded and these objects may hold secrets. */
  let lastRead: Awaited<ReturnType<typeof readDesired>> | undefined
  let needsValidation = !(writes && builtInKind(ref))
  let wasWritten = false
  const services = (declared.services ?? []).map(ref => ({ kind: 'manifest', id: catalog.find(ref)?.id ?? '' }))

  async function read(reader: ClusterReader, reads = 1): Promise<Answer<Comparison>> {
    lastRead = await readDesired(reader, catalog, declared)
    const [live, desired] = lastRead
    if (!live) return desired instanceof Late || !needsValidation ? absent : validate(reader, desired.object)
    const isOurs = belongsTo(catalog.lab, live) || isClusterDefault(ref)
    if (!isOurs && declared.implicit)
      return present({ ...unchanged, warnings: describeForeignClass(catalog, declared, live) })
    if (!isOurs && findOwner(live) !== undefined) return present(ownershipConflict(catalog, declared, live))
    const found = (comparison: Comparison) =>
      present({ ...comparison, ...(!isOurs && { needsAdoption: true as const }) })
    if (desired instanceof Late) {
      const differs = [{ attribute: 'object', before: 'applied', after: { late: desired.what } }]
      return found(await withLosses(reader, catalog, live, declared.object, { differs }))
    }

    const next = isApplied(live, desired.object) ? live : await tryApply(reader, catalog.lab, desired.object)
    // A controller's change between the read and the dry run would count as ours.
    const isOutdated = !(next instanceof Error) && next.metadata.resourceVersion !== live.metadata.resourceVersion
    if (isOutdated && reads < maxReads) return read(reader, reads + 1)
    const comparison = await compare(reader, catalog, live, desired.object, next, file)
    const terminalState = !wasWritten && !comparison.refusal && !comparison.replace && findTerminalState(live)
    const refusal = terminalState && (await findTerminatingClaim(reader, catalog, live))
    if (refusal) return present({ differs: asReplacement(comparison, terminalState).differs, refusal })
    const update = terminalState ? asReplacement(comparison, terminalState) : comparison
    // An apply keeps the fields of other managers, such as a volume that was added by hand.
    const result =
      update.replace || next instanceof Error
        ? desired.object
        : withoutFields(next, findAbandonedFields(live, desired.object))
    return found(await withLosses(reader, catalog, live, result, update))
  }

  async function validate(reader: ClusterReader, object: AnyObject): Promise<Answer<Comparison>> {
    const result = await tryApply(reader, catalog.lab, object)
    const isPending = isUnknownKind(result) ? catalog.crdOf(ref) !== undefined : lacksDefaultAccount(result)
    if (result instanceof Error && !isPending) return present({ differs: [creation], refusal: refusalOf(ref, result) })
    needsValidation = false
    return absent
  }

  /** In check mode, the dry run has not seen the earlier changes. A new operator may install a CRD. */
  function mayBeAccepted({ code, cause }: Failure, will: WillChange): boolean {
    if (code === 'unknown-kind')
      return catalog.objects.some(({ object, id }) => managesCrds(object) && will.change({ kind: 'manifest', id }))
    const needs = cause?.startsWith('403') ? catalog.dependenciesOf(declared) : [catalog.crdOf(ref)]
    return (
      code === 'manifest-refused' && needs.some(needed => needed && will.change({ kind: 'manifest', id: needed.id }))
    )
  }

  return {
    kind: 'manifest',
    id,
    asksEarly: true,
    ...(services.length > 0 && { after: services }),
    probe: { of: 'api', target: cluster, read: (reader: ClusterReader) => read(reader) },
    diff: current => (current.is === 'absent' ? [creation] : current.state.differs),
    refuse(current, will) {
      const { refusal, needsAdoption } = current.is === 'present' ? current.state : unchanged
      if (needsAdoption && !adopted?.value?.includes(id)) return { ...ownershipRefusal(catalog, declared), place }
      return refusal && !mayBeAccepted(refusal, will) ? { ...refusal, place } : undefined
    },
    warnings: current => (current.is === 'present' ? (current.state.warnings ?? []) : []),
    texts(current) {
      if (current.is === 'present') {
        const [first] = current.state.differs
        return first && current.state.texts ? [{ attribute: first.attribute, name: file, ...current.state.texts }] : []
      }
      const object = declared.desired()
      const after = object instanceof Late ? object.map(() => textOf(declared.desired() as AnyObject)) : textOf(object)
      return [{ attribute: 'object', name: file, before: null, after }]
    },
    async apply(on, current) {
      const [live, desired] =
        lastRead && !(lastRead[1] instanceof Late) ? lastRead : await readDesired(on, catalog, declared)
      if (desired instanceof Late) throw new Error(`${desired.what} was asked for before it is known`)
      wasWritten = true
      const replaces = live && current.is === 'present' && current.state.replace
      const object = replaces ? desired.replacement : desired.object
      if (replaces) await deleteAll(on, [live])
      else if (live) await adoptStaleFields(on, live, object)
      await removeConflicts(on, catalog, desired)
      await write(on, object, place)
      // An apply that removes the last key of a mapping removes the mapping, too, even if the manifest has it.
      if (live && /:(\{\}|\[\])/.test(JSON.stringify(object))) await write(on, object, place)
    },
  }
}

/** The result of an apply, or the API's refusal. NodePorts of the lab's other Services count as free: they can move. */
async function tryApply(reader: ClusterReader, lab: string, object: AnyObject): Promise<AnyObject | AndamioError> {
  try {
    return (await reader.dryRun(object)) ?? object
  } catch (error) {
    if (!isRefusal(error)) throw error
    if (!mentionsPortConflict(error.failure.cause ?? '') || nodePortsOf(object).length === 0) return error
    const holders = await findPortHolders(reader, object)
    if (!holders.every(holder => isManagedByLab(lab, holder))) return error
    const next = await tryApply(
      reader,
      lab,
      mapNodePorts(object, () => undefined),
    )
    return next instanceof Error ? next : overlay(next, { spec: object.spec })
  }
}

const isRefusal = (error: unknown): error is AndamioError =>
  isUnknownKind(error) || (error instanceof ApiRefusal && [400, 403, 413, 422].includes(error.status))

/** The controller manager gives a new namespace its ServiceAccount a moment later. */
const lacksDefaultAccount = (error: unknown): boolean =>
  error instanceof ApiRefusal && /serviceaccount "default" not found/.test(error.failure.cause ?? '')

async function compare(
  reader: ClusterReader,
  catalog: Catalog,
  live: AnyObject,
  desired: AnyObject,
  next: AnyObject | AndamioError,
  file: string,
): Promise<Comparison> {
  const abandoned = findAbandonedFields(live, desired)
  if (next === live && abandoned.length === 0) return unchanged
  const stale = findStaleFields(live, desired)
  const describe = (result: AnyObject): Comparison => {
    const after = stale.reduce((object, path) => withField(object, path, undefined), withoutFields(result, abandoned))
    const differs = differences(live, after)
    return differs.length === 0 ? unchanged : { differs, texts: { before: textOf(live), after: textOf(after) } }
  }
  if (!(next instanceof Error)) {
    const comparison = describe(next)
    if (comparison === unchanged && isLabelledByUs(next) && !isLabelledByUs(live)) return adoption
    if (comparison === unchanged && revisionOf(next) !== revisionOf(live)) return newRevision
    return needsReplacing(live, desired, comparison.differs) ? asReplacement(comparison, 'applied') : comparison
  }

  const refused = (error: AndamioError, next?: string): Comparison => ({
    differs: [{ attribute: 'object', before: 'not taken', after: file }],
    refusal: { ...refusalOf(refOf(live), error), ...(next && { next }) },
  })
  // Only the API's own validation justifies a replacement, not an admission policy or a port that is taken.
  if (
    !(next instanceof ApiRefusal) ||
    next.reason !== 'Invalid' ||
    /denied request|already allocated/.test(next.failure.cause ?? '')
  )
    return refused(next)
  try {
    await reader.dryRunCreate(mapNodePorts(desired, port => (nodePortsOf(live).includes(port) ? undefined : port)))
  } catch (error) {
    if (!isRefusal(error)) throw error
    // An object that admission requires, such as a pod's ServiceAccount, may be applied before this object.
    if (error instanceof ApiRefusal && error.status === 403 && isReplaceable(live))
      return { ...refused(error), ...asReplacement(describe(overlay(live, desired)), 'applied') }
    if (!isPortTaken(error)) return refused(error)
  }
  // The object is valid, so the change is what the API refuses.
  const comparison = describe(overlay(live, desired))
  if (next.fields.length > 0 && next.fields.every(field => stale.some(path => path.join('.') === field)))
    return comparison
  // The dry run has kept kubectl's fields, such as a `value` beside the new `valueFrom`.
  if (abandoned.length > 0 && !/immutable|Forbidden/.test(next.failure.cause ?? '')) return comparison
  if (isReplaceable(live)) return asReplacement(comparison, 'applied')
  return refused(next, adviceForData(catalog, live))
}

function adviceForData(catalog: Catalog, live: AnyObject): string {
  if (deletesClaims(live, 'whenDeleted'))
    return `${adviseOrphaning(catalog, live)}\nIts claims then stay as they are: a claim template applies only to new ones.`
  const command = kubectl(catalog, 'delete', refOf(live))
  return fieldAt(live, ['spec', 'persistentVolumeReclaimPolicy']) === 'Retain'
    ? `It may hold data, so it is not replaced. Undo the change. Or leave its files in ${showLocation(live)}: delete the workloads that use it, its claim, then: ${command}`
    : `It may hold data, so it is not replaced. Undo the change, or delete it with its data: ${command}`
}

const adviseOrphaning = (catalog: Catalog, live: AnyObject): string =>
  `Undo the change, or delete it without its dependents, and run up again: ${kubectl(catalog, 'delete --cascade=orphan', refOf(live))}`

/** Adds what the update loses. A replacement is refused if Kubernetes would delete a claim along with the object. */
async function withLosses(
  reader: ClusterReader,
  catalog: Catalog,
  live: AnyObject,
  next: AnyObject,
  comparison: Comparison,
): Promise<Comparison> {
  const { differs, refusal, replace } = comparison
  const [first, ...rest] = differs
  if (!first || (refusal && !replace)) return comparison
  const claims = replace && !live.metadata.deletionTimestamp ? await reader.list(claimKind) : undefined
  const owned = claims ? dependentDataOf(live, await listPossibleDependents(reader, [live], claims)) : []
  if (owned.length > 0) return { ...comparison, refusal: ownedDataRefusal(catalog, live, owned.map(refOf)) }

  const own = catalog.find(refOf(live))
  const others = catalog.objects.flatMap(declared => (declared === own ? [] : declared.object))
  const loses = [
    ...(await findUpdateLosses(reader, live, next, differs, others)),
    ...(endsPods(live, next, differs) ? await findTerminatingClaimLosses(reader, [live]) : []),
  ]
  const warnings = describeUnchangedClaims(next, claims ?? [])
  return {
    ...comparison,
    ...(loses.length > 0 && { differs: [{ ...first, loses }, ...rest] }),
    ...(warnings.length > 0 && { warnings }),
  }
}

const ownedDataRefusal = (
  catalog: Catalog,
  live: AnyObject,
  owned: readonly ObjectRef[],
): NonNullable<Comparison['refusal']> => ({
  code: 'manifest-refused',
  message: `${showRef(refOf(live))} would have to be replaced`,
  cause: `It owns ${owned.map(showRef).join(', ')}.`,
  next: adviseOrphaning(catalog, live),
})

/** Why an object that equals its manifest would never become ready. */
function findTerminalState(live: AnyObject): string | undefined {
  if (!isAwaited(live)) return undefined
  if (isTerminating(live)) return 'terminating'
  return ['Job', 'Pod'].includes(kindOf(live)) && statusOf(live).failed ? 'failed' : undefined
}

/** A deleted claim stays while pods use it, so waiting for its deletion would not help. */
async function findTerminatingClaim(
  reader: ClusterReader,
  catalog: Catalog,
  live: AnyObject,
): Promise<Comparison['refusal']> {
  if (kindOf(live) !== 'PersistentVolumeClaim') return undefined
  const pods = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace: live.metadata.namespace })
  const explanation = await explainTerminatingClaim({ asked: { inventory: catalog.inventory } }, reader, live, pods)
  return explanation && { code: 'claim-terminating', ...explanation }
}

const asReplacement = (comparison: Comparison, before: string): Comparison => ({
  ...comparison,
  differs: [{ attribute: 'object', before, after: 'replaced' }, ...comparison.differs],
  replace: true,
})

/** Approximates an apply for the diff, where the API has refused the dry run. */
function overlay<T>(live: T, desired: unknown): T {
  if (Array.isArray(live) && Array.isArray(desired))
    return desired.map((item, index) => overlay(live[index], item)) as T
  if (!isMapping(live) || !isMapping(desired)) return desired as T
  return {
    ...live,
    ...Object.fromEntries(Object.entries(desired).map(([key, value]) => [key, overlay(live[key], value)])),
  }
}

async function adoptStaleFields(on: ClusterWriter, live: AnyObject, desired: AnyObject): Promise<void> {
  const abandoned = findAbandonedFields(live, desired)
  const paths = [
    ...abandoned,
    ...findStaleFields(live, desired).map(path => fieldSetPath(...path)),
    ...findStalePullPolicies(live, desired),
  ]
  if (paths.length === 0) return
  await on.patch(refOf(live), { metadata: { managedFields: releaseFields(adoptFields(live, paths), abandoned) } })
}

async function removeConflicts(on: ClusterWriter, catalog: Catalog, { object, rivals }: Desired): Promise<void> {
  await deleteAll(on, rivals)
  if (kindOf(object) !== 'Service' || nodePortsOf(object).length === 0) return
  const reserved = catalog.ofKind('Service').flatMap(service => nodePortsOf(service.object))
  for (const holder of await findPortHolders(on, object))
    if (isManagedByLab(catalog.lab, holder)) await releaseNodePorts(on, holder, nodePortsOf(object), reserved)
}

/** Applies the object. Retries, because a dependency that was just created may not be usable yet. */
async function write(on: ClusterWriter, object: AnyObject, place: string): Promise<void> {
  async function attempt(): Promise<ConditionResult> {
    try {
      await on.apply(object)
      return true
    } catch (error) {
      if (lacksDefaultAccount(error)) return 'its namespace has no default ServiceAccount yet'
      const lacksNamespace =
        isNotFound(error) && /namespaces ".*" not found/.test((error as ApiRefusal).failure.cause ?? '')
      if (isUnknownKind(error) || (isNotFound(error) && !lacksNamespace))
        return `its CRD does not serve ${object.apiVersion}`
      if (isRefusal(error) || lacksNamespace)
        throw new AndamioError({ ...refusalOf(refOf(object), error as AndamioError), place })
      return reasonToWait(error)
    }
  }
  if ((await attempt()) !== true) await on.until(`the API to accept ${showRef(refOf(object))}`, settleSeconds, attempt)
}

/** A bare kubectl would act on the user's current context, which may be another cluster. */
const kubectl = ({ inventory }: Catalog, verb: string, { kind, name, namespace }: ObjectRef): string =>
  `${commandFor({ asked: { inventory } }, 'kubectl')} ${verb} ${kind} ${name}${namespace ? ` -n ${namespace}` : ''}`

const ownershipConflict = (catalog: Catalog, declared: Declared, live: AnyObject): Comparison => ({
  differs: [{ attribute: 'owner', before: ownerLabelOf(live) ?? null, after: ownerLabelOf(declared.object) ?? null }],
  refusal: ownershipRefusal(catalog, declared, findOwner(live)),
})

function ownershipRefusal(
  catalog: Catalog,
  { ref, object, bundle }: Declared,
  owner?: string,
): NonNullable<Comparison['refusal']> {
  const keep =
    bundle.system === 'ingress' && isGatewayCrd(object)
      ? 'Keep your own Gateway API with `vars: { ingress: { gatewayApi: never } }`'
      : 'Rename it in the manifest'
  return {
    code: 'manifest-not-ours',
    message: `${showRef(ref)} exists already and is not managed by this lab`,
    cause: owner === undefined ? 'It does not have our label.' : `It belongs to ${owner}.`,
    next: `${keep}, or transfer it with: ${kubectl(catalog, 'label --overwrite', ref)} ${ownerLabel}=${ownerLabelOf(object)}`,
  }
}

function refusalOf(ref: ObjectRef, error: AndamioError): NonNullable<Comparison['refusal']> {
  const { code, message, cause = message, next = '' } = error.failure
  if (isUnknownKind(error)) return { code, message, cause, next }
  return {
    code: 'manifest-refused',
    message: `The cluster refuses ${showRef(ref)}`,
    cause,
    next: mentionsPortConflict(cause)
      ? 'Choose another NodePort, or delete the Service that has this one: `kubectl get services -A` shows it.'
      : 'Correct the manifest and run the command again.',
  }
}
