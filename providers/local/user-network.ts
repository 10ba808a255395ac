// The network of a rootless lab: the same as root's, but in the user's namespaces. This machine's network is unchanged.
import { absent, present } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import type { LabLayout } from '../../engine/state/layout.ts'
import { type NetworkRecord, readRecord } from '../../engine/state/subnet.ts'
import { runLocalScript } from './command.ts'
import { labNames, type NetworkSpec } from './names.ts'
import { closeNamespace, findNamespace, openNamespace } from './namespaces.ts'
import { createNetworkScript, type NetworkDriver } from './network.ts'
import { hasUplink, startUplink, stopUplink, uplinkGateway } from './uplink.ts'

/** `portsOf` gives the ports of a host that this machine reaches without SSH. */
export function rootlessNetworkDriver(
  spec: NetworkSpec,
  lab: LabLayout,
  portsOf: (host: string) => readonly number[],
): NetworkDriver {
  const listTargets = ({ addresses }: NetworkRecord): readonly string[] =>
    Object.entries(addresses).flatMap(([host, address]) => [22, ...portsOf(host)].map(port => `${address}:${port}`))
  return {
    async read() {
      const record = readRecord(spec.record)
      const namespace = await findNamespace(lab)
      if (!record && !namespace) return absent
      const parts = { namespace: !!namespace, firewall: true, forwarding: true, clients: [] }
      if (!record) return present({ ...parts, subnet: '', addresses: {}, uplink: false, isOwn: true })
      // The uplink is started last, so if it runs, the other parts exist.
      const uplink = namespace !== undefined && (await hasUplink(lab, namespace, listTargets(record)))
      return present({ ...parts, ...record, uplink })
    },
    async make(record) {
      const namespace = await openNamespace(lab)
      const access = { clients: [`${uplinkGateway}/32`], ownsForwarding: false }
      const script = `${createNetworkScript(labNames(spec.lab), record.subnet, access)}\nsysctl -qw net.ipv4.ip_forward=1`
      await runLocalScript(`making the network of lab ${spec.lab}`, sh`${namespace.enter} sh -euc ${script}`)
      await startUplink(lab, namespace, listTargets(record), spec.signal ?? new AbortController().signal)
    },
    async remove() {
      await stopUplink(lab)
      await closeNamespace(lab)
    },
    lock: work => work(),
  }
}
