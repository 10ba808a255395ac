/** The variables of the system `load-balancers`, which `ingress` reads too. */
export const loadBalancersVars = {
  /** Also installs `ingress`, and gives it an address. `false` removes a MetalLB that the lab would keep. */
  installed: false,
  /** `10.20.0.200-10.20.0.210` or `10.20.0.64/28`; empty: ten addresses at the end of the nodes' network, see pool.ts. */
  addresses: '',
}
