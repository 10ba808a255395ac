/** The snapshot of a lab's files, at its best: each workload has a ready pod. Its ports and responses are unknown. */
import { kindOf } from '../../api/kinds.ts'
import type { AnyObject, Pod, Service } from '../../api/objects.ts'
import type { Catalog } from '../catalog.ts'
import { fieldAt, isMapping } from '../read/parsed.ts'
import { podSpecOf, stringsAt, valuesAt } from '../references.ts'
import { mappingAt, podLabelsOf } from '../selectors.ts'
import type { LabSnapshot } from './snapshot.ts'

/** `others` are objects of a cluster that the files leave as they are. Any field of a declared object may be malformed. */
export function snapshotFiles(catalog: Catalog, others: readonly AnyObject[] = []): LabSnapshot {
  const objects = [...catalog.objects.map(({ object }) => object), ...others]
  const ofKind = (kind: string) => objects.filter(object => kindOf(object) === kind)
  const names = new Set(['kube-system', ...objects.flatMap(({ metadata }) => metadata.namespace ?? [])])
  return {
    ...{ lab: {}, catalog, now: 0, workloads: [], jobs: [], nodes: [], warnings: [], listeners: new Map() },
    pods: objects.filter(object => podSpecOf(object) && fieldAt(object, ['spec', 'replicas']) !== 0).map(toPod),
    services: ofKind('Service').map(toService),
    policies: ofKind('NetworkPolicy').map(toPolicy),
    namespaces: [...names].map(name => toNamespace(name, ofKind('Namespace'))),
  }
}

function toPod(workload: AnyObject): Pod {
  const metadata = { ...workload.metadata, labels: podLabelsOf(workload) }
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: podSpecOf(workload), status } as unknown as Pod
}

// The rest gives objects the defaults that the API server would.

function toService(service: AnyObject): Service {
  const ports = valuesAt(service, 'spec.ports')
    .filter(isMapping)
    .map(port => ({ ...port, targetPort: port.targetPort || port.port, protocol: port.protocol || 'TCP' }))
  const spec = { ...mappingAt(service, 'spec'), selector: mappingAt(service, 'spec.selector'), ports }
  return { ...service, spec } as unknown as Service
}

function toPolicy(policy: AnyObject): AnyObject {
  if (stringsAt(policy, 'spec.policyTypes').length > 0) return policy
  const policyTypes = valuesAt(policy, 'spec.egress').length > 0 ? ['Ingress', 'Egress'] : ['Ingress']
  return { ...policy, spec: { ...mappingAt(policy, 'spec'), policyTypes } }
}

function toNamespace(name: string, known: readonly AnyObject[]): AnyObject {
  const written = known.flatMap(({ metadata }) => (metadata.name === name ? Object.entries(metadata.labels ?? {}) : []))
  const labels = { ...Object.fromEntries(written), 'kubernetes.io/metadata.name': name }
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } }
}
