import { expect, test } from 'vitest'
import { evaluateDiagnosis } from './command-checks.ts'

const files = {
  'cluster/nodes.json': '[{ "allocatable": {} }]',
  'cluster/pods.json': '[{ "requests": {} }]',
  'cluster/services.json': '[{ "clusterIP": "" }]',
  'cluster/endpointslices.json': '[{ "addresses": [] }]',
  'cluster/events.json': '[]',
  'cluster/logs/a.log': 'a line',
  'hosts/cp/kubelet.log': 'Dec 26 cp kubelet[412]: I1226',
  'hosts/cp/containers.txt': 'abc 412 RUNNING',
  'hosts/cp/network.txt': 'flannel.1 UNKNOWN',
  'hosts/cp/memory.txt': 'MemAvailable: 1 kB',
  'hosts/cp/control-plane.log': '== /var/log/pods/kube-system_kube-scheduler-cp/0.log\n2026-12-26T',
}

const judge = (changes: Readonly<Record<string, string>>, why?: string) => {
  const parts = Object.entries({ ...files, ...changes }).map(([path, content]) => ({ path, content }))
  return evaluateDiagnosis([{ from: 'cp', parts, ...(why && { why }) }], ['cp'], ['cp'])
}

test('a diagnosis needs data in its files, not the text of an error', () => {
  expect(judge({})).toMatch(/^11 files: .* 1 container logs, 0 from before/)
  expect(() => judge({ 'hosts/cp/kubelet.log': '-- No entries --' })).toThrow('no data in hosts/cp/kubelet.log')
  expect(() => judge({ 'cluster/logs/a.log': 'no log: 500' })).toThrow('no container logs')
  expect(() => judge({}, 'stopped')).toThrow('nothing from cp: stopped')
})
