import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { purge } from '../../engine/resources/apt-get.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file, fileAbsent } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { isHighlyAvailable } from '../../kube/api/cluster.ts'
import { yieldNodePort } from '../../kube/systems/app-ports.ts'
import { haproxyPackage } from '../api-proxy/package.ts'
import { hostsStayFact, originalsKept, type ReplacedFiles, restoreOriginals } from '../base/originals.ts'
import { ingressVars } from './ingress-vars.ts'

/** Port of HAProxy's stats page. */
export const statsPort = 8404

/** NodePorts of the ingress controller. It leaves its default ones to an app that wants them. */
export function nodePorts(view: RoleView): { readonly http: number; readonly https: number } {
  const { nodePort } = view.varsOf({ name: 'ingress', vars: ingressVars })
  const http = nodePort === ingressVars.nodePort ? yieldNodePort(view, nodePort) : nodePort
  return { http, https: yieldNodePort(view, 30443, [http]) }
}

/** Host with the lab's load balancer; undefined if it has none. */
export function loadBalancerHostOf({ lab }: RoleView): string | undefined {
  const [storage] = lab.hostsOf('storage')
  return storage !== undefined && lab.varsOf(storage, loadBalancer).installed ? storage : undefined
}

const folder = '/etc/haproxy'
const config = `${folder}/haproxy.cfg`
/** Marks HAProxy as installed by the lab. Without this file, HAProxy is never removed. */
const markerFile = `${folder}/lab`

export const loadBalancerFiles: ReplacedFiles = {
  role: 'load-balancer',
  paths: [config],
  wasPlayed: `[ -e ${markerFile} ]`,
  // The marker goes before the copies do, or a repeated removal would purge the owner's HAProxy.
  reload: `rm -f ${markerFile}; if systemctl is-active --quiet haproxy; then systemctl reload haproxy; fi`,
}

export const loadBalancer = defineRole({
  name: 'load-balancer',
  summary: 'Spreads HTTP and HTTPS over all nodes of the cluster, without those that do not answer.',
  vars: { installed: false },
  resources: ({ installed }, view) => (installed ? haproxy(view) : [haproxyAbsent(view)]),
})

function haproxy(view: RoleView): readonly AnyResource[] {
  const { lab } = view
  const nodes = lab.hostsOf('cluster').map(name => ({ name, address: lab.addressOf(name) }))
  const settings = file({
    path: config,
    content: template(new URL('./haproxy.cfg', import.meta.url), {
      lab: lab.name,
      nodes,
      ports: { ...nodePorts(view), state: statsPort },
    }),
  })
  return [
    ...originalsKept(view, loadBalancerFiles),
    // The configuration precedes the package, so that HAProxy's first start already uses it.
    directory({ path: folder }),
    file({
      path: markerFile,
      content: `The lab ${lab.name} has installed HAProxy, and removes it with \`installed: false\`.\n`,
    }),
    settings,
    haproxyPackage(view, { starts: ['haproxy'] }),
    systemdUnit({
      name: 'haproxy',
      enabled: true,
      running: true,
      freshAfter: [settings],
      // New nodes are added without closing a connection.
      reload: true,
      validate: `haproxy -c -q -f ${config}`,
    }),
  ]
}

/** Keeps the package if the host had it before the lab, and on a node whose API proxy also runs HAProxy. */
const haproxyAbsent = ({ groups, lab }: RoleView): AnyResource => ({
  ...fileAbsent(markerFile),
  async apply(on) {
    if (lab.fact(hostsStayFact).value && (await restoreOriginals(on, loadBalancerFiles))) return
    if (groups.includes('cluster') && isHighlyAvailable(lab))
      await on.run('systemctl disable --now haproxy', { what: 'stop the load balancer' })
    else await purge(on, ['haproxy'])
    await on.run(`rm -rf ${folder}`, { what: 'remove the settings of HAProxy' })
  },
})
