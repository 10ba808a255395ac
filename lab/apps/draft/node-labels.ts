/** The node labels of the inventory that `init` writes. */
import { type Document, isMap, isScalar } from 'yaml'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { mappingAt } from '../../../kube/manifest/selectors.ts'
import { parseLabelsAndTaints } from '../../../kube/nodes/labels.ts'
import { planNodes } from '../check/resource-requests.ts'
import { replicasOf, selectNodes, startsPods } from '../check/scheduling.ts'
import { parseDraft } from './drafted-inventory.ts'

type Labels = Readonly<Record<string, string>>

interface Labelling {
  /** The new labels of each worker that has any. */
  readonly labels: ReadonlyMap<string, Labels>
  readonly warnings: readonly string[]
}

/** Labels that describe a node. A selector that they do not satisfy is for the plan to report. */
const builtInLabel = /^((beta\.)?kubernetes\.io\/|node-role\.kubernetes\.io\/(control-plane|master)$|andamio\.dev\/)/

/**
 * Gives the workers the labels that the pods' `nodeSelector` or node affinity needs. Each selector gets one worker, and then others up to
 * its number of replicas. Pods with a `hostPath` stay on one, where they share their files.
 */
export function labelWorkers(inventory: Document, objects: readonly AnyObject[]): Labelling {
  const { hosts, provider } = parseDraft(inventory)
  if (provider === 'static') return { labels: new Map(), warnings: [] }
  const nodes = planNodes(hosts)
  const workers = nodes.filter(({ taints }) => taints.length === 0).map(({ name }) => ({ name, labels: {} as Labels }))
  const demands = objects
    .filter(object => startsPods(object) && object.kind !== 'DaemonSet' && selectNodes(object, nodes).length === 0)
    .map(workload => ({ workload, wanted: findMissingLabels(workload) }))
    .filter(({ wanted }) => Object.keys(wanted).length > 0)
  function place(wanted: Labels, count: number): boolean {
    const entries = Object.entries(wanted)
    const countMissing = ({ labels }: { labels: Labels }) => entries.filter(([key]) => !(key in labels)).length
    const fitting = workers
      .filter(({ labels }) => entries.every(([key, value]) => (labels[key] ?? value) === value))
      .sort(
        (one, other) =>
          countMissing(one) - countMissing(other) || Object.keys(one.labels).length - Object.keys(other.labels).length,
      )
    for (const worker of fitting.slice(0, count)) worker.labels = { ...worker.labels, ...wanted }
    return fitting.length > 0
  }
  const unplaced = demands.filter(({ wanted }) => !place(wanted, 1))
  for (const { workload, wanted } of demands)
    if (valuesAt(podSpecOf(workload), 'volumes.hostPath').length === 0) place(wanted, replicasOf(workload))

  const labelled = workers.filter(({ labels }) => Object.keys(labels).length > 0)
  if (labelled.length > 0) expandRange(inventory, workers)
  for (const { name, labels } of labelled) inventory.setIn(['hosts', name, 'vars'], { kubelet: { labels } })
  return {
    labels: new Map(labelled.map(({ name, labels }) => [name, labels])),
    warnings: unplaced.map(
      ({ workload, wanted }) =>
        `no worker is left for ${showRef(refOf(workload))}, which needs a node with ${showLabels(wanted)}. Add a worker with \`vars: { kubelet: { labels: ${JSON.stringify(wanted)} } }\``,
    ),
  }
}

/** `disk=ssd, role=server`. */
export const showLabels = (labels: Labels): string =>
  Object.entries(labels)
    .map(pair => pair.join('='))
    .join(', ')

const requiredTerms = 'affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms'

function findMissingLabels(workload: AnyObject): Labels {
  const [term] = valuesAt(podSpecOf(workload), requiredTerms)
  const ofAffinity = valuesAt(term, 'matchExpressions')
    .filter(rule => stringsAt(rule, 'operator').includes('In'))
    .map(rule => [stringsAt(rule, 'key').join(), stringsAt(rule, 'values')[0]] as const)
  const entries = [...ofAffinity, ...Object.entries(mappingAt(podSpecOf(workload), 'nodeSelector'))]
  const labels = Object.fromEntries(
    entries.flatMap(([key, value]) => (typeof value === 'string' && !builtInLabel.test(key) ? [[key, value]] : [])),
  )
  try {
    parseLabelsAndTaints(labels, [])
    return labels
  } catch {
    // Such as a placeholder. The plan reports the selector.
    return {}
  }
}

/** Replaces `worker[1:3]` by an entry for each worker. */
function expandRange(inventory: Document, workers: readonly { readonly name: string }[]): void {
  const hosts = inventory.get('hosts')
  if (!isMap(hosts)) return
  hosts.items = hosts.items.flatMap(pair => {
    const key = String(isScalar(pair.key) ? pair.key.value : pair.key)
    if (!key.startsWith('worker[')) return pair
    const host = () => inventory.createNode(inventory.toJS().hosts[key], { flow: true })
    return workers.map(({ name }) => inventory.createPair(name, host()))
  })
}
