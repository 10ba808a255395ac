import { defineRole } from '../../engine/play/role.ts'
import { apiAddressOf } from '../../kube/api/cluster.ts'
import { kubeadmAddon } from '../../kube/kubeadm/addons.ts'

export const proxyModes = ['iptables', 'nftables', 'ipvs']

export const addons = defineRole({
  name: 'addons',
  summary: 'Restores kube-proxy and CoreDNS if they are missing or disabled.',
  vars: {
    /** How kube-proxy routes Services: iptables, nftables or ipvs. */
    proxyMode: 'iptables',
    /** CoreDNS's whole configuration, in place of kubeadm's. */
    corefile: '',
  },
  // CoreDNS reaches the API through the proxy.
  resources: (vars, { lab }) =>
    (['kube-proxy', 'CoreDNS'] as const).map(name => kubeadmAddon(name, apiAddressOf(lab), vars)),
})
