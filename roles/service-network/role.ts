import { isIPv4 } from 'node:net'
import { defineRole } from '../../engine/play/role.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { file, fileAbsent } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { serviceSubnet } from '../../kube/nodes/pod-network.ts'

const name = 'service-network'
const path = `/usr/local/sbin/${name}`

export const serviceNetwork = defineRole({
  name,
  summary: 'Keeps packets to Service addresses from leaving a node.',
  vars: {
    /** Addresses or networks in the Service range that belong to machines outside the lab. */
    except: [] as readonly string[],
  },
  resources({ except }) {
    const invalid = except.find(network => !isIPv4(network.replace(/\/([12]?\d|3[0-2])$/, '')))
    if (invalid !== undefined) throw new TypeError(`except has ${invalid}, which is not an IPv4 address or network`)
    const script = file({ path, mode: '0755', content: template(new URL('filter.sh', import.meta.url), {}) })
    return [
      script,
      systemdUnit({ name, unitFile: unitFile(except), enabled: true, running: true, freshAfter: [script] }),
    ]
  },
})

const unitFile = (except: readonly string[]): string => `[Unit]
Description=Keep packets to Service addresses on this node
After=network-online.target nftables.service
Before=kubelet.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=${[path, 'start', serviceSubnet, ...except].join(' ')}
ExecStop=${path} stop

[Install]
WantedBy=multi-user.target
`

export const noServiceNetwork = (): readonly AnyResource[] => [systemdUnitAbsent(name), fileAbsent(path)]
