import { defineRole } from '../../engine/play/roles/role.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { apiAddressOf } from '../../kube/api/cluster.ts'
import { type AddonSettings, kubeadmAddon } from '../../kube/kubeadm/addons.ts'
import { dnsSpread } from '../../kube/kubeadm/dns-spread.ts'
import { Catalog } from '../../kube/manifest/catalog.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import { manifestResources } from '../../kube/manifest/pipeline.ts'
import { upgradeOf } from '../../kube/upgrade/plan.ts'
import { localHostsFact } from '../containerd/drop-ins.ts'

export const proxyModes = ['iptables', 'nftables', 'ipvs']

export const addons = defineRole({
  name: 'addons',
  summary: 'Keeps kube-proxy and CoreDNS running, and gives probes more time on local hosts.',
  vars: {
    /** How kube-proxy routes Services: iptables, nftables or ipvs. */
    proxyMode: 'iptables',
    /** CoreDNS's whole configuration, in place of kubeadm's. */
    corefile: '',
  },
  resources: (vars, { lab, asked }) => [
    lab.fact(localHostsFact).value && probeTimeouts(lab.name),
    // CoreDNS reaches the API through kube-proxy.
    kubeProxy(apiAddressOf(lab), vars),
    kubeadmAddon('CoreDNS', apiAddressOf(lab), vars),
    dnsSpread({
      expected: asked.limited ? [] : lab.hostsOf('cluster'),
      areDrained: upgradeOf({ lab }) !== undefined,
    }),
  ],
})

/** Has its own catalog, because the plan trusts its checks less if the lab's objects include a mutating policy. */
export const probeTimeouts = (lab: string): readonly AnyResource[] =>
  manifestResources(new Catalog(lab, [readFolder('slow-hosts', {})]))

type Addon = ReturnType<typeof kubeadmAddon>

const objectsRef = { kind: 'addon-objects', id: 'kube-proxy' }

/** Runs before the network repair: without its RBAC binding, kube-proxy is Ready but writes no rules on restart. */
export function kubeProxyObjects(apiAddress: Late<string>, settings: AddonSettings): Addon {
  const addon = kubeadmAddon('kube-proxy', apiAddress, settings)
  return {
    ...addon,
    ...objectsRef,
    diff: (current, will) =>
      current.is === 'present' && current.state.missing.length > 0 ? addon.diff(current, will) : [],
  }
}

/** Its diff omits the objects that `kubeProxyObjects` creates, so the plan lists them only once. */
export function kubeProxy(apiAddress: Late<string>, settings: AddonSettings): Addon {
  const addon = kubeadmAddon('kube-proxy', apiAddress, settings)
  const becomesReady = [{ attribute: 'ready', before: false, after: true }]
  return { ...addon, diff: (current, will) => (will.change(objectsRef) ? becomesReady : addon.diff(current, will)) }
}
