/** The objects of `up`, without what only andamio or this lab's nodes can make sense of. */
import { isIPv4 } from 'node:net'
import { maybeSecretFile } from '../../../engine/archive/secret-files.ts'
import { Late } from '../../../engine/resource/late.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, keyOf, type ObjectRef, refOf } from '../../../kube/api/objects.ts'
import { Catalog, type ClusterIps, type Declared, type Document } from '../../../kube/manifest/catalog.ts'
import { withheldClass } from '../../../kube/manifest/ingress-access.ts'
import { withField, writtenClassAnnotation } from '../../../kube/manifest/normalize.ts'
import { hasSuppliedValues } from '../../../kube/manifest/ownership.ts'
import { assertNoMistakes, fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { podTemplatePath, stringsAt } from '../../../kube/manifest/references.ts'
import { type HostAddresses, withAddresses } from '../../../kube/manifest/replacements.ts'
import { containersIn } from '../../../kube/systems/images.ts'
import type { App } from '../../apps/read/app.ts'
import { fillAnnotation } from '../../apps/read/filled-claims.ts'

export interface RenderedObject {
  readonly object: AnyObject
  readonly declared: Declared
}

export interface Rendering {
  readonly apps: readonly App[]
  /** Of these apps alone, as on a cluster that has nothing else. */
  readonly catalog: Catalog
  /** In the order of their sources. */
  readonly objects: readonly RenderedObject[]
  /** Objects with secret values. Applied without those, they would empty the ones in a cluster. */
  readonly withheld: readonly RenderedObject[]
  readonly hosts: HostAddresses
  readonly clusterIps: ClusterIps
}

interface Draft {
  /** Those whose cluster IPs the objects contain. */
  readonly services: readonly ObjectRef[]
  /** Returns the first address that is still unknown, if there is one. */
  complete(liveServices: readonly AnyObject[]): Rendering | Late<unknown>
}

export function draftRendering(apps: readonly App[], lab: HostAddresses & { readonly name: string }): Draft {
  const bundles = apps.map(({ system: { name, replacements = new Map() }, entry: { namespace }, documents }) => ({
    name,
    system: name,
    namespace,
    documents: documents.map(parsed => withAddresses(parsed, replacements, lab)),
  }))
  const catalog = new Catalog(lab.name, bundles)
  assertNoMistakes(catalog.mistakes)
  const services = catalog.objects.flatMap(({ services = [] }) => services)
  const sources = listSources(catalog).filter(({ declared }) => !isFilledVolume(declared, catalog))

  function complete(liveServices: readonly AnyObject[]): Rendering | Late<unknown> {
    const known = [...catalog.ofKind('Service').map(({ object }) => object), ...liveServices]
    const clusterIps = readClusterIps(known, services)
    const all: RenderedObject[] = []
    for (const { document, declared } of sources) {
      const addressed = document.render?.(clusterIps) ?? document.object
      if (addressed instanceof Late) return addressed
      all.push({ declared, object: makePortable(addressed, declared, clusterIps) })
    }
    const withheld = all.filter(({ declared }) => hasSecretValues(declared.object))
    return { apps, catalog, objects: all.filter(one => !withheld.includes(one)), withheld, hosts: lab, clusterIps }
  }
  return { services, complete }
}

/**
 * The document behind each object of the catalog. The catalog's own copy is normalized for server-side apply, and has
 * lost fields that kubectl's users want, such as a Job's TTL.
 */
function listSources(catalog: Catalog): readonly { readonly document: Document; readonly declared: Declared }[] {
  const implied = catalog.objects.filter(({ implicit }) => implicit).map(declared => ({ declared, document: declared }))
  const written = catalog.bundles.flatMap(bundle =>
    bundle.documents.flatMap(document => {
      const { namespace, ...ref } = refOf(document.object)
      const declared =
        catalog.find({ ...ref, namespace: namespace || bundle.namespace || 'default' }) ?? catalog.find(ref)
      // Of several copies, the catalog has chosen one.
      return declared?.bundle === bundle && declared.place === document.place ? { document, declared } : []
    }),
  )
  return [...implied, ...written]
}

function readClusterIps(services: readonly AnyObject[], wanted: readonly ObjectRef[]): ClusterIps {
  const entries = services.flatMap(service =>
    stringsAt(service, 'spec.clusterIP').map(address => [keyOf(refOf(service)), address] as const),
  )
  return new Map(entries.filter(([key, address]) => isIPv4(address) && wanted.map(keyOf).includes(key)))
}

export const listDataKeys = (object: AnyObject): readonly string[] =>
  ['data', 'binaryData', 'stringData'].flatMap(field => Object.keys(object[field] ?? {}))

const hasSecretValues = (object: AnyObject): boolean =>
  (kindOf(object) === 'Secret' || hasSuppliedValues(object)) && listDataKeys(object).length > 0

/** The folder of the project that a claim's volume starts with. */
export const fillSourceOf = (object: AnyObject): string | undefined =>
  kindOf(object) === 'PersistentVolumeClaim' ? object.metadata.annotations?.[fillAnnotation] : undefined

/** Such a volume is a folder on one node of this lab. */
const isFilledVolume = ({ ref }: Declared, catalog: Catalog): boolean =>
  ref.kind === 'PersistentVolume' &&
  catalog.objects.some(({ object }) => fillSourceOf(object) && fieldAt(object, ['spec', 'volumeName']) === ref.name)

function makePortable(written: AnyObject, { ref, bundle }: Declared, clusterIps: ClusterIps): AnyObject {
  let object = withoutOwnMarks(structuredClone(written))
  // Another cluster's nodes have no copy of a built image.
  for (const container of containersIn(object))
    if (container.imagePullPolicy === 'Never') container.imagePullPolicy = 'IfNotPresent'
  if (bundle.namespace && ref.namespace) object = withField(object, ['metadata', 'namespace'], ref.namespace)
  // Other objects contain this address, so the Service must get it again wherever it is created.
  const clusterIp = clusterIps.get(keyOf(ref))
  if (clusterIp) object = withField(object, ['spec', 'clusterIP'], clusterIp)
  // These classes are only this lab's, and another cluster has its own.
  const writtenClass = written.metadata.annotations?.[writtenClassAnnotation]
  if (
    writtenClass !== undefined &&
    ['traefik', withheldClass].includes(stringsAt(written, 'spec.ingressClassName').join())
  )
    object = withField(object, ['spec', 'ingressClassName'], writtenClass || undefined)
  if (fillSourceOf(written))
    for (const field of ['volumeName', 'storageClassName']) object = withField(object, ['spec', field], undefined)
  return object
}

/** Charts put the hash of a Secret on its pods, and a hash lets its reader test guesses of a password. */
const isDroppedKey = (key: string): boolean =>
  key.startsWith('andamio.dev/') || (key.startsWith('checksum/') && maybeSecretFile(key, undefined))

function withoutOwnMarks(object: AnyObject): AnyObject {
  const paths = [[], podTemplatePath(object) ?? []].flatMap(root =>
    ['labels', 'annotations'].map(field => [...root, 'metadata', field]),
  )
  return paths.reduce((copy, path) => {
    const entries = Object.entries(fieldAt(copy, path) ?? {})
    const kept = entries.filter(([key]) => !isDroppedKey(key))
    if (kept.length === entries.length) return copy
    return withField(copy, path, kept.length > 0 ? Object.fromEntries(kept) : undefined)
  }, object)
}
