import { absent, present, type Ref, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import type { Node, ObjectRef, Taint } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'

/** Values by `label KEY` or `taint KEY:EFFECT`. Null means that the label or taint must not exist. */
export type LabelsAndTaints = { readonly [name: string]: string | null }

/** Names the labels and taints that the inventory has set, so that only those are removed when it drops them. */
const ownedAnnotation = 'andamio.dev/node-marks'

export const controlPlaneTaint = 'taint node-role.kubernetes.io/control-plane:NoSchedule'

const keyPattern = /^([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?\/)?[a-zA-Z0-9]([-\w.]{0,61}[a-zA-Z0-9])?$/
const valuePattern = /^([a-zA-Z0-9]([-\w.]{0,61}[a-zA-Z0-9])?)?$/

/** Taints are written as for `kubectl taint`: `gpu=yes:NoSchedule`. Throws `TypeError` for what the API would reject. */
export function parseLabelsAndTaints(
  labels: { readonly [key: string]: unknown },
  taints: readonly string[],
): LabelsAndTaints {
  const labelEntries = Object.entries(labels).map(([key, value]) => {
    if (keyPattern.test(key) && valuePattern.test(String(value))) return [`label ${key}`, String(value)]
    throw new TypeError(`not a valid label: ${key}=${value}`)
  })
  const taintEntries = taints.map(taint => {
    const [, key = '', value = '', effect] =
      /^([^=:]+)(?:=([^:]*))?:(NoSchedule|PreferNoSchedule|NoExecute)$/.exec(taint) ?? []
    if (keyPattern.test(key) && valuePattern.test(value)) return [`taint ${key}:${effect}`, value]
    throw new TypeError(`not a valid taint: ${taint}; write it as KEY=VALUE:NoSchedule`)
  })
  return Object.fromEntries([...labelEntries, ...taintEntries])
}

const nameOf = ({ key, effect }: Taint): string => `taint ${key}:${effect}`

/** Kubernetes sets these taints itself while a node is not ready, or short of memory or disk. */
export const isConditionTaint = ({ key }: Taint): boolean =>
  key.startsWith('node.kubernetes.io/') && key !== 'node.kubernetes.io/unschedulable'

/** False if a cordon, or a taint that will not clear by itself, keeps ordinary pods off the node. */
export const isSchedulable = ({ spec }: Node): boolean =>
  !spec.unschedulable &&
  (spec.taints ?? []).every(taint => taint.effect === 'PreferNoSchedule' || isConditionTaint(taint))

type State = { readonly marks: LabelsAndTaints; readonly owned: readonly string[] }

export const stateOf = ({ metadata, spec }: Node): State => ({
  marks: Object.fromEntries([
    ...Object.entries(metadata.labels ?? {}).map(([key, value]) => [`label ${key}`, value]),
    ...(spec.taints ?? []).map(taint => [nameOf(taint), taint.value ?? '']),
  ]),
  owned: metadata.annotations?.[ownedAnnotation]?.split(',').filter(Boolean) ?? [],
})

const withRemovals = (desired: LabelsAndTaints, { owned }: State): LabelsAndTaints => ({
  ...Object.fromEntries(owned.map(name => [name, null])),
  ...desired,
})

/** The labels and taints of a node. Those that others have set stay. `join` may replace the node with a new one. */
export function nodeLabelsAndTaints(host: string, desired: LabelsAndTaints, join: Ref): Resource<State, ClusterWriter> {
  const ref: ObjectRef = { apiVersion: 'v1', kind: 'Node', name: host }
  const fresh: State = { marks: controlPlaneTaint in desired ? { [controlPlaneTaint]: '' } : {}, owned: [] }
  return {
    kind: 'node-labels',
    id: host,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        const node = (await reader.find(ref)) as Node | undefined
        return node ? present(stateOf(node)) : absent
      },
    },
    diff(current, will) {
      const state =
        current.is === 'absent' || (join.kind === 'kubeadm-join' && will.change(join)) ? fresh : current.state
      return Object.entries(withRemovals(desired, state))
        .map(([attribute, after]) => ({ attribute, before: state.marks[attribute] ?? null, after }))
        .filter(({ before, after }) => before !== after)
    },
    async apply(api) {
      await api.until(`the labels of ${host}`, 60, async () => {
        const node = await api.get<Node>(ref)
        if (!node) return 'the cluster has no node of this name yet'
        // Taints are replaced as a list, so the patch holds only for the version that was read.
        return api.patch(ref, patchOf(node, desired)).then(
          () => true,
          error => (error?.status === 409 ? 'the node has changed meanwhile' : Promise.reject(error)),
        )
      })
    },
  }
}

export function patchOf(node: Node, desired: LabelsAndTaints): object {
  const marks = Object.entries(withRemovals(desired, stateOf(node)))
  const labels = marks.flatMap(([name, value]) => (name.startsWith('label ') ? [[name.slice(6), value]] : []))
  const taints = marks.flatMap(([name, value]) => {
    const [, key, effect] = /^taint (.+):(\w+)$/.exec(name) ?? []
    return key && value !== null ? [{ key, value, effect }] : []
  })
  const others = (node.spec.taints ?? []).filter(taint => !marks.some(([name]) => name === nameOf(taint)))
  const owned = Object.keys(desired).filter(name => desired[name] !== null)
  return {
    metadata: {
      resourceVersion: node.metadata.resourceVersion,
      labels: Object.fromEntries(labels),
      annotations: { [ownedAnnotation]: owned.join(',') || null },
    },
    spec: { taints: [...others, ...taints] },
  }
}
