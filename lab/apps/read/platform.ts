/** Adapts objects that were written for minikube or a cloud to the lab's platform systems. */

import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { nodePortsOf } from '../../../kube/api/errors.ts'
import { gatewayKindOf, kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import {
  type ClaimSpec,
  claimsOf,
  hasForeignProvisioner,
  isAlias,
  isShared,
  labClasses,
  listDefaultClasses,
  usualClass,
} from '../../../kube/manifest/claim-classes.ts'
import { backendsOf, listAccessRules, listPlugins, withholdIngresses } from '../../../kube/manifest/ingress-access.ts'
import { withField, writtenClassAnnotation } from '../../../kube/manifest/normalize.ts'
import { fieldAt, isMapping } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { containersIn, keyFor } from '../../../kube/systems/images.ts'
import {
  impliedAnnotations,
  isNginxAnnotation,
  isSupportedAnnotation,
  listNginxClasses,
} from '../../../systems/ingress/nginx.ts'
import { bringsMetalLb } from '../../../systems/metallb/presence.ts'
import { hasSourceRanges, isLoadBalancer } from '../../../systems/service-lb/ports.ts'
import type { Findings } from './project.ts'
import { capacityOf, satisfies } from './storage-kinds.ts'

export interface PlatformContext {
  /** The objects of all apps: one may bring the class or the controller that another uses. */
  readonly objects: readonly AnyObject[]
  /** From `bindVolumes`. */
  readonly boundClaims: ReadonlySet<ClaimSpec>
  /** Whether the lab has a storage host, and so the class `nfs`. */
  readonly hasNfs: boolean
  /** Whether the lab's Traefik serves the apps' Gateways and routes. */
  readonly needsGatewayApi?: boolean
  readonly ingress: AppEntry['ingress']
  /** The keys of the app's builds. */
  readonly built?: readonly string[]
}

type Objects = Pick<PlatformContext, 'objects'>

/** Changes classes, ports and pull policies in place, and returns the systems that the objects need. */
export function adaptToPlatform(
  objects: readonly AnyObject[],
  lab: PlatformContext,
  findings: Findings,
): readonly string[] {
  const needs = new Map<string, AnyObject>()
  const hasMetrics = lab.objects.some(({ metadata }) => metadata.name === 'v1beta1.metrics.k8s.io')
  const ingresses = objects.filter(object => object.kind === 'Ingress' && !hasOwnController(object, lab))
  adaptIngresses(ingresses, lab, findings)
  for (const object of objects) {
    const need = (system: string) => needs.set(system, needs.get(system) ?? object)
    const { kind } = object
    for (const claim of claimsOf(object)) if (adaptClaim(claim, object, lab, findings)) need('volumes')
    if (ingresses.includes(object)) need('ingress')
    if (lab.needsGatewayApi && gatewayKindOf(object)) need('ingress')
    if (isLoadBalancer(object)) need('service-lb')
    if (object.apiVersion.startsWith('metallb.io/') && !bringsMetalLb(lab.objects)) need('load-balancers')
    if (kindOf(object) === 'Service') pinNodePorts(object, lab, findings)
    if (kind === 'HorizontalPodAutoscaler' && !hasMetrics) need('metrics')
    if (kindOf(object) === 'NetworkPolicy') {
      need('policies')
      admitTraefik(object, findings)
    }
    // The nodes have a copy of a built image, but must pull any other.
    for (const container of containersIn(object).filter(({ imagePullPolicy }) => imagePullPolicy === 'Never')) {
      if (keyFor(container.image, lab.built ?? []) !== undefined) continue
      container.imagePullPolicy = 'IfNotPresent'
      findings.notes.push('imagePullPolicy Never becomes IfNotPresent')
    }
  }
  for (const [system, object] of needs) findings.notes.push(`gets the system ${system}, for ${describe(object)}`)
  findings.warnings.push(...warnOfMissingService(objects, lab))
  return [...needs.keys()]
}

const readsNodeAddress = (object: AnyObject): boolean =>
  stringsAt(podSpecOf(object), 'containers.env.valueFrom.fieldRef.fieldPath').includes('status.hostIP')

/** A server that announces a port such as 32001 is looked for at that port of a node, and not at a random one. */
function pinNodePorts(service: AnyObject, lab: Objects, { notes }: Findings): void {
  if (!/^(NodePort|LoadBalancer)$/.test(stringsAt(service, 'spec.type').join())) return
  // Everybody gets in at a NodePort.
  if (hasSourceRanges(service)) return
  // Such a NodePort answers only on the nodes of its pods, and would keep service-lb from serving the port.
  const isLocal = isLoadBalancer(service) && fieldAt(service, ['spec', 'externalTrafficPolicy']) === 'Local'
  if (isLocal && !lab.objects.some(readsNodeAddress)) return
  const taken = lab.objects.flatMap(nodePortsOf)
  for (const entry of valuesAt(service, 'spec.ports').filter(isMapping)) {
    const { port, nodePort } = entry
    if (nodePort || typeof port !== 'number' || port < 30000 || port > 32767 || taken.includes(port)) continue
    Object.assign(entry, { nodePort: port })
    notes.push(`${describe(service)} gets the NodePort ${port}, the same as its port`)
  }
}

/** Some projects leave `kubectl expose` to their README. */
function warnOfMissingService(objects: readonly AnyObject[], lab: Objects): readonly string[] {
  const portsOf = (object: AnyObject, field: string) => valuesAt(podSpecOf(object), `containers.ports.${field}`)
  const server = objects.find(object => object.kind === 'Deployment' && portsOf(object, 'containerPort').length > 0)
  if (!server || lab.objects.some(object => object.kind === 'Service' || portsOf(object, 'hostPort').length > 0))
    return []
  return [
    `${describe(server)} has a port, but no Service exposes it, so the app gets no address. Add one of type NodePort`,
  ]
}

const describe = (object: AnyObject): string => showRef(refOf(object))
export const listAt = (value: unknown, ...path: string[]): readonly unknown[] => [fieldAt(value, path) ?? []].flat()

const findClass = ({ objects }: Objects, kind: string, name: string) =>
  objects.find(object => object.kind === kind && object.metadata.name === name)

/** The claims that get one of the apps' PersistentVolumes. Each volume serves one claim, if possible of its own app. */
export function bindVolumes(apps: readonly (readonly AnyObject[])[]): ReadonlySet<ClaimSpec> {
  const bound = new Set<ClaimSpec>()
  const taken = new Set<AnyObject>()
  for (const objects of [...apps, apps.flat()]) {
    // Kubernetes binds the smallest volume that fits.
    const volumes = objects
      .filter(({ kind }) => kind === 'PersistentVolume')
      .sort((one, other) => capacityOf(one) - capacityOf(other))
    for (const owner of volumes.length > 0 ? objects : [])
      for (const claim of claimsOf(owner)) {
        // The replicas of a StatefulSet without a class may need more volumes than there are.
        if (typeof claim.storageClassName !== 'string' && owner.kind !== 'PersistentVolumeClaim') continue
        const volume = volumes.find(each => !taken.has(each) && satisfies(each, claim))
        if (!volume || bound.has(claim)) continue
        taken.add(volume)
        bound.add(claim)
      }
  }
  return bound
}

/** Returns whether the system `volumes` serves the claim. */
function adaptClaim(claim: ClaimSpec, owner: AnyObject, lab: PlatformContext, { notes, warnings }: Findings): boolean {
  const name = claim.storageClassName ?? undefined
  if (lab.boundClaims.has(claim)) {
    // With a default class in the cluster, the claim would get a new, empty volume.
    claim.storageClassName ??= ''
    return false
  }
  if (name === '' || claim.volumeName) return false
  const declared =
    name === undefined ? listDefaultClasses(lab.objects, 'StorageClass') : [findClass(lab, 'StorageClass', name)]
  const own = declared.find(each => each && !hasForeignProvisioner(each))
  if (own) return String(own.provisioner).startsWith('andamio.dev/')
  const isForeign = declared.some(Boolean)
  if ((isShared(claim) || name === 'nfs') && !lab.hasNfs)
    warnings.push(`${describe(owner)} needs shared storage: put a host into the group storage`)
  if (name !== undefined && labClasses.includes(name)) return true
  if (name !== undefined && !isForeign && !usualClass.test(name)) return false
  const exists = name === undefined ? !isForeign : isAlias(name, lab.objects)
  if (exists && !(isShared(claim) && bypassesScheduler(lab))) return true
  claim.storageClassName = isShared(claim) ? 'nfs' : 'local'
  if (name !== undefined) notes.push(`the storage class ${name} becomes ${claim.storageClassName}`)
  return true
}

/** Only the class `nfs` provisions a volume without waiting for the scheduler. */
const bypassesScheduler = ({ objects }: Objects): boolean =>
  objects.some(object => fieldAt(podSpecOf(object), ['nodeName']))

const classAnnotation = 'kubernetes.io/ingress.class'

const classOf = (ingress: AnyObject): string =>
  String(fieldAt(ingress, ['spec', 'ingressClassName']) || ingress.metadata.annotations?.[classAnnotation] || '')

function hasOwnController(ingress: AnyObject, lab: Objects): boolean {
  const name = classOf(ingress)
  return name
    ? findClass(lab, 'IngressClass', name) !== undefined
    : listDefaultClasses(lab.objects, 'IngressClass').length > 0
}

/** Whether `ingress: nginx` applies to one of these objects. */
export const wantsNginx = (objects: readonly AnyObject[]): boolean =>
  objects.some(
    object => object.kind === 'Ingress' && isForNginx(object, 'nginx') && !hasOwnController(object, { objects }),
  )

function isForNginx(ingress: AnyObject, setting: AppEntry['ingress']): boolean {
  const name = classOf(ingress)
  const keys = Object.keys(ingress.metadata.annotations ?? {})
  if (name === 'traefik' || setting === 'traefik') return false
  if (name.includes('nginx') || keys.some(isNginxAnnotation)) return true
  return setting === 'nginx' && !keys.some(key => key.startsWith('traefik.'))
}

/** `ingresses` are those that no controller of an app serves. */
function adaptIngresses(ingresses: readonly AnyObject[], lab: PlatformContext, findings: Findings): void {
  const withheld = withholdIngresses(ingresses, ingress => {
    const ignored = listAccessRules(ingress).filter(
      key => !(isForNginx(ingress, lab.ingress) && isSupportedAnnotation(key)),
    )
    const ofServices = lab.objects
      .filter(({ kind, metadata }) => kind === 'Service' && metadata.namespace === ingress.metadata.namespace)
      .filter(({ metadata }) => backendsOf(ingress).includes(metadata.name))
      .flatMap(service => listPlugins(service).map(key => `${describe(service)}'s ${key}`))
    if (ignored.length + ofServices.length === 0) return undefined
    return `Traefik cannot enforce ${[...ignored.map(key => `its ${key}`), ...ofServices].join(', ')}. Add its ingress controller as an app, or remove that annotation to serve it without the rule`
  })
  for (const ingress of ingresses) {
    const closed = withheld.get(ingress)
    if (closed)
      Object.assign(ingress, withField(closed, ['metadata', 'annotations', writtenClassAnnotation], classOf(ingress)))
    else adaptIngress(ingress, lab, findings)
    const { annotations = {} } = ingress.metadata
    if (annotations[classAnnotation] !== classOf(ingress)) Reflect.deleteProperty(annotations, classAnnotation)
  }
}

function adaptIngress(ingress: AnyObject, lab: PlatformContext, { notes, warnings }: Findings): void {
  const name = classOf(ingress)
  const annotations = { ...ingress.metadata.annotations, [writtenClassAnnotation]: name }
  Object.assign(ingress.metadata, { annotations })
  const isNginx = isForNginx(ingress, lab.ingress)
  const nginxClasses = listNginxClasses(lab.objects)
  const ingressClassName = isNginx ? (nginxClasses.find(each => each === name) ?? nginxClasses[0]) : 'traefik'
  Object.assign(ingress.spec ?? {}, { ingressClassName })
  if (name && name !== ingressClassName) notes.push(`the ingress class ${name} becomes ${ingressClassName}`)

  const ignored = Object.keys(annotations).filter(
    key => isNginxAnnotation(key) && !(isNginx && isSupportedAnnotation(key)),
  )
  // With a snippet annotation, Traefik's nginx provider would reject the whole Ingress.
  if (isNginx) for (const key of ignored) Reflect.deleteProperty(annotations, key)
  if (isNginx) Object.assign(annotations, impliedAnnotations(annotations))
  if (ignored.length > 0)
    warnings.push(
      `Traefik ignores ${ignored.join(', ')} of ${describe(ingress)}. If the app depends on that, add its ingress controller as an app`,
    )
  else if (!isNginx && !lab.ingress && name !== 'traefik' && listAt(ingress.spec, 'tls').length === 0)
    warnings.push(
      `${describe(ingress)} has no \`tls\`, but HTTP is redirected to HTTPS. Add \`ingress: nginx\` to the app's entry for plain HTTP, or \`ingress: traefik\` to keep the redirect`,
    )
}

const traefikPods = {
  namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'ingress' } },
  podSelector: { matchLabels: { app: 'traefik' } },
}

/** A rule that admits the ingress controller of another cluster would lock out the lab's. */
function admitTraefik(policy: AnyObject, { notes }: Findings): void {
  for (const rule of valuesAt(policy, 'spec.ingress')) {
    const peers = fieldAt(rule, ['from'])
    const text = JSON.stringify(peers)
    if (!Array.isArray(peers) || !/ingress-nginx|nginx-ingress|traefik/.test(text) || text.includes('NotIn')) continue
    Object.assign(rule as object, { from: [...peers, traefikPods] })
    notes.push(`${describe(policy)} admits the lab's ingress controller too`)
  }
}
