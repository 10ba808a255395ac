/** Converts the names and ports of a Compose service into Services. */
import type { ServiceSpec } from '../../../../kube/api/schema.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { readOrEmpty } from '../../read/declared-builds.ts'
import { listProjectFiles } from '../../read/project.ts'
import type { ComposeProject, Port, Service } from './config.ts'
import type { ServiceContext } from './scope.ts'

/** The other names under which containers reach a service. */
export function listAliases({ services }: ComposeProject, key: string): readonly string[] {
  const { container_name, hostname, networks = {} } = services[key] ?? {}
  const links = Object.values(services).flatMap(({ links = [] }) => links.map(link => link.split(':')))
  const aliases = [
    ...[container_name, hostname, ...links.map(([target, alias]) => (target === key ? alias : undefined))],
    ...Object.values(networks).flatMap(network => network?.aliases ?? []),
  ]
  return [...new Set(aliases.flatMap(alias => (alias && !services[alias] ? alias : [])))]
}

/**
 * Under Compose every port of a container can be reached, and only a headless Service does the same. A built image with
 * declared ports gets a stable address instead: its pod is replaced at each edit, and nginx resolves a name only once.
 */
export const isHeadless = (service: Service): boolean => !service.build || listPorts(service).length === 0

export function listPorts({ ports = [], expose = [] }: Service): readonly Port[] {
  const exposed = expose.flatMap(text => {
    const [, first = '1', last = first, protocol = 'tcp'] = /(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(text) ?? []
    return Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => ({
      target: Number(first) + at,
      protocol,
    }))
  })
  return [...ports, ...exposed]
}

function toServicePorts(ports: readonly Port[]): NonNullable<ServiceSpec['ports']> {
  const byName = new Map(ports.map(port => [`${port.protocol}-${port.target}`, port]))
  return [...byName].map(([name, { target, protocol }]) => ({
    name,
    port: target,
    ...(protocol !== 'tcp' && { protocol: protocol.toUpperCase() }),
  }))
}

/**
 * Adds to `expose` the ports of built services that appear in nginx configs, so that those services get a stable
 * address.
 */
export function exposeProxiedPorts(project: ComposeProject, root: string): ComposeProject {
  const files = listProjectFiles(root).filter(file => /\.conf(\.template)?$/.test(file))
  const settings = files.map(readOrEmpty).join('\n')
  const services = Object.entries(project.services).map(([key, service]) => {
    const proxied = service.build ? findUsedPorts(project, key, settings).map(({ target }) => String(target)) : []
    return [key, proxied.length > 0 ? { ...service, expose: [...(service.expose ?? []), ...proxied] } : service]
  })
  return { ...project, services: Object.fromEntries(services) }
}

/** The ports of a service that other services' settings refer to, as in `API=http://api:9000`. */
function findUsedPorts(project: ComposeProject, key: string, settings: string): readonly Port[] {
  const names = [key, ...listAliases(project, key)]
  return [...settings.matchAll(/([\w.-]+):([1-9]\d{1,4})(?![\w@])/g)]
    .filter(([, host = '', port]) => names.includes(host) && Number(port) < 2 ** 16)
    .map(([, , port]) => ({ target: Number(port), protocol: 'tcp' }))
}

export function convertNetwork(scope: ServiceContext): {
  services: ReadonlyMap<string, ServiceSpec>
  forwards: readonly string[]
} {
  const { project, service, key, name, hosts, renamed } = scope
  const { ports: published = [] } = service
  const selector = { app: name }
  const settings = JSON.stringify(Object.values(project.services).map(other => [other.environment, other.command]))
  const ports = toServicePorts([...listPorts(service), ...findUsedPorts(project, key, settings)])
  const internalSpec = {
    ...(isHeadless(service) && { clusterIP: 'None' }),
    selector,
    ...(ports.length > 0 && { ports }),
  }
  const aliases = listAliases(project, key).filter(alias => !renamed.has(alias))
  const services = new Map<string, ServiceSpec>(
    [key, ...aliases].map(host => [hosts.nameFor(host.toLowerCase()), internalSpec]),
  )
  const isLocal = ({ host_ip = '' }: Port) => /^(127\.|::1$)/.test(host_ip)
  const forwards = [false, true].flatMap(local => {
    const group = published.filter(port => isLocal(port) === local)
    if (group.length === 0) return []
    const publishedSpec = { ...(!local && { type: 'NodePort' }), selector, ports: toServicePorts(group) }
    const replacesInternalService = !isHeadless(service) && publishedSpec.ports.length === ports.length
    const publishedName = replacesInternalService ? name : hosts.nameFor(`${name} ${local ? 'local' : 'published'}`)
    services.set(publishedName, publishedSpec)
    return group
      .filter(port => port.protocol === 'tcp' && /^[1-9]\d*$/.test(port.published ?? ''))
      .map(
        ({ published, target }) =>
          `${Number(published) < 1024 ? Number(published) + 8000 : published}:default/${publishedName}:${target}`,
      )
  })
  return { services, forwards }
}

/** Replaces forbidden names where a value clearly uses them as host names. */
export function renameHosts(value: string, { renamed }: ServiceContext, variable = ''): string {
  if (/HOST|SERVER|ADDR/i.test(variable) && renamed.has(value)) return renamed.get(value) ?? value
  const host =
    /(?<=\/\/|@|\b(?:host|server)=)[\w.-]+(?![\w.-]|[^/\s,;]*@)|(?<![\w./-])[\w.-]+(?=:[\d«][^/\s,@]*([/\s,]|$))/gi
  return value.replace(host, name => renamed.get(name) ?? name)
}

/** Whether a text has this host name as a word, and not as a part of a longer name or of a path. */
export const mentionsHost = (text: string, host: string): boolean =>
  new RegExp(`(?<![\\w.-]|[^/]/)${RegExp.escape(host)}(?![\\w-])`).test(text)

/** Maps each forbidden host name to its first occurrence (`file:line`) in each project file. */
export function findHostUses(root: string, hosts: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const uses = new Map(hosts.map(host => [host, [] as string[]]))
  for (const file of hosts.length > 0 ? listProjectFiles(root) : []) {
    const text = /\.md$/i.test(file) ? '' : readOrEmpty(file)
    // Compose files and Docker's commands do not run in the cluster.
    if (/^services:|\0/m.test(text)) continue
    for (const host of hosts.filter(name => text.includes(name))) {
      const index = text.split('\n').findIndex(line => mentionsHost(line, host) && !/\bdocker(-compose)? /.test(line))
      if (index >= 0) uses.get(host)?.push(`${showPath(file)}:${index + 1}`)
    }
  }
  return uses
}
