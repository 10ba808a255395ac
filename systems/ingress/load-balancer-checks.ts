import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { conditionOf, type Node, type Pod } from '../../kube/api/objects.ts'
import { clusterOf, nodeAddresses } from '../../kube/checks/cluster-reader.ts'
import { resolveAt } from '../../kube/checks/dns.ts'
import { skipWithoutSpareWorker, startHosts, stopHost, waitUntilLabReady } from '../../kube/checks/hosts.ts'
import { type ConnectOptions, readBodyPrefix, sendRequest } from '../../kube/checks/http.ts'
import { describeLoad, underLoad } from '../../kube/checks/load.ts'
import { runKubectl } from '../../kube/checks/scene.ts'
import { loadBalancerHostOf, nodePorts } from '../../roles/load-balancer/role.ts'
import { nameServer } from '../../roles/name-server/role.ts'
import { inSandbox, type Sandbox } from '../sandbox.ts'
import { ingressEndpoint } from '../site-address.ts'

const limitMs = 20_000

/** Checks each path to the ingress controller: NodePorts, iptables rules, DNS and HAProxy. */
export const checks = (run: Run): readonly Check[] => [everyNode, netfilter, needsDnsAndHaproxy(run, newApplication)]

export const disruptiveChecks = (run: Run): readonly Check[] => [
  needsDnsAndHaproxy(run, skipWithoutSpareWorker(run, lostNode)),
]

function needsDnsAndHaproxy(run: Run, check: Check): Check {
  const balancer = loadBalancerHostOf(run.view(sharedTarget))
  const installed = balancer !== undefined && run.view(balancer).varsOf(nameServer).installed
  return skipUnless(installed, 'needs the roles name-server and load-balancer', check)
}

const everyNode: Check = {
  id: 'S3-09',
  title: 'Every node serves an application at the NodePorts of the ingress controller',
  look: run =>
    inSandbox(run, 'node-ports', async sandbox => {
      const ports = nodePorts(run.view(sharedTarget))
      const { url, ca, address } = await ingressEndpoint(run, sandbox.namespace)
      await publishAt(sandbox, { host: new URL(url).hostname, address })
      const nodes = nodeAddresses(run)
      for (const [node, address] of nodes)
        await sandbox.until(`the application on ${node}`, async () => {
          const get = async (url: string) => (await sendRequest('GET', url, { address, ca, limitMs, run })).destroy()
          const { statusCode } = await get(withPort(url, ports.https))
          if (statusCode !== 200) return `port ${ports.https} answers with ${statusCode}`
          const { location } = (await get(withPort(url.replace('https:', 'http:'), ports.http))).headers
          return location === url ? true : `port ${ports.http} redirects to ${location}`
        })
      return `${[...nodes.keys()].join(', ')}: 200 at ${ports.https}, a redirect to HTTPS at ${ports.http}`
    }),
}

const withPort = (url: string, port: number): string => url.replace(/\/$/, `:${port}/`)

/** A new Ingress gets DNS and TLS without further configuration. */
const newApplication: Check = {
  id: 'S3-12',
  title: 'A new application has a name and a valid certificate at once',
  look: run =>
    inSandbox(run, 'names', async sandbox => {
      const { summary, ...endpoint } = await publish(sandbox)
      const response = await sendRequest('GET', endpoint.url, { ...endpoint, limitMs, run })
      return `${summary}, ${endpoint.url} answers with ${response.statusCode}: ${await readBodyPrefix(response)}`
    }),
}

type Site = ConnectOptions & { readonly url: string }

/** Starts a pod with a Service and an Ingress, and resolves its hostname by DNS, as an external client does. */
async function publish(sandbox: Sandbox, worker?: string): Promise<Site & { readonly summary: string }> {
  const host = new URL((await ingressEndpoint(sandbox.run, `${sandbox.namespace}-${Date.now()}`)).url).hostname
  const address = await addressOf(sandbox.run, host)
  return { ...(await publishAt(sandbox, { host, address, worker })), summary: `${host} is ${address}` }
}

/** Starts a pod with a Service and an Ingress, and waits until it answers at this address. */
export async function publishAt(
  sandbox: Sandbox,
  { host, address, worker }: { readonly host: string; readonly address: string; readonly worker?: string | undefined },
): Promise<Site> {
  const { run } = sandbox
  const readinessProbe = { httpGet: { path: '/', port: 8080 } }
  await sandbox.createPod('app', { container: { readinessProbe }, ...(worker !== undefined && { nodeName: worker }) })
  await sandbox.create({ apiVersion: 'v1', kind: 'Service' }, 'app', {
    spec: { selector: { app: 'app' }, ports: [{ port: 80, targetPort: 8080 }] },
  })
  const backend = { service: { name: 'app', port: { number: 80 } } }
  await sandbox.create({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress' }, 'app', {
    spec: {
      ingressClassName: 'traefik',
      tls: [{ hosts: [host] }],
      rules: [{ host, http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }],
    },
  })
  await sandbox.untilReady('app')
  const endpoint = { url: `https://${host}/`, address, ca: (await ingressEndpoint(run, 'verify')).ca }
  await sandbox.until(endpoint.url, async () => {
    const response = await sendRequest('GET', endpoint.url, { ...endpoint, limitMs, run })
    response.destroy()
    return response.statusCode === 200 ? true : `status ${response.statusCode}`
  })
  return endpoint
}

/** Resolves a hostname with the lab's DNS server. */
async function addressOf(run: Run, host: string): Promise<string> {
  const balancer = loadBalancerHostOf(run.view(sharedTarget)) ?? ''
  const server = run.ports.addressOf(balancer)
  expect(server !== undefined, `${balancer} is not running`)
  const [address = ''] = await resolveAt(run.ports, server, host).catch((error: Error) => {
    expect(false, `${server} cannot resolve ${host}: ${error.message}`)
    return []
  })
  return address
}

/** One node is powered off, while clients open new connections all the time. */
const lostNode: Check = {
  id: 'S3-11',
  title: 'A node is lost, and applications stay reachable by their names',
  look: run =>
    inSandbox(run, 'names', async sandbox => {
      const [worker, victim] = run.lab.groups.get('workers') ?? []
      expect(victim !== undefined, 'this check needs two workers')
      const endpoint = await publish(sandbox, worker)
      return checkNodeFailover(sandbox, victim, endpoint, 10)
    }),
}

/** Powers a node off under load until it is NotReady, and starts it again. */
export async function checkNodeFailover(
  sandbox: Sandbox,
  victim: string,
  site: Site,
  maxPauseSeconds: number,
): Promise<string> {
  const { run } = sandbox
  try {
    const load = await underLoad(run, site, async () => {
      await stopHost(run, victim)
      await sandbox.until(`${victim} to become NotReady`, async () => {
        const node = (await sandbox.writer.get({ apiVersion: 'v1', kind: 'Node', name: victim })) as Node | undefined
        return conditionOf(node?.status.conditions, 'Ready')?.status === 'True' ? 'it is still Ready' : true
      })
    })
    const summary = `${victim} powered off: ${describeLoad(load)}`
    expect(load.pauseSeconds < maxPauseSeconds, summary)
    return summary
  } finally {
    await startHosts(run)
    await waitUntilLabReady(run)
  }
}

/** Reads the rules as a user would: with iptables-save in kube-proxy's pods. */
const netfilter: Check = {
  id: 'S3-17',
  title: 'Every node has the iptables rules that route a Service to its pods, and they follow its replicas',
  look: run =>
    inSandbox(run, 'rules', async sandbox => {
      const selector = { app: 'web' }
      await sandbox.create(deployment, 'web', {
        spec: { selector: { matchLabels: selector }, template: sandbox.podTemplate('web', ['serve']) },
      })
      await sandbox.create({ apiVersion: 'v1', kind: 'Service' }, 'web', {
        spec: { selector, ports: [{ port: 8080 }] },
      })
      for (const replicas of [1, 3]) {
        await sandbox.writer.patch(sandbox.ref(deployment, 'web'), { spec: { replicas } })
        await untilRules(sandbox, replicas)
      }
      const { http } = nodePorts(run.view(sharedTarget))
      const nodes = [...(await rulesOf(run)).entries()]
      const lacking = nodes.filter(([, rules]) => !rules.some(rule => rule.includes(`--dport ${http} `)))
      expect(lacking.length === 0, `no rule for ${http} on ${lacking.map(([node]) => node).join(', ')}`)
      return `${nodes.map(([node]) => node).join(', ')}: to one pod, to three after scaling; port ${http} to the ingress controller`
    }),
}

/** Waits until the Service `web` has `replicas` pods, and every node's rules route to exactly those. */
export const untilRules = (sandbox: Sandbox, replicas: number): Promise<number> =>
  sandbox.until(`rules for ${replicas} pods`, async () => {
    const pods = await sandbox.writer.list<Pod>(
      { apiVersion: 'v1', kind: 'Pod' },
      { namespace: sandbox.namespace, labelSelector: 'app=web' },
    )
    const expected = pods.flatMap(({ status }) => (status.podIP ? `${status.podIP}:8080` : []))
    if (expected.length !== replicas) return `${expected.length} of ${replicas} pods have an address`
    const target = new RegExp(`"${sandbox.namespace}/web -> ([\\d.:]+)"`)
    for (const [node, rules] of await rulesOf(sandbox.run)) {
      const targets = new Set(rules.flatMap(rule => target.exec(rule)?.[1] ?? []))
      if (targets.size !== replicas || !expected.every(address => targets.has(address)))
        return `${node} forwards to ${[...targets].join(', ') || 'no pod'}, not to ${expected.join(', ')}`
    }
    return true
  })

/** The iptables NAT rules of every node. */
async function rulesOf(run: Run): Promise<ReadonlyMap<string, readonly string[]>> {
  const reader = await clusterOf(run)
  const where = { namespace: 'kube-system', labelSelector: 'k8s-app=kube-proxy' }
  const proxies = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where)
  const read = proxies.map(async ({ metadata: { name }, spec: { nodeName = '' } }) => {
    const args = ['-n', 'kube-system', 'exec', name, '--', 'iptables-save', '-t', 'nat']
    return [nodeName, (await runKubectl(run, args)).split('\n')] as const
  })
  return new Map(await Promise.all(read))
}

const deployment = { apiVersion: 'apps/v1', kind: 'Deployment' }
