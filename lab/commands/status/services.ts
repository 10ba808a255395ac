// Who is to blame for a Service that cannot answer: an edit, a drill or its pods. The judge says what is wrong with it.

import { errorIf } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type AnyObject, type Pod, refOf, type Service, showRef } from '../../../kube/api/objects.ts'
import { type ClusterReader, listWorkloads } from '../../../kube/api/reader.ts'
import {
  describeClosedPort,
  describeEmptySelector,
  findClosed,
  isUndeclared,
} from '../../../kube/manifest/judge/ports.ts'
import { isManagedByLab, isPatchedByUs, isSetByKubectl } from '../../../kube/manifest/ownership.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { endpointsOf, hasSelector, podsOf, readListeners, tcpPortsOf } from '../../../kube/manifest/service-ports.ts'
import { isBundled } from '../../inventory/client-ports.ts'
import { type Cause, kubectl } from './causes.ts'

export const dnsService = { apiVersion: 'v1', kind: 'Service', namespace: 'kube-system', name: 'kube-dns' }

/** An unedited Service only gets a warning: its pods may come later. */
export async function serviceCauses(
  run: Pick<Run, 'lab' | 'reach'>,
  reader: ClusterReader,
  services: readonly Service[],
  pods: readonly Pod[],
): Promise<readonly Cause[]> {
  const withSelector = services.filter(hasSelector)
  const withoutPods = withSelector.filter(service => podsOf(service, pods).length === 0)
  // The ports that bundled programs declare are known to be open, so a lab without apps needs no look at its nodes.
  const doubtful = withSelector.filter(
    service =>
      !isBundled(run.lab, service) || tcpPortsOf(service).some(port => isUndeclared(port, endpointsOf(service, pods))),
  )
  const [workloads, listeners] = await Promise.all([
    withoutPods.length === 0 ? [] : listWorkloads(reader),
    readListeners(
      run.reach(),
      doubtful.flatMap(service => endpointsOf(service, pods)),
    ),
  ])
  return withSelector.flatMap((service): readonly Cause[] => {
    const { namespace, name } = service.metadata
    const part = showRef(refOf(service))
    const endpoints = endpointsOf(service, pods)
    const port = tcpPortsOf(service).find(each => describeClosedPort(each, endpoints, listeners))
    // The selector is right if it matches a workload that has no pods at present.
    const isEmpty =
      withoutPods.includes(service) && !workloads.some(one => selects(service as unknown as AnyObject, one))
    if (!port && !isEmpty) return []
    const fault = port
      ? describeClosedPort(port, endpoints, listeners)
      : `has no endpoints: ${describeEmptySelector(service)}`
    const cause = { part, message: `${part} ${fault}` }
    const [silent] = port && !isUndeclared(port, endpoints) ? findClosed(port, endpoints, listeners) : []
    if (silent)
      return [{ ...cause, next: kubectl(run.lab, `-n ${namespace} logs ${silent.metadata.name}`), severity: 'warning' }]
    const args = isEmpty ? 'get pods --show-labels' : `edit service ${name}`
    const next = kubectl(run.lab, `-n ${namespace} ${args}`)
    const field = isEmpty ? 'selector' : 'ports'
    const isManaged = isManagedByLab(run.lab.name, service)
    // An apply keeps a field that the manifest lacks, such as an added port.
    if (isManaged && isSetByKubectl(service, 'spec', field))
      return [{ ...cause, next: `${commandFor(run.lab, 'up')}\nIf up does not undo the edit: ${next}` }]
    const isDrill = isManaged && isPatchedByUs(service, 'spec', field)
    return [{ ...cause, next, severity: errorIf(isDrill || part === showRef(dnsService)) }]
  })
}
