// The inventory's proxy, registry mirrors and logins, as settings of apt, containerd, the kubelet and buildah.

import type { RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { type FilePart, rootFile } from '../../engine/resources/file-part.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { basicAuthorization } from '../../kube/registry/authorization.ts'
import { dockerHub } from '../../kube/registry/docker-login.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import {
  type HostProxy,
  hostEnvironment,
  readAccess,
  type UpstreamAccess,
  upstreamVarsOf,
} from '../../kube/upstream-access.ts'
import { isLocalHost } from './clock.ts'
import { fileSet } from './file-set.ts'

const aptFile = '/etc/apt/apt.conf.d/99andamio-proxy'

/**
 * Deletes the apt proxy that a local host inherits from this machine, so that it does not apply again when the
 * inventory's proxy is removed.
 * Containers keep running while containerd restarts.
 */
const reload = `if [ -e ${aptFile} ] && ${isLocalHost}; then rm -f /etc/apt/apt.conf.d/80-proxy; fi
if command -v update-ca-certificates >/dev/null; then update-ca-certificates >/dev/null; fi
systemctl daemon-reload
if systemctl is-active --quiet containerd; then systemctl restart containerd; fi`

export const upstreamAccess = (files: readonly FilePart[]): AnyResource => fileSet('upstream', files, reload)

/** One of the places where the kubelet looks for logins, and one that `kubeadm reset` keeps. */
const authFile = '/.docker/config.json'

const asSecret = (text: string): Secret => new Secret(text, { mixed: true })

export function accessFiles(view: RoleView): readonly FilePart[] {
  const { proxy, registries } = readAccess(view)
  const files = [...(proxy ? proxyFiles(proxy, view) : []), ...registryFiles(registries)]
  if (files.length === 0) return []
  const addresses = Late.all('address of the registry', view.lab.hostsOf(labRegistry.group).map(view.lab.addressOf))
  const environment = addresses.map(registry => {
    const variables = [
      ...(proxy ? proxyVariables(proxy, registry) : []),
      ...(files.some(({ path }) => path === authFile) ? [`REGISTRY_AUTH_FILE=${authFile}`] : []),
    ]
    return asSecret(`${variables.join('\n')}\n`)
  })
  return [rootFile(hostEnvironment, environment, '0600'), ...files]
}

/** Destinations that bypass the proxy: hosts, pods, Services and the lab's registry. */
const labTraffic = 'localhost,127.0.0.1,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,.svc,.cluster.local,.lab.internal'

function proxyVariables(proxy: HostProxy, registry: readonly string[]): readonly string[] {
  const url = urlWithLogin(proxy)
  const direct = [labTraffic, ...registry, ...proxy.noProxy].join(',')
  return Object.entries({ http_proxy: url, https_proxy: url, no_proxy: direct }).flatMap(([name, value]) => [
    `${name}="${value}"`,
    `${name.toUpperCase()}="${value}"`,
  ])
}

/** Percent-encoded, so it is safe in the double quotes of sh, systemd and apt. */
const urlWithLogin = ({ url, login }: HostProxy): string =>
  login ? url.replace('//', `//${[login.user, login.password.reveal()].map(encodeURIComponent).join(':')}@`) : url

const proxyFiles = (proxy: HostProxy, view: RoleView): readonly FilePart[] => [
  // Sorted after the drop-in of the Docker provider, which it overrides.
  rootFile(
    '/etc/systemd/system/containerd.service.d/upstream.conf',
    `[Service]\nEnvironmentFile=-${hostEnvironment}\n`,
  ),
  // The mirror is on this machine, where no proxy reaches it.
  ...(view.lab.source === 'upstream' ? [aptSettings(proxy, view)] : []),
  ...(proxy.ca ? [rootFile('/usr/local/share/ca-certificates/andamio-proxy.crt', proxy.ca)] : []),
]

/** apt bypasses a proxy only per host, so a `noProxy` domain is expanded to the matching repository hosts. */
function aptSettings(proxy: HostProxy, view: RoleView): FilePart {
  const { kubernetesUrl, dockerUrl } = upstreamVarsOf(view)
  const repositories = [kubernetesUrl, dockerUrl].map(url => new URL(url).hostname)
  const direct = new Set([
    ...proxy.noProxy.filter(entry => /^\w[\w.-]*$/.test(entry)),
    ...repositories.filter(host => proxy.noProxy.some(entry => host.endsWith(entry.replace(/^\.?/, '.')))),
  ])
  const lines = ['http', 'https'].flatMap(scheme => [
    `Acquire::${scheme}::Proxy "${urlWithLogin(proxy)}";\n`,
    ...[...direct].map(host => `Acquire::${scheme}::Proxy::${host} "DIRECT";\n`),
  ])
  return rootFile(aptFile, asSecret(lines.join('')), proxy.login ? '0600' : '0644')
}

/** See containers-registries.conf(5), containers-auth.json(5) and containers-certs.d(5). */
function registryFiles(registries: UpstreamAccess['registries']): readonly FilePart[] {
  const files = new Map<string, FilePart>()
  const add = (...file: Parameters<typeof rootFile>) => files.set(file[0], rootFile(...file))
  const auths: Record<string, { auth: string }> = {}
  const mirrors: string[] = []
  for (const [name, { mirror, login, ca }] of Object.entries(registries)) {
    const { host, pathname, protocol } = new URL(mirror ?? `https://${name}`)
    if (ca) add(`/etc/containers/certs.d/${host}/andamio.crt`, ca)
    if (login)
      auths[host === 'docker.io' ? dockerHub : host] = { auth: basicAuthorization(login).replace('Basic ', '') }
    if (mirror)
      mirrors.push(`[[registry]]
location = "${name}"

[[registry.mirror]]
location = "${host}${pathname.replace(/^\/(v2)?/, '')}"
insecure = ${protocol === 'http:'}
`)
  }
  if (mirrors.length > 0) add('/etc/containers/registries.conf.d/90-andamio.conf', mirrors.join('\n'))
  if (Object.keys(auths).length > 0) add(authFile, asSecret(JSON.stringify({ auths })), '0600')
  return [...files.values()]
}
