import { randomUUID } from 'node:crypto'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../../engine/play/steps/hosts.ts'
import { counted } from '../../../../engine/report/text.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { controlPlaneGroup, pickControlPlane } from '../../../../kube/api/cluster.ts'
import type { Pod } from '../../../../kube/api/objects.ts'
import { clusterOf, NoResponse, until } from '../../../../kube/checks/cluster-reader.ts'
import { requestText } from '../../../../kube/checks/http.ts'
import { kindOf } from '../../../../kube/checks/namespace.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import {
  describeHealth,
  type EtcdMember,
  etcdctlScript,
  etcdHostsOf,
  hasExternalEtcd,
  readMembers,
} from '../../../../kube/control-plane/etcd.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { stringsAt } from '../../../../kube/manifest/references.ts'
import { expectPresent, readerOf } from '../../../../kube/nodes/target.ts'
import * as controlPlane from '../../../../roles/control-plane/vars.ts'
import { kinds, type Lesson } from '../../lessons/checks/lesson.ts'

const clientPort = 2379
const pki = `${nodePaths().kubernetes}/pki`

export const statusHint = 'Find the cause with status.'

export const etcdHosts = (run: Run): readonly string[] => etcdHostsOf(run.view(sharedTarget).lab)

/** The member that the checks query, and never stop. */
export const firstEtcdHost = (run: Run): string => etcdHosts(run)[0] ?? ''

/** `args` are shell text. The default timeouts, 2 and 5 s, are too short for a busy host. */
export const etcdctl = (run: Run, args: string): Promise<string> =>
  outputOf(run, firstEtcdHost(run), `${etcdctlScript}\netcdctl --dial-timeout 30s --command-timeout 30s ${args}`)

/** Throws `NoResponse`, which `until` retries, because a busy member can time out even on the member list. */
export async function membersOf(run: Run): Promise<readonly EtcdMember[]> {
  const result = await readMembers(readerOf(run.reach()), [firstEtcdHost(run)])
  if (result.is === 'unknown') throw new NoResponse(`the members of etcd cannot be read: ${result.why}`, statusHint)
  return expectPresent(result, 'The members of etcd')
}

/** Retries for a while, because one slow response marks a member unhealthy. */
export async function healthyMembers(run: Run, limitSeconds = 30): Promise<readonly EtcdMember[]> {
  let members: readonly EtcdMember[] = []
  await until(run, 'all members of etcd', limitSeconds, async () => {
    members = await membersOf(run)
    return members.every(({ isHealthy }) => isHealthy) ? true : describeHealth(members)
  })
  return members
}

export const quorumOf = (members: number): number => Math.floor(members / 2) + 1

/** `status` is the output of `etcdctl endpoint status --cluster --write-out fields`. */
export function checkMembers(hosts: readonly string[], members: readonly EtcdMember[], status: string): string {
  const names = members.map(({ name }) => name).sort()
  expect(String(names) === String(hosts.toSorted()), `the members are ${names}, their hosts ${hosts}`, 'Run up.')
  const votes = [...status.matchAll(/^"Leader" : (\d+)$/gm)].map(([, id = '']) => BigInt(id).toString(16))
  const leaders = [...new Set(votes)].map(id => members.find(member => member.id === id)?.name)
  const [leader] = leaders
  const isAgreed = votes.length === members.length && leaders.length === 1 && leader !== undefined
  expect(isAgreed, `${votes.length} members report as their leader: ${leaders.map(name => name ?? 'none')}`, statusHint)
  return `${describeHealth(members)}, the quorum is ${quorumOf(members.length)}, ${leader} leads`
}

export const keysIn = (output: string): readonly string[] => output.split('\n').filter(line => line.startsWith('/'))

export const store: Lesson = {
  id: 'S4-06',
  title: 'etcd has a leader, and a key for each object',
  // Starting pods make the members slow.
  alone: true,
  async look(sandbox) {
    const { run } = sandbox
    const members = await healthyMembers(run)
    const status = await etcdctl(run, 'endpoint status --cluster --write-out fields')
    const health = checkMembers(etcdHosts(run), members, status)
    const key = `/registry/pods/${sandbox.namespace}/stored`
    const listKeys = async () => keysIn(await etcdctl(run, 'get --prefix --keys-only /registry/pods/'))
    expect(!(await listKeys()).includes(key), `${key} exists before its pod`)
    // The scheduling gate keeps the pod from starting: only its etcd key is needed.
    await sandbox.createPod('stored', { schedulingGates: [{ name: 'andamio.dev/verify' }] })
    const keys = await listKeys()
    expect(keys.includes(key), `no ${key} among ${counted(keys.length, 'key')}`)
    return `${health}; ${counted(keys.length, 'key')} in /registry/pods, with ${key} since its pod was created`
  },
}

/** How the API server of one control plane uses etcd. */
export interface EtcdClient {
  readonly host: string
  readonly command: readonly string[]
  readonly hasEtcdPod: boolean
  /** `address:port` of its open connections to etcd's client port. */
  readonly peers: readonly string[]
}

export function checkTopology(
  isExternal: boolean,
  members: readonly EtcdMember[],
  clients: readonly EtcdClient[],
): string {
  const endpoints = isExternal ? members.map(({ address }) => address).sort() : ['127.0.0.1']
  for (const { host, command, hasEtcdPod, peers } of clients) {
    const flag = (name: string) => command.find(word => word.startsWith(`--${name}=`))?.slice(name.length + 3) ?? ''
    const isMember = members.some(({ name }) => name === host)
    expect(hasEtcdPod !== isExternal, `${host} has ${hasEtcdPod ? 'a' : 'no'} pod of etcd`, 'Run up.')
    expect(isMember !== isExternal, `${host} is ${isMember ? 'a' : 'no'} member of etcd`, 'Run up.')
    const [servers, urls] = [flag('etcd-servers'), endpoints.map(address => `https://${address}:${clientPort}`)]
    const isRight = String(servers.split(',').sort()) === String(urls.toSorted())
    expect(isRight, `the API server of ${host} uses ${servers || 'no etcd'}, not ${urls}`, 'Run up.')
    const certificate = flag('etcd-certfile')
    expect(certificate === `${pki}/apiserver-etcd-client.crt`, `${host} sends etcd ${certificate || 'no certificate'}`)
    const unused = endpoints.filter(address => !peers.includes(`${address}:${clientPort}`))
    expect(unused.length === 0, `the API server of ${host} has no connection to ${unused.join(', ')}`, statusHint)
  }
  const [names, hosts] = [members.map(({ name }) => name).sort(), clients.map(({ host }) => host)]
  const layout = isExternal
    ? `external on ${names.join(', ')}, no pod of etcd on ${hosts.join(', ')}`
    : `stacked on ${names.join(', ')}`
  return `${layout}; each API server is connected to ${endpoints.join(', ')} with apiserver-etcd-client.crt`
}

export const topology: Check = {
  id: 'S4-08',
  title: 'etcd is stacked or external, as the inventory says',
  async look(run) {
    const { lab } = run.view(sharedTarget)
    const pods = await (await clusterOf(run)).list<Pod>(kinds.pod, { namespace: 'kube-system' })
    const podOn = (host: string, component: string) =>
      pods.find(({ metadata, spec }) => spec.nodeName === host && metadata.labels?.component === component)
    const script = `ss -Htnp state established dport = :${clientPort} | awk '/"kube-apiserver"/ { print $4 }' | sort -u`
    const clients = lab.hostsOf(controlPlaneGroup).map(async host => ({
      host,
      command: stringsAt(podOn(host, 'kube-apiserver'), 'spec.containers.command'),
      hasEtcdPod: podOn(host, 'etcd') !== undefined,
      peers: (await outputOf(run, host, script)).split('\n'),
    }))
    const [members, ...found] = await Promise.all([membersOf(run), ...clients])
    return checkTopology(hasExternalEtcd(lab), members, found)
  },
}

/** `secret` and `configMap` are outputs of `etcdctl get --write-out fields`, for objects that contain `text`. */
export function checkEncryption(text: string, secret: string, configMap: string): string {
  expect(configMap.includes(text), 'the text of a ConfigMap is not found in etcd, so its absence would prove nothing')
  const advice = 'Set vars: { control-plane: { encryptSecrets: true } }, then run up.'
  expect(!secret.includes(text), 'etcd has a new Secret in plain text', advice)
  const [, prefix] = /^"Value" : "(k8s:enc:\w+:v\d:[^:]+):/m.exec(secret) ?? []
  expect(prefix !== undefined, 'etcd has no encrypted value for a new Secret')
  return `a Secret is stored as ${prefix}:..., a ConfigMap with the same text in plain text`
}

export const encryption = (run: Run): Lesson => ({
  id: 'S4-11',
  title: 'Secrets are encrypted in etcd',
  ...(run.view(pickControlPlane(run)).varsOf(controlPlane).encryptSecrets === false && {
    skip: 'encryptSecrets is false',
  }),
  async look(sandbox) {
    const text = randomUUID()
    await sandbox.create(kindOf('Secret'), 'at-rest', { stringData: { text } })
    await sandbox.create(kinds.configMap, 'at-rest', { data: { text } })
    const read = (kind: string) => etcdctl(run, `get /registry/${kind}/${sandbox.namespace}/at-rest --write-out fields`)
    return checkEncryption(text, await read('secrets'), await read('configmaps'))
  },
})

/** Pods can open etcd's port, as everything on the hosts' network can. */
export const clientCertificate: Check = {
  id: 'S4-11-access',
  title: 'etcd refuses a client without a certificate',
  async look(run) {
    const members = await healthyMembers(run)
    const ca = await outputOf(run, firstEtcdHost(run), sh`cat ${pki}/etcd/ca.crt`)
    for (const { name, address } of members) {
      const result = await requestText('GET', `https://${address}:${clientPort}/version`, {
        ca,
        limitMs: 60_000,
        run,
      }).then(
        ({ status }) => `status ${status}`,
        (error: Error) => error.message,
      )
      expect(/alert (certificate required|bad certificate)/.test(result), `${name} without a certificate: ${result}`)
    }
    return `${counted(members.length, 'member')}: a TLS alert without a certificate, healthy with one`
  },
}
