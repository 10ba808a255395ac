/** Checks a request's path: from a host name or an Ingress to a Service, then to its pods and their ports. */

import { errorIf } from '../../../engine/errors.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, groupOf, keyOf, type ObjectRef } from '../../../kube/api/objects.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { ownerLabel } from '../../../kube/manifest/ownership.ts'
import { fieldAt, type Mapping } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  type Field,
  fieldsAt,
  listReferences,
  podSpecOf,
  podTemplatePath,
  type Reference,
  rootOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { mappingAt, matches, podLabelsOf, selects, showSelector } from '../../../kube/manifest/selectors.ts'
import { readContainerStart } from '../read/container-start.ts'
import { type Finding, plural } from './finding.ts'

const networkUrl =
  /^(?:jdbc:)?(?:https?|wss?|grpc|tcp|postgres(?:ql)?|mysql|mariadb|mongodb|rediss?|amqps?|nats|mqtt)(?:\+\w+)?:\/\/(?:.*@)?([^/?]+)/
const hostVariable = /_(HOST|HOSTNAME|ADDR|ADDRESS)$/i
/** Names that only a Service resolves: `db`, `db.shop.svc.cluster.local`. */
const serviceHost = /^(?!localhost\b)([a-z][a-z0-9-]*)(?:\.([a-z0-9-]+)\.svc(?:\.cluster\.local)?)?$/

/** Frameworks put variables with these prefixes into the code that runs in the browser. */
export const browserVariable = /^(VITE|REACT_APP|NEXT_PUBLIC|VUE_APP|NUXT_PUBLIC|GATSBY|EXPO_PUBLIC)_/
/** Matches a database in a variable's name, or as the scheme of its URL. */
const dataStore = /(^|[_:])(db|database|postgres(ql)?|mysql|mariadb|mongo(db)?|redis)($|[_:+])/i

export interface Address {
  readonly host: string
  readonly port: string | undefined
  /** The Service that a pod finds under this name. */
  readonly service: ObjectRef | undefined
  /** It is the address of a database, without which few programs run. */
  readonly isDataStore: boolean
}

/** The address in a URL, or in a variable such as `DB_HOST`. Credentials are omitted, so findings may quote it. */
export function readAddress(variable: string, value: unknown, workload: AnyObject): Address | undefined {
  const text = String(value)
  const authority = networkUrl.exec(text)?.[1] ?? (hostVariable.test(variable) ? text : '')
  const [, host, port] = /^([^:@/]+)(?::(\d+))?$/.exec(authority) ?? []
  if (!host || /^(true|false|yes|no|null|none)$/.test(host)) return undefined
  const [, name, namespace = workload.metadata.namespace ?? 'default'] = serviceHost.exec(host) ?? []
  const service = name ? { apiVersion: 'v1', kind: 'Service', namespace, name } : undefined
  return {
    host,
    port,
    service,
    isDataStore: [variable, /^([\w:+]+):\/\//.exec(text)?.[1] ?? ''].some(word => dataStore.test(word)),
  }
}

type HostReference = Reference & { readonly address: Address }

/** The Services referenced in a workload's environment. Secrets are not read, because findings quote the names. */
export function listHostReferences(workload: AnyObject, catalog: Catalog): readonly HostReference[] {
  const ownNames = stringsAt(podSpecOf(workload), 'hostname', 'hostAliases.hostnames')
  const variables = containerFields(workload).flatMap(container => [...listVariables(workload, container, catalog)])
  return variables.flatMap(([variable, { value, path }]) => {
    const address = browserVariable.test(variable) ? undefined : readAddress(variable, value, workload)
    if (!address?.service || ownNames.includes(address.service.name)) return []
    const { service: ref, port } = address
    // A headless Service exposes every port of its pods.
    const hasPort = port && fieldAt(catalog.find(ref)?.object, ['spec', 'clusterIP']) !== 'None'
    const holder = { value: hasPort ? { port } : {}, path }
    return { ref, dependence: 'names', path, holder, address } satisfies HostReference
  })
}

/** Pre-install hooks with the address of a Service that their chart creates only after they have completed. */
export const findEarlyHooks = (catalog: Catalog, objects: readonly Declared[]): readonly Finding[] =>
  objects
    .filter(({ hook }) => hook?.phase === 'pre')
    .flatMap(declared =>
      listHostReferences(declared.object, catalog).flatMap(({ ref, path }) => {
        const service = catalog.find(ref)
        if (service?.bundle !== declared.bundle || service.hook?.phase === 'pre') return []
        return {
          declared,
          path,
          message: `${declared.id} is a pre-install hook, so it runs before ${service.id} exists`,
          next: 'If the hook connects to that Service, it never completes: write `helm.sh/hook: post-install`.',
          severity: 'warning',
          isResolved: async reader => (await reader.find(ref)) !== undefined,
        } satisfies Finding
      }),
    )

/** The variables of a container, with the values that they have in the manifest or in a ConfigMap. */
export function listVariables(workload: AnyObject, container: Field, catalog: Catalog): ReadonlyMap<string, Field> {
  const { namespace = 'default' } = workload.metadata
  const findData = (kind: string, name: string) => catalog.find({ apiVersion: 'v1', kind, namespace, name })?.object
  return readContainerStart(container, undefined, findData).variables
}

const selectorFields: Readonly<Record<string, string>> = {
  Service: 'selector',
  PodDisruptionBudget: 'selector',
  NetworkPolicy: 'podSelector',
}

/** Groups whose objects only configure their controller. */
const configOnlyGroup = /^((\w+\.)?(istio|traefik)\.io|gateway\.networking\.k8s\.io)$/

/** Whether an operator may create Secrets, Services or pods for this custom resource. */
export const mayCreateObjects = ({ ref }: Declared): boolean =>
  !configOnlyGroup.test(groupOf(ref)) && !/(Monitor|PrometheusRule)$/.test(ref.kind)

/** Labels that controllers add to pods. */
const controllerLabel = /(statefulset|apps|batch)\.kubernetes\.io\/|job-name/

/** Selectors that match no pod, and Services whose target ports their pods do not declare. */
export function findUnmatchedSelectors(catalog: Catalog, objects: readonly Declared[]): readonly Finding[] {
  const workloads = catalog.objects.filter(({ ref }) => podTemplatePath(ref))
  const indexKeys = ({ ref }: Declared, labels: Mapping) => [
    `${ref.namespace}`,
    ...Object.entries(labels).map(pair => `${ref.namespace} ${pair}`),
  ]
  const index = indexBy(workloads, workload => indexKeys(workload, podLabelsOf(workload.object)))
  // Operators and kubeadm create pods that no manifest declares.
  const customResources = catalog.ofKind('custom').filter(each => catalog.crdOf(each.ref) && mayCreateObjects(each))
  const unmanagedPodNamespaces = new Set(['kube-system', ...customResources.map(({ ref }) => ref.namespace)])

  return objects.flatMap(declared => {
    const { object, ref } = declared
    const field = selectorFields[kindOf(ref)]
    if (!field) return []
    const written = mappingAt(object.spec, field)
    const selector = ref.kind === 'Service' ? { matchLabels: written } : written
    const shown = showSelector(selector)
    if (shown === '') return []
    const lists = indexKeys(declared, mappingAt(selector, 'matchLabels')).map(key => index.get(key) ?? [])
    const [candidates = []] = lists.sort((one, other) => one.length - other.length)
    const selected = candidates.filter(workload => matches(selector, podLabelsOf(workload.object)))
    if (selected.length > 0) return findUndeclaredPorts(declared, selected, workloads)
    if (unmanagedPodNamespaces.has(ref.namespace) || controllerLabel.test(shown)) return []
    return {
      declared,
      path: ['spec', field],
      message: `${declared.id} selects ${shown}, which matches no pod in its namespace`,
      next: adviseOnSelector(declared, selector, workloads),
      severity: errorIf(ref.kind === 'Service' && isNeeded(declared, catalog, workloads)),
      missing: ['containers', ...(shown.match(/[\w./-]+/g) ?? [])],
      async isResolved(reader) {
        const pods = await reader.list({ apiVersion: 'v1', kind: 'Pod' }, { namespace: ref.namespace })
        // The pods of a declared workload are about to get its new labels.
        const isDeclared = (name: string) => workloads.some(workload => `${name}-`.startsWith(`${workload.ref.name}-`))
        return pods.some(pod => matches(selector, podLabelsOf(pod)) && !isDeclared(pod.metadata.name))
      },
    } satisfies Finding
  })
}

const stem = (name: string): string => name.replace(/-(service|svc|deployment|deploy)$/, '')

/** A Service is needed if an Ingress or a database address refers to it, or no Service selects its workload. */
function isNeeded({ ref }: Declared, catalog: Catalog, workloads: readonly Declared[]): boolean {
  const references = [
    ...catalog.ofKind('Ingress').flatMap(({ object }) => listReferences(object)),
    ...workloads
      .flatMap(({ object }) => listHostReferences(object, catalog))
      .filter(({ address }) => address.isDataStore),
  ]
  const isUnserved = ({ object }: Declared) =>
    !catalog.ofKind('Service').some(service => selects(service.object, object))
  return (
    references.some(reference => keyOf(reference.ref) === keyOf(ref)) ||
    workloads.some(workload => stem(workload.ref.name) === stem(ref.name) && isUnserved(workload))
  )
}

/** Names the workload that a selector without pods seems to mean. */
function adviseOnSelector({ ref, file, bundle }: Declared, selector: Mapping, workloads: readonly Declared[]): string {
  const own = workloads.filter(workload => workload.bundle === bundle)
  const meant =
    own.find(workload => ref.name.startsWith(workload.ref.name)) ?? own.find(workload => workload.file === file)
  const elsewhere = own.find(({ object }) => matches(selector, podLabelsOf(object)))
  if (elsewhere) return `For the pods of ${elsewhere.id}, write \`namespace: ${elsewhere.ref.namespace}\`.`
  return meant
    ? adviseToSelect(meant, mappingAt(selector, 'matchLabels'))
    : 'Select the labels of a pod template, or add the workload.'
}

const showLabels = (labels: Mapping): string =>
  `{ ${Object.entries(labels)
    .map(pair => pair.join(': '))
    .join(', ')} }`

function adviseToSelect({ id, ref, object }: Declared, selected: Mapping): string {
  const { [ownerLabel]: _, ...labels } = podLabelsOf(object)
  if (Object.keys(labels).length > 0) return `For the pods of ${id}, select \`${showLabels(labels)}\`.`
  const metadata = ref.kind === 'Pod' ? 'its `metadata`' : 'the `metadata` of its pod template'
  const added = Object.keys(selected).length > 0 ? `\`labels: ${showLabels(selected)}\`` : 'the selected ones'
  return `${id} has no labels: add ${added} to ${metadata}.`
}

const portFields = [
  'ports.containerPort',
  ...['readiness', 'liveness'].flatMap(probe => [`${probe}Probe.httpGet.port`, `${probe}Probe.tcpSocket.port`]),
]

const listDeclaredPorts = (workloads: readonly Declared[]): readonly unknown[] =>
  [...portFields, 'ports.name']
    .flatMap(at => workloads.flatMap(({ object }) => fieldsAt(containerFields(object), at)))
    .map(({ value }) => value)

/** A container may listen on undeclared ports, so numeric ports are reported only if no Service port matches. */
function findUndeclaredPorts(
  declared: Declared,
  selected: readonly Declared[],
  all: readonly Declared[],
): readonly Finding[] {
  const { object, ref } = declared
  const open = listDeclaredPorts(selected)
  const targets = fieldsAt([rootOf(object)], 'spec.ports').map(({ value, path }) => ({
    port: fieldAt(value, ['targetPort']) || fieldAt(value, ['port']) || 0,
    path: [...path, 'targetPort'],
  }))
  const closed = targets.filter(({ port }) => !open.includes(port))
  const declaresPorts = selected
    .flatMap(workload => containerFields(workload.object))
    .every(({ value, path }) => path.includes('initContainers') || valuesAt(value, 'ports').length > 0)
  const areAllClosed = closed.length === targets.length
  const checksNumericPorts = declaresPorts && areAllClosed && fieldAt(object, ['spec', 'clusterIP']) !== 'None'
  const wrong = closed.filter(({ port }) => typeof port === 'string' || checksNumericPorts)
  if (!wrong[0]) return []
  const sameNamed = all.find(other => other.ref.namespace === ref.namespace && stem(other.ref.name) === stem(ref.name))
  const workload = selected.find(other => other === sameNamed) ?? (selected[0] as Declared)
  const selectsWrongWorkload =
    sameNamed && sameNamed !== workload && listDeclaredPorts([sameNamed]).includes(wrong[0].port)
  return [
    {
      declared,
      path: wrong[0].path,
      message: `${declared.id} targets the port${plural(wrong)} ${wrong.map(({ port }) => port).join(', ')}, which ${workload.id} does not declare`,
      next: selectsWrongWorkload
        ? adviseToSelect(sameNamed, mappingAt(object, 'spec.selector'))
        : `Write \`targetPort: ${listDeclaredPorts([workload])[0] ?? 'NUMBER'}\`, or add the port to the container's \`ports\` if it listens there.`,
      severity: errorIf(areAllClosed && wrong.some(({ port }) => typeof port === 'string')),
    },
  ]
}

const rewriteTarget = 'nginx.ingress.kubernetes.io/rewrite-target'

/** `rewrite-target: /` is often copied from examples. It neither keeps a prefix nor cuts it off. */
export const findBrokenRewrites = (objects: readonly Declared[]): readonly Finding[] =>
  objects.flatMap(declared => {
    const { object } = declared
    // Traefik's own class ignores the annotation.
    const isRead = fieldAt(object, ['spec', 'ingressClassName']) !== 'traefik'
    if (!isRead || object.metadata.annotations?.[rewriteTarget] !== '/') return []
    const prefix = valuesAt(object, 'spec.rules.http.paths')
      .filter(rule => fieldAt(rule, ['pathType']) !== 'Exact')
      .flatMap(rule => stringsAt(rule, 'path'))
      .find(path => /^(\/[\w-]+)+$/.test(path))
    if (!prefix) return []
    return {
      declared,
      path: ['metadata', 'annotations', rewriteTarget],
      message: `${declared.id} has \`rewrite-target: /\`, so a request for ${prefix}/a arrives as //a, or with nginx as /`,
      next: `Remove the annotation. To cut off the prefix, write \`path: ${prefix}(/|$)(.*)\` and \`rewrite-target: /$2\`.`,
      severity: 'warning',
    }
  })

export const findWithheldIngresses = (objects: readonly Declared[]): readonly Finding[] =>
  objects.flatMap(declared => {
    const reason = findWithheldReason(declared.object)
    if (!reason) return []
    const [cause, fix = 'Correct that one first'] = reason.split(/\. (.*)/s)
    return {
      declared,
      path: ['metadata', 'annotations'],
      message: `${declared.id} is not served: ${cause}`,
      next: `${fix}.`,
      severity: 'error',
    }
  })
