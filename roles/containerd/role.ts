import { AndamioError } from '../../engine/errors.ts'
import { defineRole, type RoleView } from '../../engine/play/role.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { aptHold, aptPackages } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { assertion } from '../../engine/resources/assertion.ts'
import type { Content } from '../../engine/resources/content.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { rootFile } from '../../engine/resources/file-part.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { basicAuthorization } from '../../kube/registry/authorization.ts'
import { labRegistry, registryFact } from '../../kube/registry/identity.ts'
import { type PullSettings, registryUrl } from '../../kube/registry/inspect.ts'
import { combineLate, osOf, packageOf, sourceOf } from '../../kube/source.ts'
import { readAccess } from '../../kube/upstream-access.ts'
import { compatibility, images, minorOf, versions } from '../../kube/versions.ts'
import { fileSet } from '../base/file-set.ts'
import { dropIns } from './drop-ins.ts'

const { version } = versions.containerd
const configFile = '/etc/containerd/config.toml'

export const containerd = defineRole({
  name: 'containerd',
  summary: `Installs containerd ${minorOf(version)} with runc, configured for the kubelet and for the lab's registries.`,
  vars: {},
  sources: (_, view) => {
    const origin = sourceOf(view).map(source => source.docker)
    const os = osOf(view)
    return [
      aptRepository({
        name: 'docker',
        uri: combineLate(origin, os, ({ url }, { id }) => `${url}/linux/${id}`),
        suite: os.map(({ codename }) => codename),
        components: ['stable'],
        key: { content: origin.map(({ key }) => key), fingerprint: origin.map(({ fingerprint }) => fingerprint) },
      }),
    ]
  },
  resources: (_, view) => {
    const config = file({ path: configFile, content: containerdConfig(version) })
    // Docker's package starts with a configuration that disables the CRI plugin. For `replaces`, see
    // debian/control of docker/containerd-packaging.
    const desired = { ...packageOf(view, 'containerd', 'containerd.io'), replaces: ['containerd', 'runc'] }
    const packages = aptPackages([desired], { starts: ['containerd'] })
    const unit = systemdUnit({ name: 'containerd', enabled: true, running: true, freshAfter: [config] })
    // With upstream as the source, any patch version is accepted.
    const exact = desired.keeps === undefined
    return [
      packages,
      aptHold(['containerd.io']),
      directory({ path: certsFolder }),
      ...registries(view),
      otherRegistries(view),
      dropIns(view),
      config,
      unit,
      assertion({
        id: 'containerd, runc and their configuration belong together',
        script: installedScript(exact),
        expect: `containerd.io ${exact ? version : minorOf(version)}: /usr/bin/containerd /usr/bin/runc, schema ${schemaOf(version)}`,
        next: 'Remove the containerd or runc that comes before the packaged one in the PATH, then run again.',
        after: [packages, config, unit],
      }),
    ]
  },
})

/**
 * Reads dpkg and config.toml, because starting containerd to get its version takes half a second on a small host.
 * Prints the whole version, `2.3.7`, or its minor.
 */
function installedScript(exact: boolean): string {
  const stripSuffix = exact ? '%%-*' : '%.*-*'
  return `
version=$(dpkg-query -Wf '\${Version}' containerd.io 2>/dev/null) || version=none
schema=none
if [ -e ${configFile} ]; then
  while read -r key _ value _; do if [ "$key" = version ]; then schema=$value; break; fi; done <${configFile}
fi
echo "containerd.io \${version${stripSuffix}}: $(command -v containerd || echo -) $(command -v runc || echo -), schema $schema"`
}

/** Contains a folder for each registry name that says where its images come from; containerd reads it at every pull. */
const certsFolder = '/etc/containerd/certs.d'

/** Schema of the configuration file that this containerd version writes. Throws `version-unsupported`. */
export function schemaOf(version: string): number {
  const known = compatibility.containerdConfig as Readonly<Record<string, { readonly schema: number }>>
  const schema = known[minorOf(version)]?.schema
  if (schema !== undefined) return schema
  throw new AndamioError({
    code: 'version-unsupported',
    message: `The configuration schema of containerd ${version} is unknown.`,
    cause: `kube/versions.ts knows ${Object.keys(known).join(', ')}.`,
    next: 'Use one of these versions, or add the schema that `containerd config default` of that version prints.',
  })
}

/**
 * config.toml for a containerd version. Schemas 3 and 4 use the same keys for our settings; schema 2 differs.
 */
export function containerdConfig(version: string): Content {
  const schema = schemaOf(version)
  const file = new URL(schema === 2 ? './config.v2.toml' : './config.v3.toml', import.meta.url)
  return template(file, { schema, version, sandbox: images.pause, certs: certsFolder })
}

/** Where containerd pulls the images of one registry name from, before or instead of the registry itself. */
interface Endpoint extends Omit<PullSettings, 'mirror'> {
  readonly url: string
}

/** The kubelet passes a registry's credentials itself, but not those of a mirror. */
const endpointOf = (name: string, { mirror, login, ca }: PullSettings): Endpoint =>
  mirror ? { url: mirror, login, ca } : { url: registryUrl(name), ca }

/** Registries in the names of a cluster's own images: `registry.k8s.io`, `ghcr.io`. */
const upstreamNames = [...new Set(Object.values(images).map(image => image.slice(0, image.indexOf('/'))))].sort()

/** A certs.d folder for each upstream registry, which may be mirrored, and for the lab's own registry. */
export function registries(view: RoleView): readonly AnyResource[] {
  const source = sourceOf(view)
  const given = readAccess(view).registries
  const mirrored = upstreamNames.flatMap(name => {
    const own = given[name] ? endpointOf(name, given[name]) : null
    const endpoint = source.map(({ mirrors }) => mirrors[name] ?? own)
    return registryFolder(name, endpoint, registryUrl(name), own?.login ? '0600' : '0644')
  })
  const [host] = view.lab.hostsOf(labRegistry.group)
  if (!host) return mirrored
  const identity = view.lab.fact(registryFact)
  const own = combineLate(identity, view.lab.addressOf(host), ({ ca }, address) => ({
    url: `https://${address}:${labRegistry.pullPort}`,
    ca,
  }))
  return [...mirrored, ...registryFolder(labRegistry.name, own)]
}

/** The folders of further registries that have a mirror or a CA in the inventory. */
function otherRegistries(view: RoleView): AnyResource {
  const others = Object.entries(readAccess(view).registries).filter(
    ([name, { mirror, ca }]) => (mirror || ca) && ![...upstreamNames, labRegistry.name].includes(name),
  )
  const files = others.flatMap(([name, settings]) => {
    const folder = `${certsFolder}/${name}`
    return [
      ...(settings.ca ? [rootFile(`${folder}/ca.crt`, settings.ca)] : []),
      rootFile(`${folder}/hosts.toml`, hostsToml(folder, endpointOf(name, settings), registryUrl(name)), '0600'),
    ]
  })
  return fileSet('registries', files)
}

/** `server` is the fallback if the endpoint does not have an image; the lab's own registry has none. */
function registryFolder(
  name: string,
  endpoint: Late<Endpoint | null>,
  server?: string,
  mode = '0644',
): readonly AnyResource[] {
  const folder = `${certsFolder}/${name}`
  const hosts = endpoint.map(known => hostsToml(folder, known, server))
  return [
    directory({ path: folder }),
    file({ path: `${folder}/ca.crt`, content: endpoint.map(known => known?.ca ?? '') }),
    file({ path: `${folder}/hosts.toml`, content: hosts, mode }),
  ]
}

/** Settings above the first table apply to `server` itself. */
function hostsToml(folder: string, endpoint: Endpoint | null, upstream: string | undefined): string | Secret {
  if (!endpoint) return `server = "${upstream}"\n`
  const { origin, pathname } = new URL(endpoint.url)
  const inFolder = pathname !== '/'
  const url = `${origin}${inFolder ? pathname : ''}`
  const text = [
    `server = "${upstream ?? url}"`,
    ...(upstream ? ['', `[host."${url}"]`] : []),
    'capabilities = ["pull", "resolve"]',
    ...(endpoint.ca ? [`ca = "${folder}/ca.crt"`] : []),
    ...(inFolder ? ['override_path = true'] : []),
    ...(endpoint.login
      ? ['', `[host."${url}".header]`, `Authorization = "${basicAuthorization(endpoint.login)}"`]
      : []),
    '',
  ].join('\n')
  return endpoint.login ? new Secret(text, { mixed: true }) : text
}
