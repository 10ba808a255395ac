import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import type { KubeObject, Service } from '../../kube/api/objects.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { skipWithoutSpareWorker } from '../../kube/checks/hosts.ts'
import type { CheckedLab } from '../../kube/systems/system.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { checkNodeFailover, publishAt } from '../ingress/load-balancer-checks.ts'
import { inSandbox } from '../sandbox.ts'
import { ingressEndpoint } from '../site-address.ts'
import { isAnnounced, isInRanges } from './pool.ts'
import type { loadBalancersVars } from './vars.ts'

const limitSeconds = 120

/** MetalLB's ServiceL2Status, which names the node that announces a Service. */
interface Announcement extends KubeObject {
  readonly status?: { readonly node?: string; readonly serviceName?: string }
}

interface AddressPool extends KubeObject {
  readonly spec: { readonly addresses: readonly string[] }
}

const service = { apiVersion: 'v1', kind: 'Service' }
const showService = ({ metadata: { namespace, name } }: KubeObject): string => `${namespace}/${name}`

type Lab = Pick<CheckedLab<typeof loadBalancersVars>, 'run' | 'vars'>

/** Only `installed` puts the ingress controller behind MetalLB. */
const announcesIngress = ({ run, vars }: Lab): boolean =>
  vars.installed && isAnnounced(vars.addresses, run.view(sharedTarget).lab)

export const checks = (lab: Lab): readonly Check[] =>
  announcesIngress(lab) ? [hasAddress, exposedServices] : [servesService]
export const disruptiveChecks = (lab: Lab): readonly Check[] =>
  announcesIngress(lab) ? [skipWithoutSpareWorker(lab.run, addressMoves)] : []

const servesService: Check = {
  id: 'S3-10',
  title: 'A Service of type LoadBalancer gets an address, and answers there',
  look: run =>
    inSandbox(run, 'address', async sandbox => {
      await sandbox.createPod('app', { container: { readinessProbe: { httpGet: { path: '/', port: 8080 } } } })
      const ports = [{ port: 80, targetPort: 8080 }]
      await sandbox.create(service, 'app', { spec: { type: 'LoadBalancer', selector: { app: 'app' }, ports } })
      await sandbox.createPod('client')
      await Promise.all([sandbox.untilReady('app'), sandbox.untilReady('client')])
      let address: string | undefined
      await sandbox.until('the address of the load balancer', async () => {
        address = (await sandbox.writer.get<Service>(sandbox.ref(service, 'app')))?.status.loadBalancer?.ingress?.[0]
          ?.ip
        if (!address) return 'MetalLB has assigned none'
        return sandbox.exec('client', 'get', `http://${address}/`).then(
          () => true,
          ({ message }: Error) => message,
        )
      })
      return `a pod reaches ${address}`
    }),
}

/** Address of the ingress controller's Service, and the node that announces it. */
async function untilAnnounced(run: Run): Promise<{ readonly address: string; readonly node: string }> {
  const reader = await clusterOf(run)
  let found = { address: '', node: '' }
  await until(run, 'the address of the load balancer', limitSeconds, async () => {
    const ingress = (await reader.get({ ...service, name: 'ingress', namespace: 'ingress' })) as Service | undefined
    const [given] = ingress?.status.loadBalancer?.ingress ?? []
    if (!given?.ip) return 'the Service ingress/ingress has no external address'
    const list = await reader.list<Announcement>({ apiVersion: 'metallb.io/v1beta1', kind: 'ServiceL2Status' })
    const node = list.find(({ status }) => status?.serviceName === 'ingress')?.status?.node
    if (!node) return `no node announces ${given.ip}`
    found = { address: given.ip, node }
    return true
  })
  return found
}

const hasAddress: Check = {
  id: 'S3-10',
  title: 'The load balancer of the cluster has an address from its pool, and answers there',
  look: run =>
    inSandbox(run, 'address', async sandbox => {
      const { address, node } = await untilAnnounced(run)
      const pools = await sandbox.writer.list<AddressPool>({ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool' })
      const ranges = pools.flatMap(({ spec }) => spec.addresses)
      expect(isInRanges(address, ranges), `${address} is not in ${ranges.join(', ') || 'any pool'}`)
      const host = new URL((await ingressEndpoint(run, sandbox.namespace)).url).hostname
      const { url } = await publishAt(sandbox, { host, address })
      return `${address} of ${ranges.join(', ')}, announced by ${node}: 200 for ${url}`
    }),
}

const addressMoves: Check = {
  id: 'S3-10-node',
  title: 'The node that announces the load balancer IP is lost, and another node takes over',
  look: run =>
    inSandbox(run, 'address', async sandbox => {
      const { address, node } = await untilAnnounced(run)
      const worker = run.lab.groups.get('workers')?.find(name => name !== node)
      expect(worker !== undefined, 'there is no other worker')
      const host = new URL((await ingressEndpoint(run, `${sandbox.namespace}-${Date.now()}`)).url).hostname
      const site = await publishAt(sandbox, { host, address, worker })
      return `${address}, ${await checkNodeFailover(sandbox, node, site, 30)}`
    }),
}

const exposedServices: Check = {
  id: 'S3-13',
  title: 'The only Service that is open to the outside is the load balancer of the ingress controller',
  async look(run) {
    const reader = await clusterOf(run)
    const services = await reader.list<Service>(service)
    const servicesOfType = (type: string) => services.filter(({ spec }) => spec.type === type).map(showService)
    // Some applications of a lab deliberately use a NodePort.
    const declared = manifestObjects(run.view(sharedTarget)) as readonly KubeObject[] as readonly Service[]
    const known = declared.filter(({ kind, spec }) => kind === 'Service' && spec.type === 'NodePort').map(showService)
    const [balancers, nodePorts] = [servicesOfType('LoadBalancer'), servicesOfType('NodePort')]
    const summary = `${servicesOfType('ClusterIP').length} of type ClusterIP, ${nodePorts.length} NodePort${nodePorts.length > 0 ? ` (${nodePorts.join(', ')})` : ''}, ${balancers.length} LoadBalancer (${balancers.join(', ')})`
    expect(balancers.join() === 'ingress/ingress' && nodePorts.every(name => known.includes(name)), summary)
    return summary
  },
}
