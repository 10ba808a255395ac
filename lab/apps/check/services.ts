/** The addresses of Services in variables, and advice on selectors and rewrites. The judge decides about Services. */

import { errorIf } from '../../../engine/errors.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, groupOf, type ObjectRef } from '../../../kube/api/objects.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { adviseOnSelector } from '../../../kube/manifest/judge/service-rules.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  type Field,
  podSpecOf,
  podTemplatePath,
  type Reference,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { mappingAt, matches, podLabelsOf, showSelector } from '../../../kube/manifest/selectors.ts'
import { isOptedOut } from '../../../kube/manifest/status.ts'
import { readContainerStart } from '../read/container-start.ts'
import type { Finding } from './finding.ts'

const networkUrl =
  /^(?:jdbc:)?(?:https?|wss?|grpc|tcp|postgres(?:ql)?|mysql|mariadb|mongodb|rediss?|amqps?|nats|mqtt)(?:\+\w+)?:\/\/(?:.*@)?([^/?]+)/
const hostVariable = /_(HOST|HOSTNAME|ADDR|ADDRESS)$/i
/** Names that only a Service resolves: `db`, `db.shop.svc.cluster.local`. */
const serviceHost = /^(?!localhost\b)([a-z][a-z0-9-]*)(?:\.([a-z0-9-]+)\.svc(?:\.cluster\.local)?)?$/

/** Frameworks put variables with these prefixes into the code that runs in the browser. */
export const browserVariable = /^(VITE|REACT_APP|NEXT_PUBLIC|VUE_APP|NUXT_PUBLIC|GATSBY|EXPO_PUBLIC)_/

export interface Address {
  readonly host: string
  readonly port: string | undefined
  /** The Service that a pod finds under this name. */
  readonly service: ObjectRef | undefined
}

/** The address in a URL, or in a variable such as `DB_HOST`. Credentials are omitted, so findings may quote it. */
export function readAddress(variable: string, value: unknown, workload: AnyObject): Address | undefined {
  const text = String(value)
  const authority = networkUrl.exec(text)?.[1] ?? (hostVariable.test(variable) ? text : '')
  const [, host, port] = /^([^:@/]+)(?::(\d+))?$/.exec(authority) ?? []
  if (!host || /^(true|false|yes|no|null|none)$/.test(host)) return undefined
  const [, name, namespace = workload.metadata.namespace ?? 'default'] = serviceHost.exec(host) ?? []
  const service = name ? { apiVersion: 'v1', kind: 'Service', namespace, name } : undefined
  return { host, port, service }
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

/** Groups whose objects only configure their controller. */
const configOnlyGroup = /^((\w+\.)?(istio|traefik)\.io|gateway\.networking\.k8s\.io)$/

/** Whether an operator may create Secrets, Services or pods for this custom resource. */
export const mayCreateObjects = ({ ref }: Declared): boolean =>
  !configOnlyGroup.test(groupOf(ref)) && !/(Monitor|PrometheusRule)$/.test(ref.kind)

/** Labels that controllers add to pods. */
const controllerLabel = /(statefulset|apps|batch)\.kubernetes\.io\/|job-name/

/** Whether a selector may mean pods or labels that no manifest declares: those of operators, kubeadm and controllers. */
export const maySelectOthers = ({ ref, object }: Declared, catalog: Catalog): boolean =>
  ref.namespace === 'kube-system' ||
  controllerLabel.test(JSON.stringify(object.spec)) ||
  catalog
    .ofKind('custom')
    .some(each => each.ref.namespace === ref.namespace && catalog.crdOf(each.ref) && mayCreateObjects(each))

/** Budgets and policies that apply to no pod. */
export const findIdleSelectors = (catalog: Catalog, objects: readonly Declared[]): readonly Finding[] =>
  objects.flatMap(declared => {
    const { object, ref } = declared
    const field = { PodDisruptionBudget: 'selector', NetworkPolicy: 'podSelector' }[kindOf(ref)]
    const selector = field ? mappingAt(object.spec, field) : {}
    const shown = showSelector(selector)
    if (!field || shown === '' || maySelectOthers(declared, catalog)) return []
    const workloads = catalog.objects.filter(
      other => podTemplatePath(other.ref) && other.ref.namespace === ref.namespace,
    )
    if (workloads.some(workload => matches(selector, podLabelsOf(workload.object)))) return []
    const meant = workloads.find(workload => ref.name.startsWith(workload.ref.name))
    return {
      declared,
      path: ['spec', field],
      message: `${declared.id} selects ${shown}, which matches no pod in its namespace`,
      next: adviseOnSelector(declared, selector, catalog, meant),
      severity: 'warning',
      missing: ['containers', ...(shown.match(/[\w./-]+/g) ?? [])],
      async isResolved(reader) {
        const pods = await reader.list({ apiVersion: 'v1', kind: 'Pod' }, { namespace: ref.namespace })
        return pods.some(pod => matches(selector, podLabelsOf(pod)))
      },
    } satisfies Finding
  })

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
      severity: errorIf(!isOptedOut(declared.object)),
    }
  })
