import { defineRole } from '../../engine/play/roles/role.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { domainOf } from '../load-balancer/ingress-vars.ts'
import { loadBalancerHostOf } from '../load-balancer/role.ts'

const unit = 'name-server'

export const nameServer = defineRole({
  name: 'name-server',
  summary: "Answers for every name below the lab's domain with the address of the load balancer.",
  vars: { installed: false },
  resources({ installed }, view) {
    if (!installed) return [systemdUnitAbsent(unit)]
    const { lab, host } = view
    const [worker = host] = lab.hostsOf('workers')
    return [
      // Not the package dnsmasq, whose own service would also serve DNS on this host's network.
      aptPackages(['dnsmasq-base']),
      systemdUnit({
        name: unit,
        unitFile: template(new URL('./name-server.service', import.meta.url), {
          domain: domainOf(view),
          listen: lab.addressOf(host),
          address: lab.publicAddressOf(loadBalancerHostOf(view) ?? worker),
        }),
        enabled: true,
        running: true,
      }),
    ]
  },
})
