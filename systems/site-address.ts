import { loadExistingCa } from '../engine/pki/authority.ts'
import type { Run } from '../engine/play/run/run.ts'
import { expect } from '../engine/play/steps/checks.ts'
import { sharedTarget } from '../engine/play/steps/hosts.ts'
import { type ConnectOptions, sendRequest } from '../kube/checks/http.ts'
import { domainOf } from '../roles/load-balancer/ingress-vars.ts'
import { nodePorts } from '../roles/load-balancer/role.ts'

/**
 * URL of an application, such as https://shop.lab.test for `shop`, with a worker's address and the lab's CA. Requests
 * from this machine then depend on neither DNS nor the system's trust store.
 */
export async function ingressEndpoint(
  run: Run,
  name: string,
  worker = run.lab.groups.get('workers')?.[0] ?? '',
): Promise<Required<ConnectOptions> & { readonly url: string }> {
  const [address, authority] = [run.ports.addressOf(worker), await loadExistingCa(run.stateFolder)]
  expect(address !== undefined, `${worker} is not running`)
  expect(authority !== undefined, 'the lab has no certificate authority')
  return { url: `https://${name}.${domainOf(run.view(sharedTarget))}/`, address, ca: authority.certificate }
}

/** Throws unless an application answers through the ingress controller's NodePort. Sends no credentials. */
export async function requestSite(run: Run, node: string, name: string, path: string): Promise<void> {
  const [view, address] = [run.view(node), run.ports.addressOf(node)]
  expect(address !== undefined, `${node} is not running`)
  const url = `https://${name}.${domainOf(view)}:${nodePorts(view).https}${path}`
  const response = await sendRequest('GET', url, { run, address, insecure: true, limitMs: 10_000 })
  response.destroy()
  // The controller itself answers 404 without a route, and 502 to 504 without a pod. A 401 or 403 is no outage.
  const status = response.statusCode ?? 0
  expect(status !== 404 && status < 500, `GET ${url}: ${status} ${response.statusMessage}`)
}
