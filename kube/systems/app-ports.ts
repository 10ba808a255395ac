/** The NodePorts that apps ask for. A system cannot find them with `systemsOf`, which would call its own `use`. */
import type { RoleView } from '../../engine/play/roles/role.ts'
import { type AnySystem, systemsFact } from './system.ts'

export type AppSystem = AnySystem & { readonly nodePorts?: readonly number[] }

/** `port`, or the next higher one that neither an app nor `reserved` has. */
export function yieldNodePort(view: RoleView, port: number, reserved: readonly number[] = []): number {
  const systems: readonly AppSystem[] = view.lab.fact(systemsFact).value ?? []
  const wanted = systems.flatMap(({ nodePorts = [] }) => nodePorts)
  if (!wanted.includes(port)) return port
  let free = port
  while (wanted.includes(free) || reserved.includes(free)) free++
  return free
}
