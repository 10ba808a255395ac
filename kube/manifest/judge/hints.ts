/**
 * Settings that Kubernetes accepts, and that are seldom meant. A program may not depend on them, so they are advice. If
 * the app fails, they are named as its likely cause.
 */
import type { Problem } from '../../../engine/errors.ts'
import type { AnyObject } from '../../api/objects.ts'
import type { Declared } from '../catalog.ts'
import { fieldAt } from '../read/parsed.ts'
import { containerFields, fieldsAt, podSpecOf, podTemplatePath, stringsAt, valuesAt } from '../references.ts'
import { mappingAt, selects } from '../selectors.ts'
import { findAddress, listSettings } from './clients.ts'
import { type AppProblem, locate, showProblem, type UnlocatedProblem } from './problem.ts'
import { declaredBy, type Snapshot, servicesOf } from './snapshot.ts'

type Rule = (workload: Declared, snapshot: Snapshot) => UnlocatedProblem | undefined

const lacksClusterDns: Rule = (workload, snapshot) => {
  const spec = podSpecOf(workload.object)
  const hasHostNetwork = fieldAt(spec, ['hostNetwork']) === true
  const [policy = 'ClusterFirst'] = stringsAt(spec, 'dnsPolicy')
  if (policy !== 'Default' && !(hasHostNetwork && policy === 'ClusterFirst')) return undefined
  const named = servicesOf(snapshot).find(({ service }) => findAddress(service, workload, snapshot) === 'name')
  const field = policy === 'Default' ? 'dnsPolicy' : 'hostNetwork'
  return (
    named && {
      message: `has the name of ${named.declared.id}, but its \`${field}\` gives it the DNS of its node`,
      path: [...(podTemplatePath(workload.ref) ?? []), 'spec', field],
      next: `Write \`dnsPolicy: ClusterFirst${hasHostNetwork ? 'WithHostNet' : ''}\`.`,
    }
  )
}

/** The pods of a StatefulSet have names only below its `serviceName`. */
const hasOtherServiceName: Rule = ({ object, ref }, snapshot) => {
  if (ref.kind !== 'StatefulSet') return undefined
  const [serviceName] = stringsAt(object, 'spec.serviceName')
  const texts = declaredBy(snapshot).flatMap(client => listSettings(client, snapshot.catalog).map(([, text]) => text))
  const pattern = new RegExp(String.raw`(?<![\w-])${RegExp.escape(ref.name)}-\d+\.([\w-]+)`, 'g')
  const domains = [...texts.join(' ').matchAll(pattern)].map(([, domain]) => domain)
  const used = servicesOf(snapshot)
    .map(({ declared }) => declared)
    .find(
      service =>
        service.ref.name !== serviceName && domains.includes(service.ref.name) && selects(service.object, object),
    )
  return (
    used && {
      message: `is called as ${ref.name}-N.${used.ref.name}, but that Service is not its \`serviceName\``,
      path: ['spec', 'serviceName'],
      next: `Write \`serviceName: ${used.ref.name}\`, and give that Service \`clusterIP: None\`.`,
    }
  )
}

/** The kubelet creates a `subPath` that its volume lacks as an empty folder. */
const mountsMissingKey: Rule = ({ object, ref: { namespace = '' } }, { catalog }) => {
  for (const { value: mount, path } of fieldsAt(containerFields(object), 'volumeMounts')) {
    const [subPath] = stringsAt(mount, 'subPath')
    const volume = valuesAt(podSpecOf(object), 'volumes').find(
      one => fieldAt(one, ['name']) === fieldAt(mount, ['name']),
    )
    const [name] = stringsAt(volume, 'configMap.name', 'secret.secretName')
    const kind = fieldAt(volume, ['secret']) ? 'Secret' : 'ConfigMap'
    const source = name === undefined ? undefined : catalog.find({ apiVersion: 'v1', kind, namespace, name })
    if (!subPath || !source) continue
    const items = stringsAt(volume, 'configMap.items.path', 'secret.items.path')
    const files = items.length > 0 ? items : listKeys(source.object)
    if (files.length === 0 || files.some(file => `${file}/`.startsWith(`${subPath.replace(/^\.\/|\/$/g, '')}/`)))
      continue
    return {
      message: `mounts the subPath ${subPath}, which ${source.id} lacks, and so gets an empty folder`,
      path: [...path, 'subPath'],
      next: `Write one of: ${files.join(', ')}.`,
    }
  }
  return undefined
}

const listKeys = (object: AnyObject): readonly string[] =>
  ['data', 'binaryData'].flatMap(field => Object.keys(mappingAt(object, field)))

export const findHints = (snapshot: Snapshot): readonly AppProblem[] =>
  declaredBy(snapshot)
    .filter(({ ref }) => podTemplatePath(ref))
    .flatMap(workload =>
      [lacksClusterDns, hasOtherServiceName, mountsMissingKey]
        .flatMap(rule => rule(workload, snapshot) ?? [])
        .map(finding => locate({ ...finding, severity: 'warning', isHint: true }, workload)),
    )

/** Replaces the advice of a failure that shows only a symptom. */
export const addHint = (failure: AppProblem, hint: Problem | undefined): AppProblem =>
  hint ? { ...failure, next: `This may be the cause: ${showProblem(hint)}. ${hint.next}` } : failure
