import { keyOf, type ObjectRef } from '../../../kube/api/objects.ts'
import { addons } from '../../../kube/kubeadm/addons.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { belongsTo } from '../../../kube/manifest/ownership.ts'
import type { Finding } from './finding.ts'

const settings = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'ConfigMap', namespace: 'kube-system', name })

/** What every cluster has before an app is applied, with the variable that changes it. */
const parts: readonly { readonly objects: readonly ObjectRef[]; readonly of: string; readonly setting?: string }[] = [
  { objects: addons.CoreDNS.objects, of: 'CoreDNS', setting: 'corefile: TEXT' },
  { objects: addons['kube-proxy'].objects, of: 'kube-proxy', setting: 'proxyMode: MODE' },
  { objects: [settings('kubeadm-config'), settings('kubelet-config')], of: 'kubeadm' },
  { objects: [{ apiVersion: 'v1', kind: 'Service', namespace: 'default', name: 'kubernetes' }], of: 'the API server' },
]

/** Objects that the cluster creates itself. `up` would refuse them only after it has built the lab. */
export const findClusterObjects = (
  { lab }: Catalog,
  objects: readonly Declared[],
  apps: readonly string[],
): readonly Finding[] =>
  objects.flatMap((declared): Finding | [] => {
    const { ref, bundle } = declared
    const part = parts.find(({ objects }) => objects.some(other => keyOf(other) === keyOf(ref)))
    if (!part) return []
    const omit = apps.includes(bundle.name)
      ? `, or write under apps.${bundle.name}: \`omit: [${ref.kind}/${ref.name}]\``
      : ''
    const configure = part.setting ? ` To configure ${part.of}: \`vars: { addons: { ${part.setting} } }\`` : ''
    return {
      declared,
      path: ['metadata', 'name'],
      message: `${declared.id} cannot be applied: it belongs to ${part.of}, which is part of the cluster itself`,
      next: `Leave its file out${omit}.${configure}`,
      severity: 'error',
      // The user may have transferred it to the lab.
      async isResolved(reader) {
        const live = await reader.find(ref)
        return live !== undefined && belongsTo(lab, live)
      },
    }
  })
