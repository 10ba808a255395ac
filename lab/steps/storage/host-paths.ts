/**
 * Keeps the pods that share a writable hostPath on the node that has its files. Their manifests were written for kind or
 * minikube, where a pod has no other node to move to.
 */
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { unknown } from '../../../engine/resource/resource.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { ApiUnreachable } from '../../../kube/api/errors.ts'
import { type AnyObject, keyOf, type Pod, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { Catalog, Declared, FileNode } from '../../../kube/manifest/catalog.ts'
import {
  fileNodeOf,
  fileNodesFact,
  hasOwnPlacement,
  mayUseHostPath,
  staysPut,
} from '../../../kube/manifest/file-nodes.ts'
import { withField } from '../../../kube/manifest/normalize.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { valuesAt } from '../../../kube/manifest/references.ts'
import { hostnameLabel } from '../../../kube/manifest/selectors.ts'
import { showWorkload, volumeKind } from '../../../kube/nodes/data.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { fitsOnNodes, planNodesAt } from '../../apps/check/resource-requests.ts'
import {
  findUnplaced,
  listDemands,
  matchesTerms,
  readNodes,
  type SizedNode,
  selectNodes,
} from '../../apps/check/scheduling.ts'
import { groupByHostPath, type Member } from './host-path-groups.ts'

/** Publishes the nodes, which the play of the manifests puts into node selectors. */
export const locateHostPaths = (): Step =>
  defineStep({
    title: 'Find the nodes that have the files of apps',
    async perform(run: Run): Promise<void> {
      try {
        await publishFileNodes(run)
      } catch (error) {
        // The play of the manifests reports an API that does not answer.
        if (!(error instanceof ApiUnreachable)) throw error
      }
    },
  })

async function publishFileNodes(run: Run): Promise<void> {
  if (Object.keys(run.lab.apps ?? {}).length === 0) return
  const view = run.view(cluster.name)
  const catalog = labObjects(view)
  const workloads = catalog.objects.filter(
    ({ bundle, object }) => run.lab.apps?.[bundle.name] && mayUseHostPath(object),
  )
  if (workloads.length === 0) return
  const session = await run.hosts.api(cluster)
  if (session.is === 'unknown') return
  const reader = session.is === 'present' ? session.state.reader : undefined
  const [volumes = [], ...live] = await Promise.all([
    reader?.list(volumeKind),
    ...workloads.map(({ ref }) => reader?.find(ref)),
  ])
  const liveObjects = new Map(workloads.map((declared, index) => [declared, live[index]]))
  const survey = new Survey(run, reader, liveObjects)
  const fileNodes: Record<string, FileNode> = {}
  for (const group of groupByHostPath(catalog, workloads, volumes)) {
    const movable = group.map(({ declared }) => declared).filter(one => !hasOwnPlacement(atFullScale(one, catalog)))
    if (movable.length === 0) continue
    const choice = await survey.chooseNode(
      group,
      movable,
      Object.values(fileNodes).map(({ node }) => node),
    )
    for (const declared of movable) {
      const node = choice.node ?? survey.pinOf(declared)
      if (node) fileNodes[keyOf(declared.ref)] = { node, isFull: survey.isFull(node, movable) }
    }
    const shown = movable.filter(({ bundle }) => (selectedApp(view) ?? bundle.name) === bundle.name)
    const unpinned = shown.filter(declared => !survey.pinOf(declared) && !staysPut(liveObjects.get(declared)))
    if (unpinned.length > 0) report(run, unpinned, group, choice)
  }
  if (Object.keys(fileNodes).length > 0 || live.some(fileNodeOf)) run.facts.set(fileNodesFact, fileNodes)
}

function atFullScale({ object, ref }: Declared, catalog: Catalog): AnyObject {
  const most = fieldAt(catalog.autoscalerOf(ref), ['spec', 'maxReplicas'])
  return most === undefined ? object : withField(object, ['spec', 'replicas'], most)
}

const resources = ['memory', 'cpu'] as const

const demandsOf = (workloads: readonly Declared[]) => listDemands(workloads.map(({ object }) => object))

/** Without a node, the pods stay as they are. */
interface Choice {
  readonly node?: string
  /** Why they may move away from their files. */
  readonly obstacle?: string
}

class Survey {
  readonly #run: Run
  readonly #reader: ClusterReader | undefined
  readonly #live: ReadonlyMap<Declared, AnyObject | undefined>
  readonly #nodes: readonly SizedNode[]

  constructor(run: Run, reader: ClusterReader | undefined, live: ReadonlyMap<Declared, AnyObject | undefined>) {
    this.#run = run
    this.#reader = reader
    this.#live = live
    this.#nodes = planNodesAt(run.lab.provider, run.lab.hosts)
  }

  /** The node of an earlier run, unless it has left the inventory. */
  pinOf(declared: Declared): string | undefined {
    return this.#nodes.find(({ name }) => name === fileNodeOf(this.#live.get(declared)))?.name
  }

  isFull(node: string, workloads: readonly Declared[]): boolean {
    return !fitsOnNodes(
      demandsOf(workloads),
      this.#nodes.filter(({ name }) => name === node),
      resources,
    )
  }

  /** `taken` has the nodes of the groups before this one. */
  async chooseNode(group: readonly Member[], movable: readonly Declared[], taken: readonly string[]): Promise<Choice> {
    const eligible = movable.reduce((nodes, { object }) => selectNodes(object, nodes), this.#nodes)
    const candidates = eligible.map(({ name }) => name)
    if (candidates.length < 2) return {}
    const served = group.flatMap(({ servedFolders }) => servedFolders)
    if (new Set(served).size < served.length)
      return { obstacle: 'on one node, several database servers would use the same files' }

    const pins = movable.flatMap(declared => this.pinOf(declared) ?? [])
    const mayHaveMoved = pins.length === 0 || movable.some(one => this.#live.get(one) && !this.pinOf(one))
    const files = mayHaveMoved ? await this.#findFiles(candidates, writtenFoldersOf(group)) : { nodes: [] }
    if (!('nodes' in files)) return files
    const places = [...new Set([...pins, ...group.flatMap(member => this.#tiesOf(member)), ...files.nodes])].sort()
    if (places.length > 1) return { obstacle: `the files are on ${places.join(', ')}` }
    const roomy = eligible
      .filter(node => findUnplaced(demandsOf(movable), [node], resources, 'any').length === 0)
      .map(({ name }) => name)
    const [node = await this.#chooseEmptyNode(movable, roomy, taken)] = places
    if (roomy.includes(node)) return { node }
    return { obstacle: node ? `${node} has the files, but cannot take all pods` : 'no node has room for all pods' }
  }

  /** The nodes to which the manifest or a volume ties the member. */
  #tiesOf({ declared, volumes }: Member): readonly string[] {
    const terms = volumes.map(volume => valuesAt(volume, 'spec.nodeAffinity.required.nodeSelectorTerms'))
    return [
      selectNodes(declared.object, this.#nodes),
      ...terms.map(some => this.#nodes.filter(node => matchesTerms(some, node))),
    ].flatMap(nodes => (nodes.length === 1 ? nodes.map(({ name }) => name) : []))
  }

  async #findFiles(hosts: readonly string[], folders: readonly string[]): Promise<{ nodes: string[] } | Choice> {
    const read = (host: string) =>
      this.#run.hosts.readOn(host, findFilesScript(folders)).catch(error => unknown(error.message))
    const answers = await Promise.all(hosts.map(read))
    const silent = hosts.filter((_, index) => answers[index]?.is === 'unknown')
    if (silent.length > 0) return { obstacle: `${silent.join(', ')} may have the files, and did not answer` }
    const outputs = answers.map(answer => (answer.is === 'present' ? answer.state : ''))
    const isShared = outputs.every(
      output => output.split('\n').filter(line => line === 'shared').length === folders.length,
    )
    return isShared ? {} : { nodes: hosts.filter((_, index) => outputs[index]?.includes('files')) }
  }

  /** Prefers a node on which the pods run, then one that takes pods now, then the one with the fewest other groups. */
  async #chooseEmptyNode(
    movable: readonly Declared[],
    candidates: readonly string[],
    taken: readonly string[],
  ): Promise<string> {
    const [pods = [], nodes = []] = await Promise.all([
      this.#reader?.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
      this.#reader && readNodes(this.#reader),
    ])
    const own = pods.filter(pod => movable.some(({ ref }) => showRef(ref) === showWorkload(pod)))
    const open = movable.reduce((some, { object }) => selectNodes(object, some), nodes)
    const hasPod = (node: string): number => Number(own.some(({ spec }) => spec.nodeName === node))
    const isOpen = (node: string): number => Number(open.some(({ name }) => name === node))
    const load = (node: string): number => taken.filter(name => name === node).length
    const [best = ''] = candidates.toSorted(
      (one, other) => hasPod(other) - hasPod(one) || isOpen(other) - isOpen(one) || load(one) - load(other),
    )
    return best
  }
}

const writtenFoldersOf = (group: readonly Member[]): readonly string[] => [
  ...new Set(group.flatMap(({ writtenFolders }) => writtenFolders)),
]

/** Prints `shared` for a path on NFS, and `files` for one with data. The kubelet creates empty files and folders. */
const findFilesScript = (paths: readonly string[]): string => sh`
for path in ${paths}; do
  existing=$path
  until [ -e "$existing" ]; do existing=$(dirname -- "$existing"); done
  if [ "$(stat -f -c %T -- "$existing")" = nfs ]; then echo shared
  elif [ -e "$path" ] && [ -n "$(find -H "$path" -type f \( ! -path "$path" -o ! -empty \) -print -quit)" ]; then echo files
  fi
done`

function report(run: Run, workloads: readonly Declared[], group: readonly Member[], { node, obstacle }: Choice): void {
  const [pods, folders] = [workloads.map(({ id }) => id), writtenFoldersOf(group)].map(names => names.join(', '))
  if (node) run.emit({ type: 'notice', level: 'info', text: `The pods of ${pods} stay on ${node}, with ${folders}` })
  if (obstacle)
    run.warnOnce(
      `The pods of ${pods} can move away from ${folders}: ${obstacle}. ` +
        `To choose their node, add \`nodeSelector: { ${hostnameLabel}: NODE }\` to them.`,
    )
}
