import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { Late } from '../../engine/resource/late.ts'
import { absent } from '../../engine/resource/resource.ts'
import { write } from '../../engine/testing/files.ts'
import { needs } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { findForeignAddress, initConfig, type NodePaths, nodePaths, proxyConfigScript } from './config.ts'
import { kubeadmInit } from './init.ts'
import { kubeadmJoin } from './join.ts'

const settings = {
  lab: 'demo',
  host: 'cp',
  address: '10.0.0.10',
  podSubnet: '10.244.0.0/16',
  kubernetesVersion: '1.36.5',
  certSANs: ['10.0.0.10', '127.0.0.1', '10.0.0.10'],
  ignorePreflightErrors: ['NumCPU'],
}

test('a single control plane has no leader election', () => {
  const [, cluster] = parseAllDocuments(initConfig(settings)).map(document => document.toJS())
  const elects = { name: 'leader-elect', value: 'false' }
  expect(cluster.controllerManager.extraArgs).toContainEqual(elects)
  expect(cluster.scheduler.extraArgs).toContainEqual(elects)
  expect(cluster.apiServer.extraArgs).not.toContainEqual(elects)
  expect(cluster).toMatchObject({
    clusterName: 'demo',
    kubernetesVersion: 'v1.36.5',
    apiServer: { certSANs: ['10.0.0.10', '127.0.0.1'] },
  })
})

test('API servers behind HAProxy wait longer for etcd, unless the inventory says otherwise', () => {
  const timeoutsOf = (more: object) => {
    const [, cluster] = parseAllDocuments(initConfig({ ...settings, ...more })).map(document => document.toJS())
    return cluster.apiServer.extraArgs
      .filter(({ name }: { name: string }) => /^etcd-.*-timeout$/.test(name))
      .map(({ value }: { value: string }) => value)
  }
  expect(timeoutsOf({})).toEqual([])
  expect(timeoutsOf({ isHighlyAvailable: true })).toEqual(['9s', '9s'])
  const flags = { apiServer: { 'etcd-readycheck-timeout': '3s' } }
  expect(timeoutsOf({ isHighlyAvailable: true, flags })).toEqual(['9s', '3s'])
})

const root = useEmptyFolder()
test.runIf(needs('root', nodePaths().conntrackMax))('kube-proxy sets the number of connections if it may', () => {
  const run = (paths: NodePaths) =>
    execFileSync('unshare', ['--net', 'sh', '-euc', proxyConfigScript(paths)], { encoding: 'utf8' })
  expect(parse(run(nodePaths()))).toMatchObject({ conntrack: { maxPerCore: 0 } })
  write(nodePaths(root).conntrackMax)
  expect(parse(run(nodePaths(root)))).not.toHaveProperty('conntrack')
})

const late = <T>(value: T | undefined) => new Late('something', () => value)
const node = (address: string | undefined, own: readonly string[] | undefined) => ({
  host: 'cp',
  address: late(address),
  own: late(own),
})
const never = { change: () => false }

test('refuses an address that the host does not have, before kubeadm waits for it', () => {
  expect(findForeignAddress(node('192.0.2.1', ['10.0.0.7', '10.244.0.1']))).toEqual({
    code: 'address-not-own',
    message: '192.0.2.1 is not an address of cp',
    place: 'cp',
    cause: 'it has 10.0.0.7, 10.244.0.1; a kubelet needs an address of its own host',
    next: 'Set `internal` in the inventory to the address that the other hosts reach.',
  })
  const strange = { ...node('192.0.2.1', ['10.0.0.7']), lab: 'lab', takeOver: false }
  const cluster = { podSubnet: '10.244.0.0/16', kubernetesVersion: '1.36.3' }
  const init = kubeadmInit({ ...strange, ...cluster, certSANs: [], ignorePreflightErrors: [] })
  const join = kubeadmJoin({ ...strange, apiServer: late('10.0.0.1:6443') })
  expect(init.refuse?.(absent, never)).toMatchObject({ code: 'address-not-own' })
  expect(join.refuse?.(absent, never)).toMatchObject({ code: 'address-not-own' })
})

test('does not refuse a host that has not answered yet, or one with another type of address', () => {
  expect(findForeignAddress(node('10.0.0.7', ['10.0.0.7']))).toBeUndefined()
  expect(findForeignAddress(node(undefined, ['10.0.0.7']))).toBeUndefined()
  expect(findForeignAddress(node('10.0.0.7', undefined))).toBeUndefined()
  expect(findForeignAddress(node('2001:db8::1', ['10.0.0.7']))).toBeUndefined()
})
