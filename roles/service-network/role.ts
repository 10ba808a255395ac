import { isIPv4 } from 'node:net'
import { defineRole } from '../../engine/play/roles/role.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { file, fileAbsent } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { sh } from '../../engine/shell/sh.ts'
import { overlaps } from '../../engine/state/subnet.ts'
import { serviceNetworkVars, serviceSubnetOf } from '../../kube/nodes/service-subnet.ts'

const { name } = serviceNetworkVars
const path = `/usr/local/sbin/${name}`

export const serviceNetwork = defineRole({
  ...serviceNetworkVars,
  summary: 'Keeps packets to Service addresses from leaving a node.',
  resources({ except }, view) {
    const invalid = except.find(network => !isIPv4(network.replace(/\/([12]?\d|3[0-2])$/, '')))
    if (invalid !== undefined) throw new TypeError(`except has ${invalid}, which is not an IPv4 address or network`)
    const subnet = serviceSubnetOf(view)
    // A cluster from an earlier release or from a backup may have host addresses inside its Service subnet.
    const hosts = view.lab
      .hostsOf('all')
      .flatMap(host => view.lab.addressOf(host).value ?? [])
      .filter(address => isIPv4(address) && overlaps(address, subnet))
    const script = file({ path, mode: '0755', content: template(new URL('filter.sh', import.meta.url), {}) })
    const unitFile = renderUnit(subnet, [...except, ...hosts])
    return [script, systemdUnit({ name, unitFile, enabled: true, running: true, freshAfter: [script] })]
  },
})

/** Prints the Service subnet that a node filters, or nothing. */
export const filteredSubnetScript = sh`awk '/^ExecStart=/ { print $3 }' /etc/systemd/system/${name}.service 2>/dev/null || :`

const renderUnit = (subnet: string, except: readonly string[]): string => `[Unit]
Description=Keep packets to Service addresses on this node
After=network-online.target nftables.service
Before=kubelet.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=${[path, 'start', subnet, ...except].join(' ')}
ExecStop=${path} stop

[Install]
WantedBy=multi-user.target
`

export const serviceNetworkAbsent = (): readonly AnyResource[] => [systemdUnitAbsent(name), fileAbsent(path)]
