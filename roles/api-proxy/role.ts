import { defineRole } from '../../engine/play/roles/role.ts'
import { directory } from '../../engine/resources/directory.ts'
import { directoryAbsent } from '../../engine/resources/directory-absent.ts'
import { file } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { apiPort, controlPlaneGroup, isHighlyAvailable, proxyPort } from '../../kube/api/cluster.ts'
import { nodePaths } from '../../kube/kubeadm/config.ts'
import { haproxyPackage } from './package.ts'

const name = 'api-proxy'
const folder = nodePaths().apiProxy
const config = `${folder}/haproxy.cfg`

const unitFile = `[Unit]
Description=HAProxy for the Kubernetes API
After=network.target
Before=kubelet.service

[Service]
Type=notify
ExecStart=/usr/sbin/haproxy -Ws -f ${config}
Restart=always

[Install]
WantedBy=multi-user.target
`

export const apiProxy = defineRole({
  name,
  summary: 'With several control planes, runs HAProxy on each node, which routes to those that are ready.',
  vars: {},
  resources: (_, view) => {
    const { lab } = view
    if (!isHighlyAvailable(lab)) return []
    const servers = lab.hostsOf(controlPlaneGroup).map(name => ({ name, address: lab.addressOf(name) }))
    const data = { lab: lab.name, servers, apiPort, proxyPort }
    const settings = file({ path: config, content: template(new URL('./haproxy.cfg', import.meta.url), data) })
    return [
      haproxyPackage(view),
      directory({ path: folder }),
      settings,
      // No reload: the old process would keep its connections, and no longer check their servers.
      systemdUnit({ name, unitFile, enabled: true, running: true, freshAfter: [settings] }),
    ]
  },
})

export const apiProxyAbsent = defineRole({
  name: 'no-api-proxy',
  summary: 'Removes the proxy when one control plane is left. The package haproxy stays.',
  vars: {},
  resources: () => [systemdUnitAbsent(name), directoryAbsent(folder, { recursive: true })],
})
