import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../engine/play/steps/checks.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { expectServed, underLoad } from '../../../kube/checks/load.ts'
import { runKubectl, scene, showKubectl, withCommands } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { inSandbox } from '../../../systems/sandbox.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

type Lab = CheckedLab<{ readonly data: number; readonly coordinators: number }>

const namespace = 'search'
const masters = 3
/** Seconds until a replaced node is back: Java starts slowly on small hosts. */
const limitSeconds = 300
/** Longest time without a successful search while a node is replaced. */
const maxPauseSeconds = 60

/** Desired number of OpenSearch nodes. */
const sizeOf = ({ vars: { data, coordinators } }: Lab): number => masters + data + coordinators

export const checks = (lab: Lab): readonly Check[] => [
  {
    id: 'S3-29',
    title: 'Masters, data nodes and coordinators are one cluster, and its health is green',
    look: run => untilGreen(run, sizeOf(lab)),
  },
  {
    id: 'S3-29-rest',
    title: 'Clients can reach the cluster only through the coordinators',
    look: run =>
      inSandbox(run, 'search', async sandbox => {
        await sandbox.createPod('foreign')
        await sandbox.untilReady('foreign')
        const nodes = await fetchJson<readonly { readonly name: string; readonly ip: string }[]>(
          run,
          '_cat/nodes?format=json',
        )
        const others = nodes.filter(({ name }) => !name.startsWith('coordinador')).map(({ ip }) => `${ip}:9200`)
        const summary = await sandbox.exec('foreign', 'dial', `coordinadores-service.${namespace}:9200`, ...others)
        const reachable = summary.split('\n').map(line => line.startsWith('yes'))
        expect(reachable[0] === true && !reachable.includes(true, 1), summary.replaceAll('\n', '; '))
        return `coordinadores-service:9200 answers, port 9200 of ${others.length} other nodes does not`
      }),
  },
  {
    id: 'S3-29-configuration',
    title: 'All nodes have the same configuration',
    async look(run) {
      const reader = await clusterOf(run)
      const where = { namespace, labelSelector: 'app=opensearch' }
      const pods = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where)
      const read = ({ metadata }: Pod) => inPod(run, metadata.name, 'cat', '/opensearch/config/opensearch.yml')
      const texts = new Set(await Promise.all(pods.map(read)))
      expect(texts.size === 1, `${texts.size} different files in ${pods.length} pods`)
      return `${pods.length} pods, one file; ${/^discovery.*/m.exec([...texts].join())}`
    },
  },
  {
    id: 'S3-29-master',
    title: 'A deleted master comes back to the cluster',
    async look(run) {
      const leader = await leaderOf(run)
      const name = leader === 'maestro-0' ? 'maestro-1' : 'maestro-0'
      const seconds = await replaceNode(run, name)
      return `${name} was back after ${Math.round(seconds)} s; ${await untilGreen(run, sizeOf(lab))}`
    },
  },
]

export const disruptiveChecks = (lab: Lab): readonly Check[] => {
  const nodeLossCheck = (id: string, title: string, nameOf: (run: Run) => Promise<string> | string): Check => ({
    id,
    title,
    async look(run) {
      const { url, ...endpoint } = await ingressEndpoint(run, 'search')
      const name = await nameOf(run)
      let seconds = 0
      const load = await underLoad(run, { ...endpoint, url: `${url}?q=worker`, rate: 2, limitMs: 20_000 }, async () => {
        seconds = await replaceNode(run, name)
      })
      const green = await untilGreen(run, sizeOf(lab))
      return `${name} was back after ${Math.round(seconds)} s; ${expectServed(load, maxPauseSeconds)}; ${green}`
    },
  })
  return [
    nodeLossCheck('S3-29-leader', 'The leading master is deleted while people search', leaderOf),
    skipUnless(
      lab.vars.data > 1,
      'needs two data nodes',
      nodeLossCheck('S3-29-data', 'A data node is deleted while people search', () => 'datos-0'),
    ),
  ]
}

export const demo = (lab: Lab): readonly Check[] => {
  const { run } = lab
  const query = (path: string) =>
    showKubectl(run, `-n ${namespace} exec coordinador-0 -- curl -s 'localhost:9200/${path}'`)
  const nodes = () => query('_cat/nodes?v&h=name,node.roles,cluster_manager,heap.percent&s=name')
  return [
    scene('S3-29', 'Nodes of three kinds, and the shards of the manual on the data nodes', async () => {
      await nodes()
      await query('_cat/shards/manual?v')
    }),
    ...disruptiveChecks(lab)
      .slice(0, 1)
      .map(nodeLossCheck => withCommands(nodeLossCheck, nodes)),
  ]
}

/** Waits until the cluster has this number of nodes, and all shard replicas are allocated. */
async function untilGreen(run: Run, size: number): Promise<string> {
  let summary = ''
  await until(run, 'the cluster to be green', limitSeconds, async () => {
    const health = await fetchJson<{ readonly status: string; readonly number_of_nodes: number }>(
      run,
      '_cluster/health',
    )
    summary = `${health.number_of_nodes} nodes, ${health.status}`
    return health.status === 'green' && health.number_of_nodes === size ? true : `${summary}, of ${size} nodes`
  })
  return summary
}

async function leaderOf(run: Run): Promise<string> {
  const [leader] = await fetchJson<readonly { readonly node: string }[]>(run, '_cat/cluster_manager?format=json')
  expect(leader !== undefined, 'no master is elected')
  return leader.node
}

/** Deletes the pod of a node, and returns the seconds until its successor is a member of the cluster. */
async function replaceNode(run: Run, name: string): Promise<number> {
  const startOf = async () => {
    type NodesResponse = {
      readonly nodes: Readonly<Record<string, { readonly jvm: { readonly start_time_in_millis: number } }>>
    }
    const { nodes } = await fetchJson<NodesResponse>(run, `_nodes/${name}/jvm`)
    return Object.values(nodes)[0]?.jvm.start_time_in_millis
  }
  const writer = await writerOf(run)
  const before = await startOf()
  await writer.delete({ apiVersion: 'v1', kind: 'Pod', name, namespace })
  return until(run, `${name} to be back`, limitSeconds, async () => {
    const now = await startOf()
    return now === undefined || now === before ? 'it is not a member yet' : true
  })
}

async function fetchJson<T>(run: Run, path: string): Promise<T> {
  return JSON.parse(await inPod(run, 'coordinador-0', 'curl', '-sS', '--fail-with-body', `localhost:9200/${path}`)) as T
}

const inPod = (run: Run, pod: string, ...command: readonly string[]): Promise<string> =>
  runKubectl(run, ['-n', namespace, 'exec', pod, '--', ...command])
