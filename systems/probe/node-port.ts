import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import type { Service } from '../../kube/api/objects.ts'
import { clusterOf, nodeAddresses } from '../../kube/checks/cluster-reader.ts'
import { settleSeconds, untilAllRespond } from '../../kube/checks/http.ts'
import { probe } from './transfers.ts'

/** Like check S1-A5: the Service has a NodePort, and every node answers on it. */
export const nodePorts: Check = {
  id: 'S1-A5-probe',
  title: "The probe's NodePort answers on every node",
  async look(run: Run): Promise<string> {
    const reader = await clusterOf(run)
    const service = (await reader.get({
      apiVersion: 'v1',
      kind: 'Service',
      name: probe.service,
      namespace: probe.namespace,
    })) as Service | undefined
    expect(service !== undefined, `there is no Service ${probe.namespace}/${probe.service}`)
    const port = service.spec.ports?.[0]?.nodePort
    expect(service.spec.type === 'NodePort' && port !== undefined, `${service.spec.type} ${port}`)
    const addresses = nodeAddresses(run)
    const urls = [...addresses.values()].map(address => `http://${address}:${port}/healthz`)
    await untilAllRespond(run, urls, settleSeconds)
    return `${port} answers on ${[...addresses.keys()].join(', ')}`
  },
}
