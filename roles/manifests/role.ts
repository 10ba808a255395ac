import { defineFact } from '../../engine/play/roles/fact.ts'
import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import type { TemplateData } from '../../engine/resources/template.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { nodePortsOf } from '../../kube/api/errors.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { afterAddressChange } from '../../kube/backup/nfs-volumes.ts'
import { builtNamesFact } from '../../kube/images/built-names.ts'
import { adoptedFact } from '../../kube/manifest/adoption.ts'
import { withNamingTime } from '../../kube/manifest/built-images.ts'
import { type Bundle, Catalog, type ClusterIps, type Document } from '../../kube/manifest/catalog.ts'
import { fileNodesFact } from '../../kube/manifest/file-nodes.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import type { PruneOptions } from '../../kube/manifest/leftovers.ts'
import { ownerOf } from '../../kube/manifest/ownership.ts'
import { declaredObjects, manifestResources } from '../../kube/manifest/pipeline.ts'
import type { ParsedObject } from '../../kube/manifest/read/parsed.ts'
import { withAddresses } from '../../kube/manifest/replacements.ts'
import { mapNodePorts } from '../../kube/manifest/update.ts'
import type { AppSystem } from '../../kube/systems/app-ports.ts'
import { type Credentials, credentialsFact } from '../../kube/systems/credentials.ts'
import { imagesOfSystem } from '../../kube/systems/images.ts'
import { type AnySystem, dataName, ownFolder, selectedApp, systemsOf, type Use } from '../../kube/systems/system.ts'
import { localHostsFact } from '../containerd/drop-ins.ts'
import { platformOf, referenceOf } from '../images/role.ts'
import { mountOptionsOf } from '../nfs-client/role.ts'
import { nfsServer } from '../nfs-server/role.ts'
import { withSharedClaimsOnNfs } from './old-provisioner.ts'
import { withoutExposedRoutes } from './old-traefik.ts'

/** True if there can be nothing to prune, which saves a request for every kind. */
export const prunedFact = defineFact<boolean>('pruned')

/** True outside check mode. */
export const writesFact = defineFact<boolean>('writes')

/** True if only the health of the resources is probed, for which the tags of images do not matter. */
export const healthOnlyFact = defineFact<boolean>('health only')

export const manifests = defineRole({
  name: 'manifests',
  summary: 'Applies the manifests of systems and apps in order, and removes what they no longer name.',
  // The storage of pods and the registry of their images.
  needs: ['storage', 'registry'],
  vars: {
    /** In addition to those of the lab's systems. */
    folders: ['probe'] as readonly string[],
    /** Seconds until the objects of an app, or of a numbered file, must be ready. */
    readySeconds: 600,
    /** Folder of the volumes on the storage host; defaults to the exported folder. */
    storagePath: nfsServer.vars.path,
    /** Has no effect: the role `images` decides. Inventories may still set it. */
    platform: 'linux/amd64',
  },
  resources(vars, view): readonly AnyResource[] {
    if (view.lab.fact(healthOnlyFact).value) return declaredObjects(labObjects(view))
    const only = selectedApp(view)
    const systems = systemsOf(view)
    const named = view.lab.fact(builtNamesFact).value ?? []
    function imagesOf(system: string | undefined) {
      const { image, replace } = imagesOfSystem(systems, system, platformOf(view), one => referenceOf(view, one), named)
      return { image, replace: (object: AnyObject) => withNamingTime(replace(object), named) }
    }
    const catalog = readCatalog(vars, view, system =>
      only === undefined || system === only ? imagesOf(system) : withoutImages,
    )
    const owner = (folder: string): string => ownerOf(view.lab.name, folder)
    const selected = catalog.bundles.filter(({ system }) => system === only).map(({ name }) => owner(name))
    // The roles flannel and addons apply these. A backup may bring slow-hosts to other hosts, which prune it.
    const foldersOfOtherRoles = view.lab.fact(localHostsFact).value ? ['flannel', 'slow-hosts'] : ['flannel']
    const prune: PruneOptions = {
      includes: label =>
        !foldersOfOtherRoles.map(owner).includes(label) && (only === undefined || selected.includes(label)),
      data: view.asked.pruneData,
      storage: { owner: owner('volumes'), provisioner: 'andamio.dev/' },
    }
    // With --limit, some of the objects to keep may be unknown.
    const skipsPruning = view.asked.limited || (only !== undefined && view.lab.fact(prunedFact).value)
    const writes = view.lab.fact(writesFact).value
    const options = { readySeconds: vars.readySeconds, only, prune: skipsPruning ? undefined : prune, writes }
    return manifestResources(catalog, { ...options, adopted: view.lab.fact(adoptedFact) }).map(afterAddressChange)
  },
})

type Images = ReturnType<typeof imagesOfSystem>

/** Placeholder that avoids hashing image sources when the image names do not matter. */
const withoutImages: Images = { image: () => 'image', replace: object => object }

/** The lab's objects with all mistakes and notes about them. Needs no host: unknown values and images are placeholders. */
export const labObjects = (view: RoleView): Catalog => readCatalog(view.varsOf(manifests), view, () => withoutImages)

export const manifestObjects = (view: RoleView): readonly AnyObject[] =>
  labObjects(view).objects.map(({ object }) => object)

function readCatalog(
  { folders, storagePath }: { readonly folders: readonly string[]; readonly storagePath: string },
  view: RoleView,
  imagesOf: (system: string | undefined) => Images,
): Catalog {
  const systems = systemsOf(view)
  const data = dataFor(storagePath, view)
  const byName = new Map(systems.map(({ system }) => [system.name, system]))
  const requiredBy = (name: string): readonly string[] =>
    (byName.get(name)?.requires ?? []).flatMap(required => [required, ...requiredBy(required)])

  const folderBundles = folders.map((name): Bundle => {
    // `probe` is both an entry of `folders` and a system.
    const system = byName.get(name)?.name
    return { ...readFolder(name, { ...data, image: imagesOf(system).image }), system }
  })
  const systemBundles = systems.flatMap(({ system, use: { manifests = [], documents, namespace, turnedOffBy } }) => {
    const { name, replacements = new Map() }: AppSystem = system
    const { image, replace } = imagesOf(name)
    const bundles = manifests.map(folder =>
      readFolder(folder, { ...data, image }, ownFolder(system, 'manifests', folder)),
    )
    const address = (one: ParsedObject): Document =>
      replacements.size > 0 ? withAddresses(one, replacements, view.lab) : one
    const addressed = documents && withSharedClaimsOnNfs(withoutExposedRoutes(documents, view), view).map(address)
    if (addressed) bundles.push({ name, documents: addressed, isEmpty: addressed.length === 0 })
    return bundles.map(bundle => ({
      ...mapObjects(bundle, replace),
      system: name,
      namespace,
      turnedOffBy,
      requires: requiredBy(name),
    }))
  })
  const portsOfApps = systems.flatMap(({ use }) => use.documents ?? []).flatMap(({ object }) => nodePortsOf(object))
  return new Catalog(
    view.lab.name,
    reassignProbeNodePorts([...folderBundles, ...systemBundles], portsOfApps),
    view.asked.inventory,
    view.lab.fact(fileNodesFact).value,
  )
}

const mapObjects = (bundle: Bundle, change: (object: AnyObject) => AnyObject): Bundle => ({
  ...bundle,
  documents: bundle.documents.map(({ object, render, ...document }) => ({
    ...document,
    object: change(object),
    ...(render && {
      render(clusterIps?: ClusterIps) {
        const rendered = render(clusterIps)
        return rendered instanceof Late ? rendered : change(rendered)
      },
    }),
  })),
})

/** Many apps want the probe's NodePort, 30080. The probe then takes the next lower one that is free. */
function reassignProbeNodePorts(bundles: readonly Bundle[], wanted: readonly number[]): readonly Bundle[] {
  const taken = new Set(bundles.flatMap(({ documents }) => documents).flatMap(({ object }) => nodePortsOf(object)))
  function choose(port: number): number {
    if (!wanted.includes(port)) return port
    let free = port
    while (taken.has(free)) free--
    taken.add(free)
    return free
  }
  return bundles.map(bundle =>
    bundle.system === 'probe' ? mapObjects(bundle, object => mapNodePorts(object, choose)) : bundle,
  )
}

/** Values for templates. */
function dataFor(storagePath: string, view: RoleView): TemplateData {
  const { lab } = view
  const [storage] = lab.hostsOf('storage')
  return {
    workers: lab.hostsOf('workers').length,
    ...(storage
      ? {
          storage: {
            address: lab.addressOf(storage),
            path: pathOn(storage, storagePath, view),
            mountOptions: mountOptionsOf(view),
          },
        }
      : {}),
    ...Object.fromEntries(systemsOf(view).map(({ system, use }) => [dataName(system.name), dataOf(system, use, view)])),
  }
}

/** Defaults to the exported folder. */
const pathOn = (storage: string, given: string, { lab }: RoleView): string =>
  given === nfsServer.vars.path ? lab.varsOf(storage, nfsServer).path : given

export const storagePathOf = (view: RoleView, storage: string): string =>
  pathOn(storage, view.varsOf(manifests).storagePath, view)

/** Values of a system for its templates. Credentials are base64, as in a Secret's `data`. */
function dataOf({ name }: AnySystem, { data = {}, credentials }: Use, { lab }: RoleView): TemplateData {
  if (!credentials) return data
  const issuedCredentials = lab.fact(credentialsFact(name))
  const encoded = (text: string): string => Buffer.from(text).toString('base64')
  const part = (key: keyof Credentials) =>
    issuedCredentials.map(all => {
      const value = all[key] ?? ''
      return typeof value === 'string' ? encoded(value) : new Secret(encoded(value.reveal()))
    })
  const tokens = credentials.tokens.map(token => `${token}Token` as const)
  const certificate = credentials.certificate.length > 0 ? (['certificate', 'key'] as const) : []
  const parts = ([...certificate, 'ca', ...tokens] as const).map(key => [key, part(key)])
  return { ...data, credentials: Object.fromEntries(parts) }
}
