// Rubric checks with `nodePorts`: the pods behind these NodePorts listen. No connection is made.
import type { Run } from '../../engine/play/run/run.ts'
import { expect } from '../../engine/play/steps/checks.ts'
import { counted } from '../../engine/report/text.ts'
import { type Pod, refOf, type Service, showRef } from '../../kube/api/objects.ts'
import type { ClusterReader } from '../../kube/api/reader.ts'
import { describeClosedPort } from '../../kube/manifest/judge/ports.ts'
import { endpointsOf, readListeners, tcpPortsOf } from '../../kube/manifest/service-ports.ts'
import { NotGraded } from './forms.ts'

export async function checkNodePorts(
  run: Pick<Run, 'lab' | 'reach'>,
  reader: ClusterReader,
  nodePorts: readonly number[],
): Promise<string> {
  const [services, pods] = await Promise.all([
    reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
  ])
  const all = services.flatMap(service => tcpPortsOf(service).map(port => ({ service, port })))
  const seen: string[] = []
  for (const nodePort of nodePorts) {
    const found = all.find(({ port }) => port.nodePort === nodePort)
    expect(found !== undefined, `no Service has the NodePort ${nodePort}`)
    const { service, port } = found
    const name = showRef(refOf(service))
    const endpoints = endpointsOf(service, pods)
    expect(endpoints.length > 0, `${name} has no ready pod`)
    const without = run.lab.groups.get('cluster')?.filter(node => !endpoints.some(({ spec }) => spec.nodeName === node))
    expect(
      service.spec.externalTrafficPolicy !== 'Local' || !without?.length,
      `${name} has externalTrafficPolicy: Local, and no pod on ${without?.join(', ')}`,
    )
    const listeners = await readListeners(run.reach(), endpoints)
    const problem = describeClosedPort(port, endpoints, listeners)
    expect(problem === undefined, `${name} ${problem}`)
    const unread = endpoints.find(({ metadata }) => !listeners.has(metadata.uid))
    if (unread) throw new NotGraded(`${unread.spec.nodeName} does not show the ports of pod ${unread.metadata.name}`)
    seen.push(`${nodePort} is served by ${counted(endpoints.length, 'listening pod')}`)
  }
  return seen.join('; ')
}
