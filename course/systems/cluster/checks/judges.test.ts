import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { partialRun } from '../../../../engine/play/testing/partial-run.ts'
import { present, unknown } from '../../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../../engine/testing/needs.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import type { Event, Node, Pod } from '../../../../kube/api/objects.ts'
import { parseMembers } from '../../../../kube/control-plane/etcd.ts'
import { recordedEtcd } from '../../../../kube/control-plane/testing/recorded.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { checkRights } from './api.ts'
import { checkTakeover } from './availability.ts'
import { checkSnapshot } from './backup.ts'
import { checkCertificates, listScript, parseCertificates } from './certificates.ts'
import { checkEncryption, checkMembers, checkTopology, type EtcdClient, healthyMembers, quorumOf } from './etcd.ts'
import { checkSubnets, findWrongLookups } from './network.ts'
import { checkNamespaces, compareKubelet, parseContainers } from './nodes.ts'
import { checkLimits, missingSteps } from './workloads.ts'

suiteNeeds('openssl')

const recorded = (name: string) =>
  parseMembers(readFileSync(new URL(`../../../../kube/control-plane/fixtures/${name}.txt`, import.meta.url), 'utf8'))

describe('the members of etcd', () => {
  const [healthy, hosts] = [recorded('etcd-healthy'), ['cp', 'cp2', 'cp3']]
  const votes = (...ids: readonly string[]) => ids.map(id => `"Leader" : ${BigInt(`0x${id}`)}\n`).join('\n')
  const [cp, cp2] = ['b71f75320dc06a6c', '23284278a2d8a0e6']

  test('agree on a leader, whose id is too large for a number', () => {
    expect(checkMembers(hosts, healthy, votes(cp, cp, cp))).toBe(
      '3 of 3 members are healthy, the quorum is 2, cp leads',
    )
  })

  test.each([
    ['two leaders', hosts, healthy, votes(cp, cp2, cp), 'leader: cp,cp2'],
    ['no leader', hosts, healthy, votes('0', '0', '0'), 'leader: none'],
    ['a silent member', hosts, healthy, votes(cp, cp), '2 members report'],
    ['a host that is no member', [...hosts, 'cp4'], healthy, votes(cp, cp, cp), 'their hosts cp,cp2,cp3,cp4'],
  ])('fail with %s', (_, hosts, members, status, saw) => {
    expect(() => checkMembers(hosts, members, status)).toThrow(saw)
  })

  test('are asked again if their list times out', async () => {
    const answers = [unknown('cp: Error: context deadline exceeded'), present(recordedEtcd('healthy'))]
    const run = partialRun({
      signal: new AbortController().signal,
      view: () => ({ lab: { hostsOf: () => hosts } }),
      reach: () => ({
        readOn: async () => answers.shift() ?? expect.unreachable('a third request'),
        waiting: () => undefined,
      }),
    })
    expect(await healthyMembers(run)).toEqual(healthy)
  })

  test('have a quorum of more than half', () => {
    expect([1, 2, 3, 4, 5, 7].map(quorumOf)).toEqual([1, 2, 2, 3, 3, 4])
  })
})

describe("etcd's topology", () => {
  const members = recorded('etcd-healthy')
  const addresses = members.map(({ address }) => address)
  const clientOf = (host: string, used: readonly string[], more: Partial<EtcdClient> = {}): EtcdClient => ({
    host,
    command: [
      '--etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt',
      `--etcd-servers=${used.map(address => `https://${address}:2379`)}`,
    ],
    hasEtcdPod: false,
    peers: used.map(address => `${address}:2379`),
    ...more,
  })

  test('passes for stacked and for external members', () => {
    const stacked = clientOf('cp', ['127.0.0.1'], { hasEtcdPod: true })
    expect(checkTopology(false, members, [stacked])).toMatch(/^stacked on cp, cp2, cp3;/)
    expect(checkTopology(true, members, [clientOf('api', addresses)])).toMatch(/^external .* no pod of etcd on api;/)
  })

  test.each([
    [true, clientOf('api', addresses, { hasEtcdPod: true }), 'api has a pod of etcd'],
    [true, clientOf('cp', addresses), 'cp is a member'],
    [true, clientOf('api', addresses.slice(1)), 'uses https://127.0.0.1:2379,https://127.0.0.3:2379, not'],
    [true, clientOf('api', addresses, { peers: ['127.0.0.1:2379'] }), 'no connection to 127.0.0.2, 127.0.0.3'],
    [true, clientOf('api', addresses, { command: clientOf('api', addresses).command.slice(1) }), 'no certificate'],
    [false, clientOf('cp', ['127.0.0.1']), 'cp has no pod of etcd'],
  ])('fails (external: %s, case %#)', (isExternal, client, saw) => {
    expect(() => checkTopology(isExternal, members, [client])).toThrow(saw)
  })
})

test('a Secret counts as encrypted only with the prefix, without its text, and beside a readable ConfigMap', () => {
  const [plain, sealed] = ['"Value" : "k8s\\x00 sesame"', '"Value" : "k8s:enc:secretbox:v1:key1:\\x9a:x"']
  expect(checkEncryption('sesame', sealed, plain)).toContain('k8s:enc:secretbox:v1:key1:...')
  expect(() => checkEncryption('sesame', plain, plain)).toThrow('in plain text')
  expect(() => checkEncryption('sesame', '"Count" : 0', plain)).toThrow('no encrypted value')
  expect(() => checkEncryption('sesame', sealed, '"Count" : 0')).toThrow('would prove nothing')
})

test('a snapshot must have a status, keys, and the revision that etcd had', () => {
  const output = 'Snapshot saved at etcd.db\nServer version 3.6.0\n5c1e0a2f, 812, 340, 2.9 MB, 3.6.0'
  expect(checkSnapshot(output, 812)).toBe('hash 5c1e0a2f, revision 812, 340 keys, 2.9 MB')
  expect(() => checkSnapshot(output, 813)).toThrow('etcd was at revision 813')
  expect(() => checkSnapshot(output, Number.NaN)).toThrow('etcd was at revision')
  expect(() => checkSnapshot(output.replace('340', '0'), 1)).toThrow('0 keys')
  expect(() => checkSnapshot('Snapshot saved', 1)).toThrow('no status')
})

test('rights that are missing and rights that are too many both fail', () => {
  const editor = ['list pods', 'read Secrets', 'create Deployments']
  const rights = { nobody: [], viewer: ['list pods'], editor, admin: [...editor, 'bind roles'] }
  expect(checkRights(rights)).toMatch(/^nobody: nothing; viewer: list pods;/)
  expect(() => checkRights({ ...rights, viewer: ['read Secrets'] })).toThrow(
    'viewer cannot list pods; viewer can read Secrets',
  )
})

test('a takeover needs another host, within two terms of the Lease', () => {
  const at = (second: number) => new Date(second * 1000).toISOString()
  const lease = (holderIdentity: string, second: number) =>
    ({ holderIdentity, leaseDurationSeconds: 15, acquireTime: at(second), renewTime: at(second + 2) }) as const
  const takeover = (holder: string, second: number) => checkTakeover('it', lease('cp1_a', 0), lease(holder, second))
  expect(takeover('cp2_b', 19)).toBe('it: cp1 -> cp2 17 s after the last renewal')
  expect(() => takeover('cp2_b', 33)).toThrow('31 s after')
  expect(() => takeover('cp1_b', 19)).toThrow('cp1 -> cp1')
})

test("a kubelet is compared with the defaults, and with the inventory's values in their place", () => {
  const config = {
    address: '0.0.0.0',
    port: 10250,
    cgroupDriver: 'systemd',
    clusterDNS: ['10.96.0.10'],
    maxPods: 110,
    authentication: { anonymous: { enabled: false }, webhook: { enabled: true } },
    authorization: { mode: 'Webhook' },
    containerRuntimeEndpoint: 'unix:///run/containerd/containerd.sock',
  }
  expect(compareKubelet(config, {}, '10.96.0.10')).toEqual([])
  expect(compareKubelet(config, { maxPods: 50 }, '10.96.0.10')).toEqual(['maxPods is 110, not 50'])
  expect(compareKubelet({ ...config, authentication: { anonymous: { enabled: true } } }, {}, '10.96.0.10')).toEqual([
    'authentication.anonymous.enabled is true, not false',
    'authentication.webhook.enabled is not set, not true',
  ])
})

test("a pod's containers share network and IPC with each other, and nothing with the node", () => {
  const judge = (...spaces: readonly string[]) => {
    const [host, pause, client, server] = parseContainers(
      spaces.map(each => `id,it,overlay,max,max 1,${each}`).join('\n'),
    )
    return checkNamespaces({ host, pause, client, server } as Parameters<typeof checkNamespaces>[0])
  }
  expect(judge('0 0 0 0', '1 1 1 1', '1 1 2 2', '1 1 3 3')).toContain('share net and ipc with pause')
  expect(() => judge('0 0 0 0', '1 1 1 1', '1 1 1 2', '1 1 1 3')).toThrow('share net and ipc and pid')
  expect(() => judge('0 0 0 0', '1 1 1 1', '1 1 2 2', '1 1 2 3')).toThrow('their own mnt')
  expect(() => judge('0 0 0 0', '0 1 1 1', '0 1 2 2', '0 1 3 3')).toThrow('shares net with its node')
})

test('every pod needs every event', () => {
  const steps = ['ScalingReplicaSet web', 'SuccessfulCreate set', 'Scheduled a', 'Pulled a', 'Created a', 'Started a']
  const events = steps
    .map(step => step.split(' '))
    .map(([reason, name]) => ({ reason, involvedObject: { name } }) as Event)
  expect(missingSteps(events, 'set', ['a'])).toEqual([])
  expect(missingSteps(events.slice(1, -1), 'set', ['a'])).toEqual(['ScalingReplicaSet for web', 'Started for a'])
  expect(missingSteps(events, 'set', ['a', 'b'])).toHaveLength(4)
})

test('limits are wanted of every container, a probe of every pod that runs on', () => {
  const pod = (namespace: string, containers: readonly object[], restartPolicy = 'Always', labels = {}) =>
    ({ metadata: { namespace, name: 'it', labels }, spec: { containers, restartPolicy } }) as unknown as Pod
  const limited = { resources: { limits: { memory: '1Mi' } } }
  const good = [pod('a', [{ ...limited, readinessProbe: {} }, limited]), pod('job', [limited], 'Never')]
  const exempt = [pod('kube-system', [{}], 'Always', { tier: 'control-plane' }), pod('verify-x', [{}])]
  expect(checkLimits([...good, ...exempt])).toMatch(/^2 pods; exempt: 1 of/)
  expect(() => checkLimits([...good, pod('b', [limited, {}])])).toThrow(/^b\/it has no memory limit and no probe$/)
  expect(() => checkLimits([pod('b', [{}], 'Always', { tier: 'control-plane' })])).toThrow('b/it has no')
  expect(() => checkLimits(exempt)).toThrow('no pod to check')
})

test('a lookup is right only with its own result', () => {
  const output = 'web 10.96.0.15\nweb.ns 110.96.0.1\nmissing. lookup missing. on 10.96.0.10:53: no such host'
  expect(findWrongLookups({ web: '10.96.0.15', 'missing.': 'no such host' }, output)).toEqual([])
  expect(findWrongLookups({ 'web.ns': '10.96.0.1', other: '1' }, output)).toEqual([
    'web.ns 110.96.0.1',
    'other: no answer',
  ])
})

test("a pod's address is in its node's subnet and in no other", () => {
  const conditions = [{ type: 'Ready', status: 'True' }]
  const node = (name: string, podCIDR: string) =>
    ({ metadata: { name }, spec: { podCIDR }, status: { conditions } }) as unknown as Node
  const pod = (nodeName: string, podIP = '') =>
    ({ metadata: {}, spec: { nodeName }, status: { podIP, conditions } }) as unknown as Pod
  const [nodes, flannel] = [
    [node('a', '10.244.0.0/24'), node('b', '10.244.1.0/24')],
    [pod('a'), pod('b')],
  ]
  expect(checkSubnets(nodes, flannel, [pod('b', '10.244.1.2')])).toContain('a 10.244.0.0/24, b 10.244.1.0/24')
  expect(() => checkSubnets(nodes, flannel, [pod('a', '10.244.1.2')])).toThrow('outside 10.244.0.0/24')
  expect(() => checkSubnets([node('a', '10.244.0.0/16')], flannel, [pod('b', '10.244.1.2')])).toThrow(
    'is in 10.244.0.0/16',
  )
  expect(() => checkSubnets(nodes, flannel.slice(1), [])).toThrow('a: Flannel is not ready')
})

test("a host's certificates are read without their keys, and judged by signature and date", () => {
  const root = writeFolder()
  const paths = nodePaths(root)
  function issue(name: string, ca?: string): string {
    const file = join(paths.kubernetes, name)
    mkdirSync(dirname(file), { recursive: true })
    const signer = ca ? ['-CA', join(paths.kubernetes, `${ca}.crt`), '-CAkey', join(paths.kubernetes, `${ca}.key`)] : []
    const request = ['req', '-x509', '-newkey', 'ed25519', '-nodes', '-subj', '/CN=it', '-days', '2', ...signer]
    execFileSync('openssl', [...request, '-keyout', `${file}.key`, '-out', `${file}.crt`], { stdio: 'pipe' })
    return readFileSync(`${file}.crt`, 'utf8')
  }
  const [ca, etcdCa] = [issue('pki/ca'), issue('pki/etcd/ca')]
  issue('pki/apiserver-etcd-client', 'pki/etcd/ca')
  const [client, key] = [issue('client', 'pki/ca'), readFileSync(join(paths.kubernetes, 'client.key'), 'utf8')]
  mkdirSync(`${paths.kubelet}/pki`, { recursive: true })
  writeFileSync(`${paths.kubelet}/pki/kubelet-client-current.pem`, client + key)
  writeFileSync(paths.adminConf, `    client-certificate-data: ${btoa(client)}\n    client-key-data: ${btoa(key)}\n`)

  const output = execFileSync('sh', ['-c', listScript(paths)], { encoding: 'utf8' }).trim()
  expect(
    output
      .split('\n')
      .map(line => atob(line.split(' ')[1] ?? ''))
      .join(),
  ).not.toContain('PRIVATE')
  const cp = parseCertificates(output)
  const hosts = new Map([['cp', cp]])
  expect(checkCertificates(hosts, ca)).toMatch(/^5 certificates on cp; until .*kubelet-client-current.pem, admin.conf$/)
  expect(() => checkCertificates(hosts, etcdCa)).toThrow('admin.conf of cp is not signed by pki/ca.crt')
  expect(() => checkCertificates(hosts, ca, new Date(Date.now() + 3 * 86_400_000))).toThrow('of cp expired on')
  expect(() => checkCertificates(hosts, ca, new Date(0))).toThrow('valid only from')
  const foreign = new Map([['pki/etcd/ca.crt', new X509Certificate(issue('other'))]])
  expect(() => checkCertificates(new Map([...hosts, ['cp2', foreign]]), ca)).toThrow('pki/etcd/ca.crt of cp2 is not')
  expect(() => checkCertificates(new Map([['cp', new Map()]]), ca)).toThrow('cp has no certificate')
})
