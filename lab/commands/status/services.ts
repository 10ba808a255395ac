// Services that cannot answer although every pod is ready.

import { openWithTimeout } from '../../../engine/connection/failures.ts'
import { errorIf } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type AnyObject, type KubeObject, type Pod, refOf, type Service, showRef } from '../../../kube/api/objects.ts'
import { type ClusterReader, listWorkloads } from '../../../kube/api/reader.ts'
import { podState } from '../../../kube/api/readiness.ts'
import { isManagedByLab, isPatchedByUs, isSetByKubectl } from '../../../kube/manifest/ownership.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { valuesAt } from '../../../kube/manifest/references.ts'
import { type Cause, kubectl } from './causes.ts'

type Labels = Readonly<Record<string, string>>

type ContainerPort = { readonly name?: string; readonly containerPort: number }

export const dnsService = { apiVersion: 'v1', kind: 'Service', namespace: 'kube-system', name: 'kube-dns' }

const selects = ({ metadata, spec }: Service, { metadata: { namespace } }: KubeObject, labels: Labels = {}): boolean =>
  metadata.namespace === namespace && Object.entries(spec.selector ?? {}).every(([key, value]) => labels[key] === value)

export const podsOf = (service: Service, pods: readonly Pod[]): readonly Pod[] =>
  service.spec.selector ? pods.filter(pod => selects(service, pod, pod.metadata.labels)) : []

export const isServing = (pod: Pod): boolean => pod.status.phase === 'Running' && podState(pod).ready

export const portsOf = (pod: Pod): readonly ContainerPort[] =>
  [...valuesAt(pod, 'spec.containers.ports'), ...valuesAt(pod, 'spec.initContainers.ports')] as ContainerPort[]

/** Sends no extra request for a healthy lab. An unedited Service only gets a warning: its pods may come later. */
export async function serviceCauses(
  run: Pick<Run, 'lab' | 'session'>,
  reader: ClusterReader,
  services: readonly Service[],
  pods: readonly Pod[],
): Promise<readonly Cause[]> {
  const withSelector = services.filter(
    ({ spec }) => spec.type !== 'ExternalName' && Object.keys(spec.selector ?? {}).length > 0,
  )
  const withoutPods = withSelector.filter(service => podsOf(service, pods).length === 0)
  const workloads = withoutPods.length === 0 ? [] : await listWorkloads(reader)
  const causes = withSelector.map(async service => {
    const { namespace, name } = service.metadata
    const part = showRef(refOf(service))
    const [message, args] = withoutPods.includes(service)
      ? [findSelectorProblem(service, workloads), 'get pods --show-labels']
      : [await findPortProblem(run, service, podsOf(service, pods)), `edit service ${name}`]
    if (message === undefined) return []
    const cause = { part, message: `${part} ${message}` }
    const next = kubectl(run.lab, `-n ${namespace} ${args}`)
    const field = withoutPods.includes(service) ? 'selector' : 'ports'
    const isManaged = isManagedByLab(run.lab.name, service)
    // An apply keeps a field that the manifest lacks, such as an added port.
    if (isManaged && isSetByKubectl(service, 'spec', field))
      return [{ ...cause, next: `${commandFor(run.lab, 'up')}\nIf up does not undo the edit: ${next}` }]
    const isDrill = isManaged && isPatchedByUs(service, 'spec', field)
    return [{ ...cause, next, severity: errorIf(isDrill || part === showRef(dnsService)) }]
  })
  return (await Promise.all(causes)).flat()
}

/** The selector is right if it matches a workload that has no pods at present. */
function findSelectorProblem(service: Service, workloads: readonly AnyObject[]): string | undefined {
  const labelsOf = (workload: AnyObject) => fieldAt(workload, ['spec', 'template', 'metadata', 'labels']) as Labels
  if (workloads.some(workload => selects(service, workload, labelsOf(workload)))) return undefined
  const selector = Object.entries(service.spec.selector ?? {}).map(pair => pair.join('='))
  return `has no endpoints: its selector ${selector.join(',')} matches no pod`
}

/** A container need not declare its ports, so an undeclared port is a problem only if connections are refused. */
async function findPortProblem(
  run: Pick<Run, 'session'>,
  service: Service,
  pods: readonly Pod[],
): Promise<string | undefined> {
  const serving = pods.filter(isServing)
  const [pod] = serving
  const declared = serving.flatMap(portsOf)
  if (!pod || declared.length === 0) return undefined
  const numbers = [...new Set(declared.map(({ containerPort }) => containerPort))].join(', ')
  for (const { port, targetPort = port, protocol } of service.spec.ports ?? []) {
    if (declared.some(({ name, containerPort }) => targetPort === name || targetPort === containerPort)) continue
    const mapping = `forwards port ${port} to targetPort ${targetPort}`
    if (typeof targetPort === 'string') return `${mapping}, but no port of its pods has that name`
    if (protocol === 'TCP' && (await refuses(run, pod, targetPort)))
      return `${mapping}, which its pods refuse; they declare ${numbers}`
  }
  return undefined
}

const connectSeconds = 3

/** Connects from the pod's own node, which no NetworkPolicy blocks. */
async function refuses(run: Pick<Run, 'session'>, pod: Pod, port: number): Promise<boolean> {
  const address = String(fieldAt(pod, ['status', 'podIP']))
  const connecting = run.session(pod.spec.nodeName ?? '').then(({ connection }) => connection.forward(address, port))
  return openWithTimeout(connectSeconds, connecting).then(
    stream => !stream.destroy(),
    (error: Error) => /connection refused/i.test(error.message),
  )
}
