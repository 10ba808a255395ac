import { existingAuthority } from '../engine/pki/authority.ts'
import { expect } from '../engine/play/checks.ts'
import { sharedTarget } from '../engine/play/hosts.ts'
import type { Run } from '../engine/play/run.ts'
import type { ConnectOptions } from '../kube/checks/http.ts'
import { domainOf } from '../roles/load-balancer/ingress-vars.ts'

/**
 * URL of an application, such as https://shop.lab.test for `shop`, with a worker's address and the lab's CA. Requests
 * from this machine then depend on neither DNS nor the system's trust store.
 */
export async function siteOf(
  run: Run,
  name: string,
  worker = run.lab.groups.get('workers')?.[0] ?? '',
): Promise<Required<ConnectOptions> & { readonly url: string }> {
  const [address, authority] = [run.ports.addressOf(worker), await existingAuthority(run.stateFolder)]
  expect(address !== undefined, `${worker} is not running`)
  expect(authority !== undefined, 'the lab has no certificate authority')
  return { url: `https://${name}.${domainOf(run.view(sharedTarget))}/`, address, ca: authority.certificate }
}
