// The workload that most checks of the cluster use: the Deployment and Service `web`, and a pod that calls them.

import { expect } from '../../../../engine/play/steps/checks.ts'
import type { Json } from '../../../../engine/report/events.ts'
import type { EndpointSlice, KubeObject, Pod, Service } from '../../../../kube/api/objects.ts'
import { NoResponse } from '../../../../kube/checks/cluster-reader.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { kinds, oncePerSandbox, untilPods } from '../../lessons/checks/lesson.ts'

export const port = 8080
export const replicas = 3

export interface Web {
  readonly pods: readonly Pod[]
  readonly clusterIP: string
  readonly nodePort: number
  /** Time until all pods were ready. */
  readonly seconds: number
}

/** Starts pods that answer with their names, spread evenly over the schedulable nodes. */
export async function deployWeb(
  sandbox: Sandbox,
  count: number,
  spec: Readonly<Record<string, Json>> = {},
): Promise<Web> {
  const labelSelector = { matchLabels: { app: 'web' } }
  const spread = { topologyKey: 'kubernetes.io/hostname', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }
  const topologySpreadConstraints = [{ ...spread, labelSelector, nodeTaintsPolicy: 'Honor' }]
  const template = sandbox.podTemplate('web', ['serve'], { topologySpreadConstraints, ...spec })
  await sandbox.create(kinds.service, 'web', {
    spec: { type: 'NodePort', selector: { app: 'web' }, ports: [{ port }] },
  })
  const startedAt = performance.now()
  await sandbox.create(kinds.deployment, 'web', { spec: { replicas: count, selector: labelSelector, template } })
  const pods = await untilPods(sandbox, 'web', count)
  const seconds = (performance.now() - startedAt) / 1000
  const service = await sandbox.writer.get<Service>(sandbox.ref(kinds.service, 'web'))
  const [clusterIP, nodePort] = [service?.spec.clusterIP, service?.spec.ports?.[0]?.nodePort]
  expect(clusterIP !== undefined && nodePort !== undefined, 'the Service web is gone')
  return { pods, seconds, clusterIP, nodePort }
}

export const ensureWeb = oncePerSandbox(sandbox => deployWeb(sandbox, replicas))

export async function startPod(
  sandbox: Sandbox,
  name: string,
  spec: Readonly<Record<string, Json>> = {},
): Promise<Pod> {
  await sandbox.createPod(name, spec)
  const [pod] = await sandbox.untilReady(name)
  return pod as Pod
}

export const ensureClientPod = oncePerSandbox(sandbox => startPod(sandbox, 'client'))

/** Runs an idempotent command in a pod and returns its output. Retries if the connection to the API is lost. */
export async function readInPod(sandbox: Sandbox, pod: string, ...command: readonly string[]): Promise<string> {
  let output = ''
  await sandbox.until(`a response from ${pod}`, async () => {
    output = await sandbox.exec(pod, ...command)
    return true
  })
  return output
}

/** Sends requests from the pod `client` and returns the responses. Throws `NoResponse`, which `until` retries. */
export async function getFromClient(sandbox: Sandbox, urls: readonly string[]): Promise<readonly string[]> {
  await ensureClientPod(sandbox)
  const output = await sandbox.exec('client', 'get', ...urls).catch((error: Error) => {
    // Omits the command from the message, because it lists every URL.
    throw new NoResponse(error.message.replace(/^kubectl .*?: /, ''))
  })
  return output.split('\n')
}

/** Names of the ready pods behind the Service `web`. */
export async function readyEndpoints({ writer, namespace }: Sandbox): Promise<readonly string[]> {
  const slices = await writer.list<EndpointSlice>(
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice' },
    { namespace, labelSelector: 'kubernetes.io/service-name=web' },
  )
  const ready = slices.flatMap(({ endpoints }) => endpoints ?? []).filter(({ conditions }) => conditions?.ready)
  return ready.flatMap(({ targetRef }) => targetRef?.name ?? [])
}

export const nameOf = ({ metadata }: KubeObject): string => metadata.name
