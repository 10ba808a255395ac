/**
 * Variables of containers and builds whose values cannot work. The findings are advice, because a program need not use
 * its variables. None quotes more of a value than its host.
 */

import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  type Field,
  fieldsAt,
  podSpecOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { mappingAt, selects } from '../../../kube/manifest/selectors.ts'
import { apiServiceAddress, dnsServiceAddress } from '../../../kube/nodes/service-subnet.ts'
import { type BuildOf, type Dockerfile, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { isInNetworks } from './old-addresses.ts'
import { startsPods } from './scheduling.ts'
import { type Address, browserVariable, listVariables, readAddress } from './services.ts'

/** A container, with the context needed to check its variables. */
interface Scope {
  readonly catalog: Catalog
  readonly declared: Declared
  readonly container: Field
  readonly variables: ReadonlyMap<string, Field>
  readonly dockerfile: Dockerfile | undefined
  readonly serviceSubnet: string
  readonly outsideNetworks: readonly string[]
}

/** Findings with the same `key`, such as a value of a shared ConfigMap, are merged. */
type VariableFinding = Omit<Finding, 'severity'> & { readonly key: string }

export function findVariableProblems(
  catalog: Catalog,
  objects: readonly Declared[],
  buildOf: BuildOf,
  networks: Pick<Scope, 'serviceSubnet' | 'outsideNetworks'>,
): readonly Finding[] {
  const problems = objects
    .filter(({ object }) => startsPods(object))
    .flatMap(declared =>
      containerFields(declared.object).flatMap(container => {
        const variables = listVariables(declared.object, container, catalog)
        const dockerfile = readDockerfileOf(buildOf(declared, imageOf(container)))
        const scope = { catalog, declared, container, variables, dockerfile, ...networks }
        return [
          findForwardReferences,
          findServiceLinks,
          findUnreachableAddresses,
          findMountedAddresses,
          findBrowserAddresses,
        ].flatMap(find => [...find(scope)].map(found => ({ severity: 'warning' as const, ...found })))
      }),
    )
  return [...indexBy(problems, ({ key }) => [key]).values()].flatMap(group => {
    const [first, ...rest] = group
    if (!first) return []
    const others = new Map(rest.map(other => [other.declared, other]))
    others.delete(first.declared)
    return { ...first, others: [...others.values()] }
  })
}

/** Whether `envFrom` defines a variable, or may. */
const isImported = ({ catalog, declared, container }: Scope, variable: string): boolean =>
  valuesAt(container.value, 'envFrom').some(source => {
    const kind = fieldAt(source, ['secretRef']) ? 'Secret' : 'ConfigMap'
    const [name = ''] = stringsAt(source, 'secretRef.name', 'configMapRef.name')
    const found = catalog.find({ apiVersion: 'v1', kind, namespace: declared.ref.namespace ?? 'default', name })
    const [prefix = ''] = stringsAt(source, 'prefix')
    return !found || Object.keys(mappingAt(found.object, 'data')).some(key => prefix + key === variable)
  })

/** The kubelet replaces `$(NAME)` only by a variable that comes earlier, and otherwise leaves it as text. */
function* findForwardReferences(scope: Scope): Iterable<VariableFinding> {
  const { declared, container } = scope
  const entries = fieldsAt([container], 'env')
  const names = entries.map(({ value }) => fieldAt(value, ['name']))
  const early = entries.flatMap(({ value, path }, index) => {
    const used = [
      ...stringsAt(value, 'value')
        .join()
        .matchAll(/\$\$|\$\(([^)]+)\)/g),
    ].flatMap(([, name]) => name ?? [])
    const later = used.filter(name => names.indexOf(name) > index && !isImported(scope, name))
    return later.length > 0 ? { variable: names[index], path, later } : []
  })
  const [first] = early
  if (!first) return
  const later = [...new Set(early.flatMap(({ later }) => later))]
  yield {
    key: `${declared.id} ${container.path}`,
    declared,
    path: [...first.path, 'value'],
    message: `${declared.id} has the unexpanded text ${later.map(name => `$(${name})`).join(', ')} in ${early.map(({ variable }) => variable).join(', ')}: Kubernetes replaces only variables that are defined earlier`,
    next: `Move ${later.join(', ')} above ${first.variable}.`,
  }
}

/** The start scripts of these images exit if the variable that Kubernetes sets for a Service of this name exists. */
const clashingServices: Readonly<Record<string, string>> = {
  'docker.io/confluentinc/cp-kafka': 'kafka',
  'docker.io/confluentinc/cp-server': 'kafka',
  'docker.io/confluentinc/cp-schema-registry': 'schema-registry',
}

function* findServiceLinks({ catalog, declared, container, variables }: Scope): Iterable<VariableFinding> {
  const name = clashingServices[normalizeImageName(imageOf(container))?.replace(/[:@].*/, '') ?? '']
  if (!name || fieldAt(podSpecOf(declared.object), ['enableServiceLinks']) === false) return
  const service = catalog.find({
    apiVersion: 'v1',
    kind: 'Service',
    namespace: declared.ref.namespace ?? 'default',
    name,
  })
  const variable = `${name.toUpperCase().replace('-', '_')}_PORT`
  const hasAddress = service && fieldAt(service.object, ['spec', 'clusterIP']) !== 'None'
  // A custom command may unset the variable.
  if (!hasAddress || variables.has(variable) || stringsAt(container.value, 'command', 'args').length > 0) return
  yield {
    key: `${declared.id} ${variable}`,
    declared,
    path: [...container.path, 'image'],
    message: `${declared.id} gets ${variable} from ${service.id}, and ${imageOf(container)} exits if that is set`,
    next: "Write `enableServiceLinks: false` in the pod's `spec`.",
  }
}

const minikubeHost = /^(192\.168\.(49\.2|58\.2|(59|99)\.10\d)|host\.minikube\.internal)$/
/** Only Docker Desktop resolves these. It may run the lab's hosts, or answer their DNS queries. */
const dockerHost = /^(host|gateway)\.docker\.internal$/
const placeholder = /^<.+>$|^(your|replace|change)[-_]?(me\b|.*(ip|host|address|url)$)/i

const isInServiceRange = (host: string, { serviceSubnet, outsideNetworks }: Scope): boolean =>
  isInNetworks(host, [serviceSubnet]) && !isInNetworks(host, outsideNetworks)

/** Says why nothing in the lab reaches a host. */
function findForeignReach(host: string): string | undefined {
  if (minikubeHost.test(host)) return 'which is an address of minikube'
  if (dockerHost.test(host)) return 'which is a name that only Docker Desktop resolves'
  return placeholder.test(host) ? 'which is a placeholder' : undefined
}

const foreignHostAdvice = "Write a Service's name if pods use it, or else the address that `up` prints."

/** Addresses that the pod itself cannot reach. Names of Services are looked up with the other references. */
function* findUnreachableAddresses(scope: Scope): Iterable<VariableFinding> {
  const { catalog, declared, variables } = scope
  for (const [variable, { value, path }] of variables) {
    const address = browserVariable.test(variable) ? undefined : readAddress(variable, value, declared.object)
    if (!address) continue
    const { host } = address
    const finding = { key: host, address: host, declared, path }
    const reach = findForeignReach(host)
    if (reach && !stringsAt(podSpecOf(declared.object), 'hostAliases.hostnames').includes(host))
      yield {
        ...finding,
        message: `${declared.id} has ${host} in ${variable}, ${reach}`,
        next: foreignHostAdvice,
      }
    const api = apiServiceAddress(scope.serviceSubnet)
    if (!isInServiceRange(host, scope) || [api, dnsServiceAddress(scope.serviceSubnet)].includes(host)) continue
    if (catalog.ofKind('Service').some(({ object }) => fieldAt(object, ['spec', 'clusterIP']) === host)) continue
    yield {
      ...finding,
      message: `${declared.id} has ${host} in ${variable}, which is in the Service range, but no Service declares that clusterIP`,
      next: `Write the Service's name. For a machine outside the lab: \`vars: { service-network: { except: [${host}] } }\``,
      // The address of the Service `kubernetes` shows whether the cluster uses a different Service range.
      isResolved: async reader =>
        (await reader.list({ apiVersion: 'v1', kind: 'Service' })).some(({ metadata: { namespace, name }, spec }) => {
          const address = fieldAt(spec, ['clusterIP'])
          return address === host || (`${namespace}/${name}` === 'default/kubernetes' && address !== api)
        }),
    }
  }
}

/** URLs in the files of mounted ConfigMaps, except in comments. */
function* findMountedAddresses({ catalog, declared }: Scope): Iterable<VariableFinding> {
  const { namespace = 'default' } = declared.ref
  for (const name of stringsAt(
    podSpecOf(declared.object),
    'volumes.configMap.name',
    'volumes.projected.sources.configMap.name',
  )) {
    const configMap = catalog.find({ apiVersion: 'v1', kind: 'ConfigMap', namespace, name })
    if (!configMap) continue
    for (const [key, text] of Object.entries(mappingAt(configMap.object, 'data'))) {
      const code = String(text).replace(/^[ \t]*(#|\/\/|;).*/gm, '')
      const host = [...code.matchAll(/:\/\/(?:[^\s/@]*@)?(<[\w -]+>|[\w.-]+)(?![^\s/]*@)/g)]
        .map(([, host = '']) => host)
        .find(findForeignReach)
      const reach = host && findForeignReach(host)
      if (host && reach)
        yield {
          key: host,
          address: host,
          declared: configMap,
          path: ['data', key],
          message: `${configMap.id} has ${host} in ${key}, ${reach}`,
          next: foreignHostAdvice,
        }
    }
  }
}

/** Such a variable is for the front end's own server, which is a pod. */
const serverSide = /PROXY|TARGET|INTERNAL|SSR/

/** Addresses that a front end gives to the browser, which is outside the cluster. */
function* findBrowserAddresses(scope: Scope): Iterable<VariableFinding> {
  const { declared, container, variables, dockerfile } = scope
  const isBundled = dockerfile?.instructions.some(({ name, text }) => name === 'RUN' && /\sbuild(?!-)\b/.test(text))
  const buildVariables = [...(dockerfile?.values ?? [])].filter(([variable]) => isBundled || !variables.has(variable))
  const sources = [
    ...[...variables].map(([variable, field]) => ({ variable, ...field, place: undefined })),
    ...buildVariables.map(([variable, { value, line }]) => ({
      variable,
      value,
      path: container.path,
      place: dockerfile?.placeOf(line),
    })),
  ].filter(({ variable }) => browserVariable.test(variable) && !serverSide.test(variable))

  for (const { variable, value, path, place } of sources) {
    const address = readAddress(variable, value, declared.object)
    const reach = address && findReachBeyondBrowser(address, scope)
    if (!address || !reach) continue
    // An image that is pulled or has a built bundle may have a working address, whatever `env` says.
    const isRead = place !== undefined || (dockerfile !== undefined && !isBundled)
    // The servers of Next.js and Nuxt read these too, and may be the only ones to do so.
    const isShared = /^(NEXT|NUXT)_/.test(variable)
    const { host, port } = address
    yield {
      key: `${variable} ${address.host} ${isRead}`,
      address: address.host,
      declared,
      path,
      ...(place && { place }),
      message: `${variable} of ${declared.id} ${isShared ? 'may send' : 'sends'} the browser to ${host}${port ? `:${port}` : ''}, ${reach}`,
      next:
        adviseOnBrowser(address, scope) + (isRead ? '' : ' A built bundle ignores `env`: set it as a build argument.'),
    }
  }
}

/** Says why the browser cannot reach the address. Undefined if it may. */
function findReachBeyondBrowser(address: Address, scope: Scope): string | undefined {
  const { host, service } = address
  const ingressHosts = scope.catalog.ofKind('Ingress').flatMap(({ object }) => stringsAt(object, 'spec.rules.host'))
  if (ingressHosts.includes(host)) return undefined
  if (host === 'localhost') return findIntendedService(address, scope) && "which is the browser's own machine"
  return findForeignReach(host) ?? (service || isInServiceRange(host, scope) ? 'which only pods can reach' : undefined)
}

/** The Service of this name, or else another workload's Service with this port. */
function findIntendedService({ service, port }: Address, { catalog, declared }: Scope): Declared | undefined {
  const hasPort = ({ object }: Declared): boolean =>
    ['port', 'targetPort', 'nodePort'].some(field => valuesAt(object, `spec.ports.${field}`).includes(Number(port)))
  const others = catalog
    .ofKind('Service')
    .filter(other => other.bundle === declared.bundle && !selects(other.object, declared.object))
  return (service && catalog.find(service)) ?? others.find(hasPort)
}

function adviseOnBrowser(address: Address, scope: Scope): string {
  const service = findIntendedService(address, scope)
  const ports = valuesAt(service?.object, 'spec.ports.port').map(Number)
  const port = ports.find(each => each === Number(address.port)) ?? ports[0]
  if (!service || !port) return 'Write a path such as /api that an Ingress routes, or the address that `up` prints.'
  const isLocal = address.host === 'localhost'
  // Ports below 1024 need root.
  const local = isLocal ? address.port : port < 1024 ? 8000 + port : port
  const forward = `\`andamio forward ${local}:${service.ref.namespace}/${service.ref.name}:${port}\``
  return `${isLocal ? 'Run' : `Write localhost:${local} and run`} ${forward}, or write a path such as /api that an Ingress routes.`
}
