/** All objects that a lab declares, each with one identity. Needs no cluster, so mistakes are found before one exists. */
import { isDeepStrictEqual } from 'node:util'
import type { Failure } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import { nodePortsOf } from '../api/errors.ts'
import { builtInKind, gatewayKindOf, kindOf } from '../api/kinds.ts'
import { type AnyObject, groupOf, type KindRef, keyOf, type ObjectRef, refOf, showRef } from '../api/objects.ts'
import { isGatewayCrd, parentsOf } from './gateway/routes.ts'
import { fallbackAnnotation, normalize, restartAnnotation, withField } from './normalize.ts'
import { isClusterDefault, ownerLabel, ownerOf } from './ownership.ts'
import type { Note, ParsedObject } from './read/parsed.ts'
import {
  claimFields,
  definedKindOf,
  namespaceRef,
  referencesOf,
  scaleTargetOf,
  stringsAt,
  subjectsOf,
} from './references.ts'

/** By the key of a Service. */
export type ClusterIps = ReadonlyMap<string, string>

export interface Document extends ParsedObject {
  /** Set if `object` has placeholders for values that were not known yet: renders it again. */
  readonly render?: (clusterIps?: ClusterIps) => AnyObject | Late<unknown>
  /** The Services whose cluster IPs `render` needs. */
  readonly services?: readonly ObjectRef[]
}

/** The objects of an app, or of one folder of manifests. */
export interface Bundle {
  /** The name of the app or the folder. */
  readonly name: string
  /** Undefined for a folder that belongs to no system. Such a bundle and all other bundles wait for each other. */
  readonly system?: string | undefined
  /** Systems that are installed first, directly required or not. */
  readonly requires?: readonly string[]
  /** Its files are all called `NN-name.yaml`, and are applied in that order. */
  readonly numbered?: boolean
  /** The default namespace of its objects. */
  readonly namespace?: string | undefined
  readonly documents: readonly Document[]
  /** Its files are missing, so the objects that it has in the cluster are not pruned. */
  readonly isEmpty?: boolean
  /** For a sample application: the variables that turn it off. */
  readonly turnedOffBy?: string | undefined
  readonly mistakes?: readonly Failure[]
  readonly notes?: readonly Note[]
}

/** One object of the lab. */
export interface Declared extends ParsedObject, Pick<Document, 'services'> {
  readonly bundle: Bundle
  readonly ref: ObjectRef
  /** Its name in plans and events. */
  readonly id: string
  /** A namespace that no file declares, or a fallback of a system. It may exist already, and belong to anyone. */
  readonly implicit: boolean
  /** False if its annotation asks for no restart of pods when a ConfigMap or Secret changes. */
  readonly restarts: boolean
  /** Like `object`, but without placeholders: returns a `Late` until all its values are known. */
  desired(clusterIps?: ClusterIps): AnyObject | Late<unknown>
}

/** The node that has the files of a workload's hostPath. */
export interface FileNode {
  readonly node: string
  /** It has no room for the extra pod of a rolling update. */
  readonly isFull?: boolean
}

/** Kinds that several apps may declare, if the copies are identical. */
const shareable = ['Namespace', 'CustomResourceDefinition']

const groupKindOf = (kind: KindRef): string => `${groupOf(kind)}/${kind.kind}`

export class Catalog {
  readonly lab: string
  /** As given by `--inventory`, for the commands in advice. */
  readonly inventory: string | undefined
  /** By the key of a workload. Undefined unless this run has looked for the files; workloads then keep their nodes. */
  readonly fileNodes: Readonly<Record<string, FileNode>> | undefined
  readonly bundles: readonly Bundle[]
  readonly objects: readonly Declared[]
  readonly mistakes: Failure[]
  readonly notes: Note[]
  readonly #byKey = new Map<string, Declared>()
  readonly #conflicts: Conflict[] = []
  readonly #ids = new Set<string>()
  /** By `group/Kind`. */
  readonly #crds = new Map<string, AnyObject>()
  /** By the key of a ServiceAccount. */
  readonly #bindings: ReadonlyMap<string, readonly Declared[]>
  /** By storage class. */
  readonly #volumes: ReadonlyMap<string, readonly Declared[]>
  /** By the workload that they scale. */
  readonly #autoscalers: ReadonlyMap<string | undefined, AnyObject>

  constructor(lab: string, bundles: readonly Bundle[], inventory?: string, fileNodes?: Catalog['fileNodes']) {
    this.fileNodes = fileNodes
    this.lab = lab
    this.inventory = inventory
    this.bundles = bundles
    this.mistakes = bundles.flatMap(({ mistakes = [] }) => mistakes)
    this.notes = bundles.flatMap(({ notes = [] }) => notes)
    for (const { object } of bundles.flatMap(({ documents }) => documents)) {
      const defined = definedKindOf(object)
      if (defined) this.#crds.set(defined, object)
    }
    for (const bundle of bundles) for (const document of bundle.documents) this.#add(bundle, document)
    this.#addNamespaces()
    this.objects = [...this.#byKey.values()]
    this.#bindings = indexBy(this.objects, ({ object }) => subjectsOf(object).map(keyOf))
    this.#volumes = indexBy(this.ofKind('PersistentVolume'), ({ object }) => [storageClassOf(object)])
    this.#autoscalers = new Map(this.objects.map(({ object }) => [scaleTargetOf(object), object]))
    for (const [port, [first, ...others]] of indexBy(this.ofKind('Service'), ({ object }) => nodePortsOf(object)))
      for (const second of others) if (first) this.#conflicts.push({ first, second, port })
    this.mistakes.push(...describeConflicts(this.#conflicts))
  }

  find(ref: ObjectRef): Declared | undefined {
    return this.#byKey.get(keyOf(ref))
  }

  ofKind(kind: string): readonly Declared[] {
    return this.objects.filter(({ ref }) => kindOf(ref) === kind)
  }

  crdOf(kind: KindRef): Declared | undefined {
    const crd = this.#crds.get(groupKindOf(kind))
    return crd && this.find({ apiVersion: crd.apiVersion, kind: crd.kind, name: crd.metadata.name })
  }

  autoscalerOf(ref: ObjectRef): AnyObject | undefined {
    return this.#autoscalers.get(showRef(ref))
  }

  /** The declared objects that must exist before this one can be applied and become ready. */
  dependenciesOf({ object, bundle, services = [] }: Declared): readonly Declared[] {
    const volumes = claimFields(object).flatMap(({ value }) => this.#volumes.get(storageClassOf(value)) ?? [])
    const references = referencesOf(object)
    return [
      this.crdOf(object),
      // A controller is applied after its class, and starts only when it finds all its CRDs.
      ...(gatewayKindOf(object) === 'GatewayClass' ? this.objects.filter(each => isGatewayCrd(each.object)) : []),
      ...parentsOf(object).map(({ ref }) => this.find(ref)),
      ...[...references, ...services].map(ref => this.find(ref)),
      ...references.flatMap(ref => this.#bindings.get(keyOf(ref))),
      ...volumes.filter(volume => volume.bundle === bundle),
    ].filter(needed => needed !== undefined)
  }

  /** An unknown kind is assumed to be namespaced: the API ignores a namespace that is not needed. */
  #isNamespaced(kind: KindRef): boolean {
    return builtInKind(kind)?.namespaced ?? stringsAt(this.#crds.get(groupKindOf(kind)), 'spec.scope')[0] !== 'Cluster'
  }

  #add(bundle: Bundle, document: Document, implicit = false): void {
    const { metadata } = document.object
    const written = metadata.namespace || bundle.namespace
    const namespace = this.#isNamespaced(document.object) ? (written ?? 'default') : undefined
    const placement = { owner: ownerOf(this.lab, bundle.name), namespace }
    const object = normalize(document, placement, message => this.notes.push({ place: document.place, message }))
    const ref = refOf(object)
    const earlier = this.find(ref)
    const declared: Declared = {
      ...document,
      object,
      bundle,
      ref,
      id: earlier?.id ?? this.#newId(ref, written !== undefined),
      implicit: implicit || metadata.annotations?.[fallbackAnnotation] === 'true',
      restarts: metadata.annotations?.[restartAnnotation] !== 'false',
      desired(clusterIps) {
        const rendered = document.render?.(clusterIps)
        if (rendered instanceof Late) return rendered
        return rendered ? normalize({ ...document, object: rendered }, placement) : object
      },
    }
    this.#byKey.set(keyOf(ref), earlier ? this.#chooseCopy(earlier, declared) : declared)
  }

  /** Saved plans contain these ids, so the API group appears only where two objects differ in nothing else. */
  #newId(ref: ObjectRef, hasNamespace: boolean): string {
    const short = showRef(hasNamespace || builtInKind(ref) ? ref : { kind: ref.kind, name: ref.name })
    const id = this.#ids.has(short) ? showRef({ ...ref, kind: `${ref.kind}.${groupOf(ref) || 'core'}` }) : short
    this.#ids.add(id)
    return id
  }

  #chooseCopy(first: Declared, second: Declared): Declared {
    if (first.implicit || second.implicit) return first.implicit ? second : first
    const content = ({ object }: Declared) => withField(object, ['metadata', 'labels', ownerLabel], undefined)
    const isEqual = isDeepStrictEqual(content(first), content(second))
    if (ownerName(first) === ownerName(second)) {
      if (isEqual) return first
      // Projects repeat their namespace at the top of files.
      const { labels = {}, annotations } = content(first).metadata
      if (kindOf(first.ref) === 'Namespace' && Object.keys(labels).length === 0 && !annotations) return second
      const message = `${second.id} differs from its copy at ${first.place}; the last one wins, as with kubectl`
      this.notes.push({ place: second.place, message })
      return second
    }
    const isSameFile = first.bundle.numbered && first.file === second.file
    if (!isSameFile && !(isEqual && shareable.includes(kindOf(first.ref)))) this.#conflicts.push({ first, second })
    return first
  }

  /** Many projects leave `kubectl create namespace` to their README. */
  #addNamespaces(): void {
    for (const { bundle, ref, file, place } of [...this.#byKey.values()]) {
      const namespace = namespaceRef(ref.namespace ?? 'default')
      if (bundle.numbered || isClusterDefault(namespace) || this.find(namespace)) continue
      const object = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace.name } }
      this.#add(bundle, { object, file, place }, true)
    }
  }
}

const storageClassOf = (claimOrVolume: unknown): string => stringsAt(claimOrVolume, 'spec.storageClassName')[0] ?? ''

/** Groups items in their order. An item may have any number of keys. */
export function indexBy<T, K>(items: readonly T[], keysOf: (item: T) => readonly K[]): ReadonlyMap<K, readonly T[]> {
  const index = new Map<K, T[]>()
  for (const item of items)
    for (const key of new Set(keysOf(item))) {
      if (!index.has(key)) index.set(key, [])
      index.get(key)?.push(item)
    }
  return index
}

/** Two objects with one identity, or two Services with one NodePort. */
interface Conflict {
  readonly first: Declared
  readonly second: Declared
  readonly port?: number
}

const ownerName = ({ bundle }: Declared): string => bundle.system ?? bundle.name

/** An app that conflicts with a sample is its user's own version of it, so all their conflicts are one mistake. */
function describeConflicts(conflicts: readonly Conflict[]): readonly Failure[] {
  const groups = indexBy<Conflict, string | symbol>(conflicts, ({ first, second }) =>
    [first, second].some(({ bundle }) => bundle.turnedOffBy)
      ? [`${ownerName(first)} ${ownerName(second)}`]
      : [Symbol()],
  )
  return [...groups.values()].map(group => {
    const { first, second, port } = group[0] as Conflict
    const [sample, own] = first.bundle.turnedOffBy ? [first, second] : [second, first]
    const code = 'manifest-conflict'
    if (sample.bundle.turnedOffBy)
      return {
        code,
        message: `${ownerName(own)} conflicts with the sample ${ownerName(sample)}`,
        place: own.place,
        cause: `Both declare ${group.map(({ second, port }) => (port ? `NodePort ${port}` : second.id)).join(', ')}.`,
        next: `To run yours in its place, set this under \`vars:\` in the inventory: \`${sample.bundle.turnedOffBy}\``,
      }
    if (port)
      return {
        code,
        message: `${first.id} and ${second.id} both want NodePort ${port}`,
        place: second.place,
        cause: `The first is at ${first.place}.`,
        next: 'Change one of the ports, or remove `nodePort` so that the cluster chooses a free one.',
      }
    return {
      code,
      message: `${ownerName(first)} and ${ownerName(second)} both declare ${second.id}`,
      place: second.place,
      cause: `It is also at ${first.place}.`,
      next: `Remove or rename one of the two${adviseOnNamespace(first, second)}.`,
    }
  })
}

function adviseOnNamespace(first: Declared, second: Declared): string {
  if (!second.ref.namespace) return ''
  const namesNamespace = ({ bundle, place }: Declared) =>
    bundle.documents.some(document => document.place === place && document.object.metadata.namespace)
  return [first, second].every(namesNamespace)
    ? ", or change the namespace in its file, which an app's `namespace:` does not override"
    : ', or give each app its own `namespace:`'
}
