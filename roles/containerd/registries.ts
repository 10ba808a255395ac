// containerd's certs.d: where the images of each registry name come from.

import type { RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { rootFile } from '../../engine/resources/file-part.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { registryOf } from '../../kube/images/build-failures.ts'
import { earlierNamesFact } from '../../kube/images/built-names.ts'
import { loadedImagesFact, toLoadedPath } from '../../kube/images/loaded.ts'
import { cachedRegistriesFact, toPublicPath } from '../../kube/images/public-in-registry.ts'
import { basicAuthorization, type Login } from '../../kube/registry/authorization.ts'
import { labRegistry, pullLogin, registryAccessFact } from '../../kube/registry/identity.ts'
import { type PullSettings, registryUrl } from '../../kube/registry/inspect.ts'
import { combineLate, type Source, sourceOf } from '../../kube/source.ts'
import { readAccess } from '../../kube/upstream-access.ts'
import { images } from '../../kube/versions.ts'
import { fileSet } from '../base/file-set.ts'
import { planBuiltNames } from '../images/role.ts'
import { guardFiles, guardTable, reloadGuard } from './loaded-names.ts'

/** Contains a folder for each registry name that says where its images come from; containerd reads it at every pull. */
export const certsFolder = '/etc/containerd/certs.d'

/** Where containerd pulls the images of one registry name from, before or instead of the registry itself. */
interface Endpoint extends Omit<PullSettings, 'mirror'> {
  readonly url: string
}

/** The kubelet passes a registry's credentials itself, but not those of a mirror. */
const endpointOf = (name: string, { mirror, login, ca }: PullSettings): Endpoint =>
  mirror ? { url: mirror, login, ca } : { url: registryUrl(name), ca }

/** Registries in the names of a cluster's own images: `registry.k8s.io`, `ghcr.io`. */
export const upstreamNames = [...new Set(Object.values(images).map(image => image.slice(0, image.indexOf('/'))))].sort()

/** The files of `registries`. */
export const registryFiles: readonly string[] = [...upstreamNames, labRegistry.name].flatMap(name =>
  ['ca.crt', 'hosts.toml'].map(file => `${certsFolder}/${name}/${file}`),
)

/** A certs.d folder for each upstream registry, which may be mirrored, and for the lab's own registry. */
export function registries(view: RoleView): readonly AnyResource[] {
  const mirrored = upstreamRegistries(
    view,
    sourceOf(view).map(({ mirrors }) => mirrors),
  )
  const [host] = view.lab.hostsOf(labRegistry.group)
  if (!host) return mirrored
  return [...mirrored, ...registryFolder(view, labRegistry.name, labEndpoint(view, host), undefined, '0600')]
}

const labEndpoint = ({ lab }: RoleView, host: string): Late<Endpoint & { readonly login: Login }> =>
  combineLate(lab.fact(registryAccessFact), lab.addressOf(host), ({ ca, password }, address) => ({
    url: `https://${address}:${labRegistry.pullPort}`,
    ca,
    login: pullLogin(password),
  }))

/** `url` names a table of hosts.toml; without it, the header goes to `server`. */
const loginTable = (login: Login, url?: string): readonly string[] => [
  '',
  url ? `[host."${url}".header]` : '[header]',
  `Authorization = "${basicAuthorization(login)}"`,
]

export function upstreamRegistries(view: RoleView, mirrors: Late<Source['mirrors']>): readonly AnyResource[] {
  const given = readAccess(view).registries
  return upstreamNames.flatMap(name => {
    const own = given[name] ? endpointOf(name, given[name]) : null
    const endpoint = mirrors.map(known => known[name] ?? own)
    const hasLogin = own?.login || [...registriesOfLoaded(view), ...cachedRegistries(view)].includes(name)
    return registryFolder(view, name, endpoint, registryUrl(name), hasLogin ? '0600' : '0644')
  })
}

/** The folders of further registries that have a mirror or a CA in the inventory, or an image in the lab's registry. */
export function otherRegistries(view: RoleView): AnyResource {
  const given = new Map(Object.entries(readAccess(view).registries).filter(([, { mirror, ca }]) => mirror || ca))
  const names = [...new Set([...given.keys(), ...registriesOfLoaded(view), ...cachedRegistries(view)])]
  const files = names
    .filter(name => ![...upstreamNames, labRegistry.name].includes(name))
    .flatMap(name => {
      const [folder, settings] = [`${certsFolder}/${name}`, given.get(name)]
      // Without `server`, containerd keeps its defaults for the registry, such as plain HTTP for localhost.
      const hosts = labSettings(view, name).map(lab =>
        settings || lab.fallback
          ? hostsToml(folder, settings ? endpointOf(name, settings) : null, registryUrl(name), lab)
          : new Secret(`${lab.tables.join('\n').trim()}\n`, { mixed: true }),
      )
      return [
        ...(settings?.ca ? [rootFile(`${folder}/ca.crt`, settings.ca)] : []),
        rootFile(`${folder}/hosts.toml`, hosts.value ?? hosts, '0600'),
      ]
    })
  return fileSet('registries', [...files, ...guardFiles(loadedNames(view))], reloadGuard)
}

/** The names that only the lab's registry may answer for: those of `image`, and those of the apps' built images. */
function loadedNames(view: RoleView): readonly string[] {
  if (view.lab.hostsOf(labRegistry.group).length === 0) return []
  const built = planBuiltNames(view).names.map(({ name }) => name)
  const others = [loadedImagesFact, earlierNamesFact].flatMap(fact => view.lab.fact(fact).value ?? [])
  return [...new Set([...others, ...built])].sort((one, other) => one.localeCompare(other))
}

const registriesOfLoaded = (view: RoleView): readonly string[] => loadedNames(view).map(registryOf)

const cachedRegistries = ({ lab }: RoleView): readonly string[] =>
  lab.hostsOf(labRegistry.group).length > 0 ? (lab.fact(cachedRegistriesFact).value ?? []) : []

/** The lines of a registry's hosts.toml that send containerd to the lab's registry. */
interface LabSettings {
  /** They come before all others. */
  readonly tables: readonly string[]
  /** Makes the cached public images the `server`, which resolves a tag when no other host does. */
  readonly fallback?: readonly string[]
}

/** Loaded names come from the lab's registry alone. Of a cached image it serves the content, which has a digest. */
function labSettings(view: RoleView, name: string): Late<LabSettings> {
  const [host] = view.lab.hostsOf(labRegistry.group)
  const [hasLoaded, hasCached] = [registriesOfLoaded(view).includes(name), cachedRegistries(view).includes(name)]
  if (!host || !(hasLoaded || hasCached)) return new Late('loaded images', () => ({ tables: [] }))
  return labEndpoint(view, host).map(({ url, login }) => {
    const [loaded, cached] = [`${url}/v2/${toLoadedPath(name)}`, `${url}/v2/${toPublicPath(name)}`]
    const connection = [
      `ca = "${certsFolder}/${labRegistry.name}/ca.crt"`,
      'override_path = true',
      // While the registry's host is off, each request for a public image waits this long.
      'dial_timeout = "3s"',
    ]
    const table = (at: string, capabilities: string) => [
      ...['', `[host."${at}"]`, capabilities],
      ...connection,
      ...loginTable(login, at),
    ]
    return {
      tables: [
        ...(hasLoaded ? [...table(loaded, pullAndResolve), ...guardTable(name)] : []),
        ...(hasCached ? table(cached, 'capabilities = ["pull"]') : []),
      ],
      ...(hasCached && { fallback: [`server = "${cached}"`, pullAndResolve, ...connection, ...loginTable(login)] }),
    }
  })
}

const pullAndResolve = 'capabilities = ["pull", "resolve"]'

/** `server` is the fallback if the endpoint does not have an image; the lab's own registry has none. */
function registryFolder(
  view: RoleView,
  name: string,
  endpoint: Late<Endpoint | null>,
  server?: string,
  mode = '0644',
): readonly AnyResource[] {
  const folder = `${certsFolder}/${name}`
  const hosts = new Late(endpoint.what, () => {
    const [known, lab] = [endpoint.value, labSettings(view, name).value]
    return known === undefined || !lab ? undefined : hostsToml(folder, known, server, lab)
  })
  return [
    directory({ path: folder }),
    file({ path: `${folder}/ca.crt`, content: endpoint.map(known => known?.ca ?? '') }),
    file({ path: `${folder}/hosts.toml`, content: hosts, mode }),
  ]
}

/** Settings above the first table apply to `server` itself. containerd tries the tables in order, then `server`. */
function hostsToml(
  folder: string,
  endpoint: Endpoint | null,
  upstream: string | undefined,
  { tables, fallback }: LabSettings,
): string | Secret {
  const { origin, pathname } = new URL(endpoint?.url ?? upstream ?? '')
  const inFolder = pathname !== '/'
  const url = `${origin}${inFolder ? pathname : ''}`
  // Without a network, a pod waits this long before the cached image starts.
  const timeout = fallback ? ['dial_timeout = "10s"'] : []
  const own = endpoint && [
    ...(upstream ? ['', `[host."${url}"]`] : []),
    pullAndResolve,
    ...timeout,
    ...(endpoint.ca ? [`ca = "${folder}/ca.crt"`] : []),
    ...(inFolder ? ['override_path = true'] : []),
    ...(endpoint.login ? loginTable(endpoint.login, upstream && url) : []),
  ]
  const isListed = own && url === upstream
  const text = [
    ...(fallback ?? [`server = "${upstream ?? url}"`]),
    ...tables,
    ...(own ?? []),
    ...(fallback && !isListed ? ['', `[host."${upstream}"]`, pullAndResolve, ...timeout] : []),
    '',
  ].join('\n')
  // The lab's tables have the login of its registry.
  return endpoint?.login || tables.length > 0 ? new Secret(text, { mixed: true }) : text
}
