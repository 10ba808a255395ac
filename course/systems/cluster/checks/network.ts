import { BlockList } from 'node:net'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../../engine/play/steps/hosts.ts'
import { counted } from '../../../../engine/report/text.ts'
import { type Node, type Pod, refOf, type Service } from '../../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { nodeReadiness, podReadiness } from '../../../../kube/api/readiness.ts'
import { flannelPods } from '../../../../kube/nodes/pod-network.ts'
import { dnsServiceAddress } from '../../../../kube/nodes/service-subnet.ts'
import { addons } from '../../../../roles/addons/role.ts'
import { untilRules } from '../../../../systems/ingress/load-balancer-checks.ts'
import { inSandbox, type Sandbox } from '../../../../systems/sandbox.ts'
import { formatSeconds, kinds, type Lesson, nodesOf } from '../../lessons/checks/lesson.ts'
import { statusHint } from './etcd.ts'
import { ensureClientPod, ensureWeb, getFromClient, nameOf, port, readInPod, replicas, startPod } from './web.ts'

/** The Service `kubernetes` has the first address of the Service subnet, which is at least a /24. */
export async function readServiceAddresses(reader: Pick<ClusterReader, 'get'>): Promise<{ api: string; dns: string }> {
  const service = await reader.get<Service>({ ...kinds.service, namespace: 'default', name: 'kubernetes' })
  const api = service?.spec.clusterIP
  expect(api !== undefined, 'the Service kubernetes is missing', statusHint)
  return { api, dns: dnsServiceAddress(`${api}/24`) }
}

export const serviceLoadBalancing: Lesson = {
  id: 'S4-15',
  title: 'kube-proxy spreads the connections to a Service over its pods',
  async look(sandbox) {
    const { pods, clusterIP } = await ensureWeb(sandbox)
    let counts: readonly number[] = []
    await sandbox.until('responses from all pods', async () => {
      const responses = await getFromClient(sandbox, Array(30).fill(`http://${clusterIP}:${port}`))
      counts = pods.map(pod => responses.filter(response => response === nameOf(pod)).length)
      return counts.includes(0) ? `its pods answered ${counts.join(', ')} requests` : true
    })
    return `mode ${proxyModeOf(sandbox.run)}: the pods answered ${counts.join(', ')} of 30 requests to ${clusterIP}`
  },
}

const proxyModeOf = (run: Run): string => run.view(sharedTarget).varsOf(addons).proxyMode

export const proxyRules = (run: Run): Lesson => ({
  id: 'S4-15-rules',
  title: "Every node has iptables rules that route to a Service's pods",
  ...(proxyModeOf(run) !== 'iptables' && { skip: `kube-proxy is in mode ${proxyModeOf(run)}` }),
  async look(sandbox) {
    const { pods } = await ensureWeb(sandbox)
    await untilRules(sandbox, replicas)
    return `${run.lab.groups.get('cluster')?.join(', ')}: to ${pods.map(({ status }) => status.podIP).join(', ')}`
  },
})

export const podNetwork: Lesson = {
  id: 'S4-17',
  title: 'Pods reach each other without NAT, and by the name of a Service after a replacement',
  async look(sandbox) {
    const frontend = await ensureClientPod(sandbox)
    const podAffinityTerm = { labelSelector: { matchLabels: { app: 'client' } }, topologyKey: 'kubernetes.io/hostname' }
    const hasOtherNode = nodesOf((await ensureWeb(sandbox)).pods).length > 1
    const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [podAffinityTerm] } }
    await sandbox.create(kinds.service, 'backend', { spec: { selector: { app: 'backend' }, ports: [{ port }] } })
    async function callNewBackend(): Promise<Pod> {
      const backend = await startPod(sandbox, 'backend', hasOtherNode ? { affinity } : {})
      const urls = [backend.status.podIP, 'backend'].map(host => `http://${host}:${port}/peer`)
      let sources: readonly string[] = []
      await sandbox.until('responses from backend', async () => {
        sources = await getFromClient(sandbox, urls)
        return true
      })
      const keepsSourceAddress =
        sources.length === urls.length && sources.every(source => source === frontend.status.podIP)
      expect(keepsSourceAddress, `backend sees ${frontend.status.podIP} as ${sources.join(' and ')}`)
      return backend
    }
    const first = await callNewBackend()
    await sandbox.deletePod('backend')
    const second = await callNewBackend()
    const describePod = ({ spec, status }: Pod) => `${status.podIP} on ${spec.nodeName}`
    return `${describePod(first)}, then its successor ${describePod(second)}, saw the client as ${describePod(frontend)}, by address and by name`
  },
}

const dnsPods = { namespace: 'kube-system', labelSelector: 'k8s-app=kube-dns' }

const readyDnsPods = async ({ writer }: Sandbox): Promise<readonly Pod[]> =>
  (await writer.list<Pod>(kinds.pod, dnsPods)).filter(pod => podReadiness(pod).ready)

async function expectTwoDnsPods(sandbox: Sandbox): Promise<readonly [Pod, ...Pod[]]> {
  const [first, ...others] = await readyDnsPods(sandbox)
  expect(first !== undefined && others.length > 0, `${first ? 'one' : 'no'} pod of CoreDNS is ready`, statusHint)
  return [first, ...others]
}

/** The lines of `toolbox lookup` that do not have the expected result. */
export const findWrongLookups = (expected: Readonly<Record<string, string>>, output: string): readonly string[] =>
  Object.entries(expected).flatMap(([name, result]) => {
    const line = output.split('\n').find(line => line.startsWith(`${name} `))
    return line?.endsWith(` ${result}`) ? [] : (line ?? `${name}: no answer`)
  })

async function lookUp(sandbox: Sandbox, expected: Readonly<Record<string, string>>): Promise<true | string> {
  await ensureClientPod(sandbox)
  return findWrongLookups(expected, await sandbox.exec('client', 'lookup', ...Object.keys(expected))).join('; ') || true
}

/** A name that ends with a dot is not tried in the search domains, so no query leaves the cluster. */
const apiName = 'kubernetes.default.svc.cluster.local.'

export const dns: Lesson = {
  id: 'S4-20',
  title: 'CoreDNS resolves a Service by all four forms of its name',
  async look(sandbox) {
    const { length } = await expectTwoDnsPods(sandbox)
    const { clusterIP } = await ensureWeb(sandbox)
    const { api, dns } = await readServiceAddresses(sandbox.writer)
    const domain = `${sandbox.namespace}.svc.cluster.local.`
    const names = ['web', `web.${sandbox.namespace}`, `web.${sandbox.namespace}.svc`, `web.${domain}`]
    // The short names come second, because the resolver forwards them upstream if they are not found.
    await sandbox.until('the full name', () => lookUp(sandbox, { [`web.${domain}`]: clusterIP }))
    const forms = Object.fromEntries(names.map(name => [name, clusterIP]))
    await sandbox.until('all names', () =>
      lookUp(sandbox, { ...forms, [apiName]: api, [`missing.${domain}`]: 'no such host' }),
    )
    const resolver = await readInPod(sandbox, 'client', 'read', '/etc/resolv.conf')
    expect(resolver.includes(`nameserver ${dns}`), `the pod's resolv.conf: ${resolver}`)
    return `${length} replicas at ${dns}: ${names.join(', ')} are ${clusterIP}; kubernetes is ${api}; an unknown name is not found`
  },
}

export const lostDnsReplica: Check = {
  id: 'S4-20-replica',
  title: 'Names resolve while a pod of CoreDNS is replaced',
  look: run =>
    inSandbox(run, 'dns', async sandbox => {
      const pods = await expectTwoDnsPods(sandbox)
      const expected = { [apiName]: (await readServiceAddresses(sandbox.writer)).api }
      await sandbox.until('a first answer', () => lookUp(sandbox, expected))
      await sandbox.writer.delete(refOf(pods[0]))
      let lookups = 0
      const seconds = await sandbox.until('a replacement CoreDNS pod', async () => {
        const isGone = !(await sandbox.writer.get(refOf(pods[0])))
        const failure = await lookUp(sandbox, expected)
        expect(failure === true, `after ${counted(lookups++, 'good lookup')}: ${failure}`)
        return isGone && (await readyDnsPods(sandbox)).length >= pods.length ? true : 'it is not ready yet'
      })
      return `${nameOf(pods[0])} was replaced in ${formatSeconds(seconds)}; ${counted(lookups, 'lookup')} meanwhile, none failed`
    }),
}

/** Each node needs a ready pod of Flannel, and a subnet that holds the addresses of its pods and of no others. */
export function checkSubnets(nodes: readonly Node[], flannel: readonly Pod[], pods: readonly Pod[]): string {
  for (const node of nodes) {
    const name = nameOf(node)
    const hasFlannel = flannel.some(pod => pod.spec.nodeName === name && podReadiness(pod).ready)
    expect(
      hasFlannel && nodeReadiness(node).ready,
      `${name}: ${nodeReadiness(node).why || 'Flannel is not ready'}`,
      statusHint,
    )
    const [network, bits] = node.spec.podCIDR?.split('/') ?? []
    expect(network !== undefined, `${name} has no subnet for pods`)
    const subnet = new BlockList()
    subnet.addSubnet(network, Number(bits))
    for (const { spec, status } of pods) {
      const isInside = subnet.check(status.podIP ?? '')
      const summary = `${status.podIP} on ${spec.nodeName} is ${isInside ? 'in' : 'outside'} ${node.spec.podCIDR} of ${name}`
      expect(isInside === (spec.nodeName === name), summary)
    }
  }
  return `Flannel is ready on ${nodes.map(node => `${nameOf(node)} ${node.spec.podCIDR}`).join(', ')}`
}

export const cni: Lesson = {
  id: 'S4-21',
  title: 'The CNI plugin gives each node a subnet, and connects their pods',
  async look(sandbox) {
    const [{ pods }, from] = await Promise.all([ensureWeb(sandbox), ensureClientPod(sandbox)])
    const where = { namespace: flannelPods.namespace, labelSelector: flannelPods.selector }
    const [nodes, flannel] = [
      await sandbox.writer.list<Node>(kinds.node),
      await sandbox.writer.list<Pod>(kinds.pod, where),
    ]
    const subnets = checkSubnets(nodes, flannel, [from, ...pods])
    const urls = pods.map(({ status }) => `http://${status.podIP}:${port}`)
    await sandbox.until('responses from all pods', async () => {
      const responses = await getFromClient(sandbox, urls)
      return String(responses) === String(pods.map(nameOf)) ? true : `${urls.join(', ')} answer ${responses.join(', ')}`
    })
    return `${subnets}; a pod on ${from.spec.nodeName} reaches pods on ${nodesOf(pods).join(', ')}`
  },
}
