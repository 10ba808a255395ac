import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../engine/play/steps/checks.ts'
import type { KubeObject, Pod, Service } from '../../../kube/api/objects.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import type { ClusterWriter } from '../../../kube/api/writer.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { skipWithoutSpareWorker, startHosts, stopHost, waitUntilLabReady } from '../../../kube/checks/hosts.ts'
import { Namespace } from '../../../kube/checks/namespace.ts'
import { nodesAndPods } from '../../../kube/checks/nodes.ts'
import { runKubectl, scene, showKubectl, withCommands } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { imageOf } from '../../../roles/images/role.ts'
import { describeEarlierImage, hasEarlierImage } from '../earlier-image.ts'

type Lab = CheckedLab<{ readonly replicas: number }>

const namespace = 'default'
const store = new Namespace(namespace)
const replicaName = (index: number): string => `raft-${index}`
/** Seconds until deleted replicas run again. */
const limitSeconds = 300
/** Longest accepted gap between acknowledged writes during a leader change; allows for small hosts. */
const maxPauseSeconds = 10

export const checks = ({ vars: { replicas } }: Lab): readonly Check[] => [
  {
    id: 'S2-B1',
    title: 'Server and client run from images built from the current source',
    async look(run) {
      const seen = Object.entries({ 'raft-0': 'raft/srvraft', cliente: 'raft/cltraft' }).map(async ([name, folder]) => {
        const expected = imageOf(run, folder)
        const pod = await store.get<Pod>(run, 'Pod', name)
        const image = pod.spec.containers[0]?.image
        expect(image === expected, `${name} has ${image}, not ${expected}`, 'Run up.')
        expect(pod.status.phase === 'Running', `${name} is ${pod.status.phase}`)
        return `${name}: ${image}`
      })
      return (await Promise.all(seen)).join(', ')
    },
  },
  {
    id: 'S2-B2',
    title: 'The hosts of all nodes and of the registry run',
    async look({ lab, hosts: { found }, provider }) {
      const summary = lab.hosts.map(({ name }) => `${name} ${found.get(name)?.is}`).join(', ')
      expect(
        lab.hosts.every(({ name }) => found.get(name)?.is === 'running'),
        summary,
      )
      return `${provider.name}: ${summary}`
    },
  },
  { ...nodesAndPods, id: 'S2-B3' },
  {
    id: 'S2-B4',
    title: 'All replicas and the client run',
    async look(run) {
      const pods = await podsOf(run)
      const names = [...Array.from({ length: replicas }, (_, index) => replicaName(index)), 'cliente']
      const states = names.map(name => {
        const pod = pods.find(({ metadata }) => metadata.name === name)
        return { name, node: pod?.spec.nodeName, ...(pod ? podReadiness(pod) : { ready: false, why: 'not found' }) }
      })
      const unready = states.filter(({ ready }) => !ready)
      expect(unready.length === 0, `Pods not ready: ${unready.map(({ name, why }) => `${name} (${why})`).join(', ')}`)
      return states.map(({ name, node }) => `${name} on ${node}`).join(', ')
    },
  },
  {
    id: 'S2-B5',
    title: 'The replicas have a headless Service',
    async look(run) {
      const { clusterIP, ports = [] } = (await store.get<Service>(run, 'Service', 'raft')).spec
      const summary = `Service raft: address ${clusterIP}, port ${ports.map(({ port }) => port).join(', ')}`
      expect(clusterIP === 'None' && ports.some(({ port }) => port === 6000), summary)
      return summary
    },
  },
  {
    id: 'S2-B6',
    title: 'The client reaches each replica by its name, and all have the same data',
    look: async run => (await untilConsistent(run, replicas)) + (await resolveReplicas(run, replicas)),
  },
  {
    id: 'S2-B7',
    title: 'The client reads back what it writes',
    look: async run => (await runClient(run, ['try'])).replaceAll('\n', '; '),
  },
]

/** Looks up each replica from the client's pod, and returns the end of the check's result. */
async function resolveReplicas(run: Run, replicas: number): Promise<string> {
  if (hasEarlierImage(run, await store.get<Pod>(run, 'Pod', 'cliente'), 'raft/cltraft'))
    return describeEarlierImage(run, 'nslookup')
  for (let index = 0; index < replicas; index++) {
    const name = replicaName(index)
    const { podIP } = (await store.get<Pod>(run, 'Pod', name)).status
    // CoreDNS may have cached the address of a replaced pod.
    await until(run, `the address of ${name}.raft`, 60, async () => {
      const answer = await runKubectl(run, ['exec', 'cliente', '--', 'nslookup', '-type=a', `${name}.raft`])
      return answer.split('\n').includes(`Address: ${podIP}`) || `nslookup does not give ${podIP}: ${answer}`
    })
  }
  return "; nslookup gives each pod's address"
}

export const disruptiveChecks = (lab: Lab): readonly Check[] => {
  const ifReplicated = (check: Check) => skipUnless(lab.vars.replicas > 1, 'needs three replicas', check)
  return [
    ...[leaderLost(lab, 'deleted'), majorityLost(lab), leaderLost(lab, 'killed')].map(ifReplicated),
    allReplaced(lab),
    ifReplicated(skipWithoutSpareWorker(lab.run, workerLost(lab))),
  ]
}

export const demo = (lab: Lab): readonly Check[] => {
  const { run } = lab
  const client = (args: string) => showKubectl(run, `exec cliente -- cliente ${args}`)
  const pods = () => showKubectl(run, 'get pods --selector app=raft -o wide --no-headers')
  const [lost, majority] = disruptiveChecks(lab).filter(({ skip }) => skip === undefined)
  return [
    scene('S2-B4', 'One leader, and replicas that follow it', async () => {
      await pods()
      await client('status')
    }),
    scene('S2-B7', 'A value is stored', async () => {
      await client('put greeting hello')
      await client('get greeting')
    }),
    ...(lost ? [withCommands(lost, () => client('status'), pods)] : []),
    ...(majority ? [withCommands(majority, () => client('get greeting'))] : []),
    scene('S2-B7-end', 'The value is removed', () => client('delete greeting')),
  ]
}

/** B8: another replica leads, and the lost one catches up. A deleted leader hands over first; a killed one cannot. */
const leaderLost = ({ vars: { replicas } }: Lab, how: 'deleted' | 'killed'): Check => ({
  id: how === 'deleted' ? 'S2-B8' : 'S2-B8-kill',
  title: `The leader is ${how} under load, and writes go on`,
  async look(run) {
    const writer = await writerOf(run)
    const leader = await leaderOf(run)
    const load = runClient(run, ['--json', 'load', '30'])
    // Handled here too, so that a failure before `await load` is not an unhandled rejection.
    load.catch(() => undefined)
    await until(run, 'the first writes', limitSeconds, async () => {
      const keys = await runClient(run, ['list', 'load/'])
      return keys.startsWith('0 keys') ? 'nothing is written yet' : true
    })
    await (how === 'deleted' ? writer.delete(store.ref('Pod', leader)) : store.kill(run, leader))
    const { writes, pause, lost } = JSON.parse(await load) as { writes: number; pause: number; lost: number }
    const summary = `${leader} ${how}; ${writes} writes, the longest pause ${pause.toFixed(1)} s, ${lost} lost`
    expect(lost === 0 && pause <= maxPauseSeconds, summary)
    return `${summary}; then ${await untilConsistent(run, replicas)}`
  },
})

/** B9: without a majority no write is acknowledged, and no earlier write is lost. */
const majorityLost = ({ vars: { replicas } }: Lab): Check => ({
  id: 'S2-B9',
  title: 'Without a majority no write is acknowledged, and none is lost',
  async look(run) {
    const writer = await writerOf(run)
    const [key, value] = ['verify/majority', new Date().toISOString()]
    // A write that timed out may still be committed, so it gets a key of its own.
    const refusedKey = 'verify/minority'
    for (const written of [key, refusedKey]) await runClient(run, ['put', written, value])
    const left = (replicas - 1) / 2
    try {
      await scale(run, writer, left)
      const outcome = await runClient(run, ['-patience', '10s', 'put', refusedKey, value]).then(
        () => 'it was acknowledged',
        (error: Error) => error.message,
      )
      expect(
        outcome.includes('no replica has answered within'),
        `A write to ${left} of ${replicas} replicas did not time out: ${outcome}`,
      )
    } finally {
      await scale(run, writer, replicas)
    }
    const consistent = await untilConsistent(run, replicas)
    const now = await runClient(run, ['get', key])
    expect(now.includes(value), `${key} was ${value} and is ${now}`)
    for (const written of [key, refusedKey]) await runClient(run, ['delete', written])
    return `${left} of ${replicas} acknowledged nothing; then ${consistent}`
  },
})

/** B10: all pods are deleted at once, as by a restart of the system. */
const allReplaced = ({ vars: { replicas } }: Lab): Check => ({
  id: 'S2-B10',
  title: 'All replicas are replaced at once, and the data is still there',
  async look(run) {
    const writer = await writerOf(run)
    const [key, value] = ['verify/replaced', new Date().toISOString()]
    await runClient(run, ['put', key, value])
    const before = await podsOf(run, 'app=raft')
    for (const { metadata } of before) await writer.delete(store.ref('Pod', metadata.name), metadata.uid)
    await untilReady(run, replicas, before)
    const consistent = await untilConsistent(run, replicas)
    const now = await runClient(run, ['get', key])
    expect(now.includes(value), `${key} was ${value} and is ${now}`)
    await runClient(run, ['delete', key])
    return `${before.length} pods replaced; ${consistent}`
  },
})

/** Stops a worker (the leader's, unless the client runs there). Its replica must catch up afterwards. */
const workerLost = ({ vars: { replicas } }: Lab): Check => ({
  id: 'S2-node',
  title: 'A worker with a replica is stopped, and the others answer',
  async look(run) {
    const leader = await leaderOf(run)
    const pods = await podsOf(run)
    const clientNode = pods.find(({ metadata }) => metadata.name === 'cliente')?.spec.nodeName
    const victims = pods.filter(({ spec }) => spec.nodeName !== undefined && spec.nodeName !== clientNode)
    const victim = victims.find(({ metadata }) => metadata.name === leader) ?? victims[0]
    expect(victim?.spec.nodeName !== undefined, 'all replicas run on one worker')
    const [key, value] = ['verify/worker', new Date().toISOString()]
    await runClient(run, ['put', key, value])
    let summary: string
    try {
      await stopHost(run, victim.spec.nodeName)
      summary = await runClient(run, ['-patience', '60s', 'get', key])
      expect(summary.includes(value), `${key} was ${value} and is ${summary}`)
    } finally {
      await startHosts(run)
    }
    await waitUntilLabReady(run)
    await runClient(run, ['delete', key])
    return `${victim.spec.nodeName} stopped with ${victim.metadata.name}; ${summary}; then ${await untilConsistent(run, replicas)}`
  },
})

/** Output of the client in its pod; the check fails if the client fails. */
const runClient = (run: Run, args: readonly string[]): Promise<string> =>
  runKubectl(run, ['exec', 'cliente', '--', 'cliente', ...args])

/** Fields of the client's output for `status` that the checks use. */
interface ReplicaStatus {
  readonly server: string
  readonly answers: boolean
  readonly status: { readonly name: string; readonly state: string; readonly digest: string; readonly keys: number }
}

const statusOf = async (run: Run): Promise<readonly ReplicaStatus[]> =>
  (await runClient(run, ['--json', 'status'])).split('\n').map(line => JSON.parse(line) as ReplicaStatus)

async function leaderOf(run: Run): Promise<string> {
  const leader = (await statusOf(run)).find(({ answers, status }) => answers && status.state === 'leader')
  expect(leader !== undefined, 'there is no leader')
  return leader.status.name
}

/** Waits until each replica answers under its own name, and all have the same data. */
async function untilConsistent(run: Run, replicas: number): Promise<string> {
  let summary = ''
  await until(run, 'the replicas to be consistent', limitSeconds, async () => {
    const all = await statusOf(run)
    const unresponsive = all.filter(({ server, answers, status }) => !answers || !server.startsWith(`${status.name}.`))
    if (unresponsive.length > 0) return `${unresponsive.map(({ server }) => server).join(', ')} does not answer`
    const leaders = all.filter(({ status }) => status.state === 'leader')
    if (leaders.length !== 1) return `there are ${leaders.length} leaders`
    const digests = new Set(all.map(({ status }) => status.digest))
    if (all.length !== replicas || digests.size > 1) return `${digests.size} different states of ${all.length} replicas`
    summary = `${leaders[0]?.status.name} is the leader, ${replicas} replicas have the same ${all[0]?.status.keys} keys`
    return true
  })
  return summary
}

async function podsOf(run: Run, labelSelector = 'app in (raft, cliente)'): Promise<readonly Pod[]> {
  const reader = await clusterOf(run)
  return reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace, labelSelector })
}

async function scale(run: Run, writer: ClusterWriter, replicas: number): Promise<void> {
  await writer.patch(store.ref('StatefulSet', 'raft'), { spec: { replicas } })
  await until(run, `${replicas} replicas`, limitSeconds, async () => {
    const { length } = await podsOf(run, 'app=raft')
    return length === replicas ? true : `${length} pods exist`
  })
}

/** Waits for this number of ready replicas, not counting the pods in `before`. */
const untilReady = (run: Run, replicas: number, before: readonly KubeObject[]): Promise<number> => {
  const old = new Set(before.map(({ metadata }) => metadata.uid))
  return until(run, 'new replicas', limitSeconds, async () => {
    const ready = (await podsOf(run, 'app=raft')).filter(pod => !old.has(pod.metadata.uid) && podReadiness(pod).ready)
    return ready.length === replicas ? true : `${ready.length} of ${replicas} are ready`
  })
}
