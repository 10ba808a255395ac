/** Whether the apps' LoadBalancers get their addresses from MetalLB, which they do not need. */
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { listApps, objectsIn } from '../app-objects.ts'
import { isLoadBalancer } from '../service-lb/ports.ts'

/** Whether the lab has MetalLB already. A function, because a restore changes the answer during its run. */
export const keepsMetalLbFact = defineFact<() => boolean>('keeps MetalLB')

export const bringsMetalLb = (objects: readonly AnyObject[]): boolean =>
  objects.some(({ metadata }) => metadata.name === 'ipaddresspools.metallb.io')

/** True if the inventory names `addresses` for them, or if clients may use those that they have. */
export function servesApps(addresses: string, view: RoleView): boolean {
  if (addresses === '' && !view.lab.fact(keepsMetalLbFact).value?.()) return false
  const objects = objectsIn(...listApps(view))
  return objects.some(isLoadBalancer) && !bringsMetalLb(objects)
}
