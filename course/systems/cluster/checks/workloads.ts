import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { counted, truncateList } from '../../../../engine/report/text.ts'
import { type Event, type KubeObject, type Pod, refOf } from '../../../../kube/api/objects.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { kindOf } from '../../../../kube/checks/namespace.ts'
import { stringsAt, valuesAt } from '../../../../kube/manifest/references.ts'
import { flannelPods } from '../../../../kube/nodes/pod-network.ts'
import { type Sandbox, sandboxNamespace } from '../../../../systems/sandbox.ts'
import { formatSeconds, kinds, type Lesson, nodesOf, untilPods } from '../../lessons/checks/lesson.ts'
import { createPlaceholderPod, untilScheduled, untilUnschedulable } from '../../lessons/checks/placement.ts'
import { ensureWeb, nameOf, port, readyEndpoints, replicas, startPod } from './web.ts'

const eventsIn = ({ writer, namespace }: Sandbox): Promise<readonly Event[]> =>
  writer.list<Event>({ apiVersion: 'v1', kind: 'Event' }, { namespace })

/** Waits for an event about an object, and returns its message. */
async function untilEvent(sandbox: Sandbox, name: string, expected: string): Promise<string> {
  let found: Event | undefined
  await sandbox.until(`the event ${expected}`, async () => {
    found = (await eventsIn(sandbox)).find(
      ({ involvedObject, reason }) => involvedObject.name === name && reason === expected,
    )
    return found ? true : `${name} has no event ${expected}`
  })
  return found?.message ?? ''
}

const ownerOf = (object: KubeObject | undefined): string =>
  object?.metadata.ownerReferences?.map(({ kind, name }) => `${kind} ${name}`).join() ?? 'nobody'

const podSteps = ['Scheduled', 'Pulled', 'Created', 'Started']

/** The steps from a Deployment to its running pods for which there is no event. */
export function missingSteps(events: readonly Event[], set: string, pods: readonly string[]): readonly string[] {
  const seen = events.map(({ involvedObject, reason }) => `${reason} for ${involvedObject.name}`)
  const steps = pods.flatMap(pod => podSteps.map(step => `${step} for ${pod}`))
  return ['ScalingReplicaSet for web', `SuccessfulCreate for ${set}`, ...steps].filter(step => !seen.includes(step))
}

export const objectFlow: Lesson = {
  id: 'S4-03',
  title: 'A Deployment becomes a ReplicaSet, pods on nodes, and endpoints',
  async look(sandbox) {
    const { pods, seconds } = await ensureWeb(sandbox)
    const [set] = await sandbox.writer.list(
      { apiVersion: 'apps/v1', kind: 'ReplicaSet' },
      { namespace: sandbox.namespace },
    )
    expect(set !== undefined && ownerOf(set) === 'Deployment web', `the ReplicaSet belongs to ${ownerOf(set)}`)
    for (const pod of pods)
      expect(ownerOf(pod) === `ReplicaSet ${nameOf(set)}`, `${nameOf(pod)} belongs to ${ownerOf(pod)}`)
    await sandbox.until('events and endpoints', async () => {
      const missing = missingSteps(await eventsIn(sandbox), nameOf(set), pods.map(nameOf))
      if (missing.length > 0) return `no event ${missing.join(', ')}`
      const { length } = await readyEndpoints(sandbox)
      return length === replicas ? true : `${length} endpoints`
    })
    const events = ['ScalingReplicaSet', 'SuccessfulCreate', ...podSteps].join(', ')
    return `${nameOf(set)} had ${replicas} pods on ${nodesOf(pods).join(', ')} after ${formatSeconds(seconds)}; events ${events}; ${replicas} endpoints`
  },
}

export const reconciliation: Lesson = {
  id: 'S4-05',
  title: 'Controllers replace a deleted pod, and follow a new number of replicas',
  alone: true,
  async look(sandbox) {
    const { pods } = await ensureWeb(sandbox)
    const [victim] = pods as readonly [Pod]
    const startedAt = performance.now()
    await sandbox.deletePod(nameOf(victim))
    const successor = (await untilPods(sandbox, 'web', replicas))
      .map(nameOf)
      .find(name => !pods.map(nameOf).includes(name))
    expect(successor !== undefined, 'there is no new pod')
    const replaced = performance.now()
    await sandbox.writer.patch(sandbox.ref(kinds.deployment, 'web'), { spec: { replicas: 5 } })
    await untilPods(sandbox, 'web', 5)
    const [first, second] = [replaced - startedAt, performance.now() - replaced].map(time => formatSeconds(time / 1000))
    return `${successor} replaced ${nameOf(victim)} in ${first}; ${replicas} -> 5 pods in ${second}`
  },
}

export const namespaceDeletion = (getSandbox: () => Promise<Sandbox>): Check => ({
  id: 'S4-05-namespace',
  title: 'A namespace gets a ServiceAccount, and its objects are deleted with it',
  async look() {
    const sandbox = await getSandbox()
    await sandbox.create(kinds.configMap, 'last', {})
    const listAll = async () => {
      const lists = ['ServiceAccount', 'ConfigMap', 'Deployment', 'Service', 'Pod'].map(kind =>
        sandbox.writer.list(kindOf(kind), { namespace: sandbox.namespace }),
      )
      return (await Promise.all(lists)).flat().map(({ kind, metadata }) => `${kind} ${metadata.name}`)
    }
    const before = await listAll()
    expect(
      before.includes('ServiceAccount default') && before.includes('ConfigMap last'),
      `the namespace has ${before.join(', ')}`,
    )
    await sandbox.end()
    const after = await listAll()
    expect(after.length === 0, `left: ${after.join(', ')}`)
    return `${sandbox.namespace} got the ServiceAccount default; its ${before.length} objects were deleted with it`
  },
})

export const resourceFilter: Lesson = {
  id: 'S4-12',
  title: 'The scheduler leaves a pod Pending that fits on no node, and says why',
  async look(sandbox) {
    const requesting = (cpu: string) => ({ container: { resources: { requests: { cpu } } } })
    await createPlaceholderPod(sandbox, 'small', requesting('1m'))
    await createPlaceholderPod(sandbox, 'too-large', requesting('1000'))
    const node = await untilScheduled(sandbox, 'small')
    await untilUnschedulable(sandbox, 'too-large')
    const message = await untilEvent(sandbox, 'too-large', 'FailedScheduling')
    expect(message.includes('Insufficient cpu'), message)
    return `1m CPU: ${node}; 1000 CPUs: FailedScheduling, ${message.split('. ')[0]}`
  },
}

export const liveness: Lesson = {
  id: 'S4-14',
  title: 'The kubelet restarts a container whose HTTP liveness probe fails',
  async look(sandbox) {
    const livenessProbe = { httpGet: { path: '/', port }, initialDelaySeconds: 10, periodSeconds: 5, timeoutSeconds: 5 }
    const ref = refOf(await startPod(sandbox, 'hangs', { container: { livenessProbe } }))
    const restarts = async () => (await sandbox.writer.get<Pod>(ref))?.status.containerStatuses?.[0]?.restartCount
    await sandbox.until('a response from the pod', async () => {
      const response = await sandbox.writer.getFromPod(sandbox.namespace, 'hangs', port, '/')
      return response.trim() === 'hangs' ? true : response
    })
    expect((await restarts()) === 0, 'the container was restarted while it was still healthy')
    await sandbox.writer.getFromPod(sandbox.namespace, 'hangs', port, '/hang')
    const seconds = await sandbox.until('a restart', async () => ((await restarts()) === 1 ? true : 'no restart yet'))
    const message = await untilEvent(sandbox, 'hangs', 'Killing')
    expect(message.includes('failed liveness probe'), message)
    return `0 -> 1 restarts ${formatSeconds(seconds)} after its port closed; event: ${message}`
  },
}

/** kubeadm and Flannel set no limits on purpose: a node cannot work without these pods. */
const isNodeComponent = ({ metadata }: Pod): boolean =>
  metadata.namespace === flannelPods.namespace ||
  (metadata.namespace === 'kube-system' &&
    (metadata.labels?.tier === 'control-plane' || metadata.labels?.['k8s-app'] === 'kube-proxy'))

/** Every container needs a memory limit, and every long-running pod needs a probe. */
export function checkLimits(all: readonly Pod[]): string {
  const labPods = all.filter(({ metadata }) => !metadata.namespace?.startsWith(sandboxNamespace('')))
  const pods = labPods.filter(pod => !isNodeComponent(pod))
  const problems = pods.flatMap(pod => {
    const name = `${pod.metadata.namespace}/${nameOf(pod)}`
    const isLimited = valuesAt(pod, 'spec.containers').every(
      each => valuesAt(each, 'resources.limits.memory').length > 0,
    )
    const probes = ['liveness', 'readiness', 'startup'].flatMap(kind => valuesAt(pod, `spec.containers.${kind}Probe`))
    const needsProbe = probes.length === 0 && stringsAt(pod, 'spec.restartPolicy')[0] === 'Always'
    const lacks = [...(isLimited ? [] : ['memory limit']), ...(needsProbe ? ['probe'] : [])]
    return lacks.length > 0 ? `${name} has no ${lacks.join(' and no ')}` : []
  })
  expect(pods.length > 0, 'there is no pod to check')
  expect(
    problems.length === 0,
    truncateList(problems, 5).join('; '),
    'Add resources.limits.memory and a probe to these pods.',
  )
  return `${counted(pods.length, 'pod')}; exempt: ${labPods.length - pods.length} of the control plane, kube-proxy and Flannel`
}

export const limits: Check = {
  id: 'S4-28',
  title: 'Every pod has memory limits and a probe',
  look: async run => checkLimits(await (await clusterOf(run)).list<Pod>(kinds.pod)),
}
