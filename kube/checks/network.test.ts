import { Duplex } from 'node:stream'
import { describe, expect, test } from 'vitest'
import { unreachable } from '../../engine/connection/failures.ts'
import { present } from '../../engine/resource/resource.ts'
import type { ClusterReader, ListOptions } from '../api/reader.ts'
import { checkNetwork } from './network.ts'

const nodes = ['cp', 'worker1', 'worker2']
const service = '10.96.0.10'
const conditions = [{ type: 'Ready', status: 'True' }]

/** In the format of /proc/net/route. */
const route = (link: string, range: number) => `${link}\t000${range}F40A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0`
const heading = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT'

/** As ssh2 reports that sshd could not connect. */
const failure = (why: string) => new Error(`(SSH) Channel open failure: ${why}`)

/** A DNS server that sends only the header of its response (RFC 1035, 4.1.1). */
const server = (code: number): Duplex =>
  new Duplex({
    read: () => undefined,
    write(_, __, done) {
      this.push(Buffer.of(0, 12, 0, 1, 0x85, code, 0, 1, 0, code === 0 ? 1 : 0, 0, 0, 0, 0))
      done()
    },
  })

interface Lab {
  readonly hosts?: readonly string[]
  /** Nodes with a DNS server. */
  readonly dns?: readonly string[]
  /** Routes in place of the right ones. */
  readonly routes?: Readonly<Record<string, readonly string[]>>
  /** An error, or the response code, for a request to a node's server or to `service`. */
  readonly reply?: (from: string, to: string) => Error | number | false
  readonly withoutAgents?: string
  readonly hasPolicy?: boolean
}

function check({ hosts = nodes, dns = ['cp', 'worker1'], routes, reply, withoutAgents, hasPolicy }: Lab) {
  const addressOn = (node: string) => `10.244.${nodes.indexOf(node)}.2`
  const endpoints = dns.map(nodeName => ({ addresses: [addressOn(nodeName)], nodeName, conditions: { ready: true } }))
  const lists: Record<string, readonly object[]> = {
    Node: nodes.map((name, at) => ({
      metadata: { name },
      spec: { podCIDR: `10.244.${at}.0/24` },
      status: { conditions },
    })),
    Pod: nodes.flatMap(nodeName => (nodeName === withoutAgents ? [] : { spec: { nodeName }, status: { conditions } })),
    EndpointSlice: [{ endpoints }],
    NetworkPolicy: [{ spec: { podSelector: hasPolicy ? {} : { matchLabels: { app: 'other' } } } }],
  }
  const reader = {
    list: async ({ kind }: { kind: string }, _: ListOptions) => lists[kind],
    get: async () => ({ spec: { clusterIP: service } }),
  }
  const tableOf = (host: string) =>
    routes?.[host] ?? nodes.map((node, range) => route(node === host ? 'cni0' : 'flannel.1', range))
  async function connect(from: string, address: string): Promise<Duplex> {
    const result = reply?.(from, nodes.find(node => addressOn(node) === address) ?? address) || 0
    if (result instanceof Error) throw result
    return server(result)
  }
  const read = async (host: string) => present([heading, ...tableOf(host)].join('\n'))
  return checkNetwork({ read, connect }, reader as unknown as ClusterReader, hosts)
}

const timedOut = failure('Connection timed out')

describe.concurrent('no fault', () => {
  test.each<[string, Lab]>([
    ['on a healthy lab', {}],
    ['on one host', { hosts: ['cp'], dns: ['cp'] }],
    ['if SSH is lost', { reply: from => unreachable(from, 'timed out') }],
    ['from a host that is left out', { hosts: ['cp'], reply: (_, to) => to !== 'cp' && timedOut }],
    ['if a policy keeps other nodes from the DNS', { hasPolicy: true, reply: (from, to) => from !== to && timedOut }],
  ])('%s', async (_, lab) => {
    expect(await check(lab)).toEqual({ faults: [], unready: [] })
  })

  test('if sshd does not forward, but that node is named', async () => {
    const reply = (from: string) => from === 'worker1' && failure('open failed')
    expect(await check({ reply })).toEqual({ faults: [], unready: [], withoutForwarding: ['worker1'] })
  })

  test('if a request fails once', async () => {
    const seen = new Set<string>()
    const reply = (from: string, to: string) => seen.size < seen.add(from + to).size && timedOut
    expect(await check({ reply })).toEqual({ faults: [], unready: [] })
  })

  test('from a node whose agents are starting', async () => {
    const lab = { withoutAgents: 'worker2', routes: { worker2: [] } }
    expect(await check(lab)).toEqual({ faults: [], unready: ['worker2'] })
  })
})

test.concurrent.each<[string, Lab, object]>([
  [
    'flannel.1 is down',
    { routes: { worker2: [route('cni0', 2)] } },
    { faults: [{ node: 'worker2', why: 'has no route to the pods of cp, worker1' }] },
  ],
  [
    'a bridge is that of a deleted Node',
    { routes: { cp: [route('cni0', 7)] } },
    {
      faults: [
        { node: 'cp', why: 'still has the pod addresses of a deleted Node, 10.244.7.0/24', hasStaleBridge: true },
      ],
    },
  ],
  [
    'VXLAN is dropped between two nodes',
    { reply: (from, to) => from === 'worker2' && to !== 'worker1' && timedOut },
    { faults: [{ node: 'worker2', why: 'cannot reach the pods of cp: Connection timed out', peer: 'cp' }] },
  ],
  [
    'iptables was flushed',
    { reply: (from, to) => from === 'cp' && to === service && timedOut },
    { faults: [{ node: 'cp', why: 'cannot reach Services: Connection timed out' }] },
  ],
  [
    'the Corefile has another zone',
    { reply: () => 5 },
    { dns: 'CoreDNS on cp does not resolve kubernetes.default.svc.cluster.local: it answers REFUSED' },
  ],
  [
    'the DNS Service targets a closed port',
    { reply: () => failure('Connection refused') },
    { dns: expect.stringContaining('Connection refused') },
  ],
  ['CoreDNS is scaled to 0', { dns: [] }, { dns: 'the Service kube-dns has no ready endpoint' }],
])('%s', async (_, lab, state) => {
  expect(await check(lab)).toEqual({ faults: [], unready: [], ...state })
})
