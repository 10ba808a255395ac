import { defineRole, type RoleView } from '../../engine/play/role.ts'
import type { TemplateData } from '../../engine/resources/template.ts'
import { Secret } from '../../engine/shell/secret.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { imageContext } from '../../kube/images/context.ts'
import { imagePlace, imageReference } from '../../kube/images/image.ts'
import { manifestFiles, manifestsOf, manifestsRoot } from '../../kube/manifest/folders.ts'
import { pruned } from '../../kube/manifest/prune.ts'
import { type Credentials, credentialsFact } from '../credentials.ts'
import { images } from '../images/role.ts'
import { nfsServer } from '../nfs-server/role.ts'
import { type AnySystem, dataName, ownFolder, systemsOf, type Use } from '../systems/system.ts'

/** Applied by the flannel role, because the nodes depend on it. */
const elsewhere = ['flannel']

export const manifests = defineRole({
  name: 'manifests',
  summary:
    'Applies the files of folders under manifests/ in the order of their names, and removes what they no longer name.',
  // The storage of pods and the registry of their images.
  needs: ['storage', 'registry'],
  vars: {
    /** In addition to those of the lab's systems. */
    folders: ['probe'] as readonly string[],
    /** Seconds until the objects of one file must be ready. */
    readySeconds: 600,
    /** Folder of the volumes on the storage host; defaults to the exported folder. */
    storagePath: nfsServer.vars.path,
    /** Platform of the images that templates name. */
    platform: 'linux/amd64',
  },
  resources: ({ folders, readySeconds, storagePath, platform }, view) => {
    const { lab, asked } = view
    const place = imagePlace(view.varsOf(images))
    const imageFolders = new Map(
      systemsOf(view).flatMap(({ system, use }) =>
        (use.images ?? []).map(name => [name, ownFolder(system, 'images', name)]),
      ),
    )
    const image = once((path: string) => imageReference(imageContext(path, platform, imageFolders.get(path)), place))
    const { resources, refs } = manifestsOf({
      lab: lab.name,
      folders: foldersIn(folders, view),
      readyLimitSeconds: readySeconds,
      data: { ...dataFor(storagePath, view), image },
    })
    // With --limit, some of the objects to keep may be unknown.
    if (asked.limited) return resources
    return [...resources, pruned({ lab: lab.name, elsewhere, keep: refs, data: asked.pruneData })]
  },
})

/** All objects of the lab's manifests, without values that are not known yet, and without the names of its images. */
export function manifestObjects(view: RoleView): readonly AnyObject[] {
  const { folders, storagePath } = view.varsOf(manifests)
  const data = { ...dataFor(storagePath, view), image: () => 'image' }
  return manifestFiles(manifestsRoot, foldersIn(folders, view), data).flatMap(file => file.outline())
}

/** The files of a system wait for its own, for those of the systems that it requires, and for those of no system. */
function foldersIn(folders: readonly string[], view: RoleView) {
  const systems = systemsOf(view)
  const byName = new Map(systems.map(({ system }) => [system.name, system]))
  const needs = (name: string): readonly string[] => [name, ...(byName.get(name)?.requires ?? []).flatMap(needs)]
  const all = [
    // `probe` is both a folder of the variable and a system.
    ...folders.map(name => ({ name, system: byName.get(name)?.name })),
    ...systems.flatMap(({ system, use }) => foldersOf(system, use).map(folder => ({ ...folder, system: system.name }))),
  ]
  return all.map(({ system, ...folder }) => {
    const others = system ? all.filter(other => other.system && !needs(system).includes(other.system)) : []
    return { ...folder, ignores: others.map(({ name }) => name).filter(name => name !== folder.name) }
  })
}

/** Values for templates. */
function dataFor(storagePath: string, view: RoleView): TemplateData {
  const { lab } = view
  const [storage] = lab.hostsOf('storage')
  return {
    workers: lab.hostsOf('workers').length,
    ...(storage ? { storage: { address: lab.addressOf(storage), path: pathOn(storage, storagePath, view) } } : {}),
    ...Object.fromEntries(systemsOf(view).map(({ system, use }) => [dataName(system.name), dataOf(system, use, view)])),
  }
}

/** Defaults to the exported folder. */
const pathOn = (storage: string, given: string, { lab }: RoleView): string =>
  given === nfsServer.vars.path ? lab.varsOf(storage, nfsServer).path : given

const foldersOf = (system: AnySystem, { manifests = [] }: Use) =>
  manifests.map(name => {
    const path = ownFolder(system, 'manifests', name)
    return { name, ...(path === undefined ? {} : { path }) }
  })

/** Values of a system for its templates. Credentials are base64, as in a Secret's `data`. */
function dataOf({ name }: AnySystem, { data = {}, credentials }: Use, { lab }: RoleView): TemplateData {
  if (!credentials) return data
  const made = lab.fact<Credentials>(credentialsFact(name))
  const encoded = (text: string): string => Buffer.from(text).toString('base64')
  const part = (key: keyof Credentials) =>
    made.map(all => {
      const value = all[key] ?? ''
      return typeof value === 'string' ? encoded(value) : new Secret(encoded(value.reveal()))
    })
  const tokens = credentials.tokens.map(token => `${token}Token` as const)
  const certificate = credentials.certificate.length > 0 ? (['certificate', 'key'] as const) : []
  const parts = ([...certificate, 'ca', ...tokens] as const).map(key => [key, part(key)])
  return { ...data, credentials: Object.fromEntries(parts) }
}

/** Reads and hashes the sources once, even if several files name their image. */
function once(make: (path: string) => string): (path: string) => string {
  const made = new Map<string, string>()
  return path => {
    const known = made.get(path) ?? make(path)
    made.set(path, known)
    return known
  }
}
