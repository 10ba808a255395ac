import type { RoleView } from '../../engine/play/roles/role.ts'

/** Variables of the system `ingress`, which the load balancer and the name server read too. */
export const ingressVars = {
  /** Also installed if another system requires it. */
  installed: false,
  /** All names of the lab end with it. */
  domain: 'lab.test',
  /** For HTTP. 30080 is free on a lab without the system `probe`. */
  nodePort: 30083,
  /** When Traefik serves Gateway API: `auto` (if an app needs it), `always` or `never`. */
  gatewayApi: 'auto',
}

export const domainOf = (view: RoleView): string => view.varsOf({ name: 'ingress', vars: ingressVars }).domain
