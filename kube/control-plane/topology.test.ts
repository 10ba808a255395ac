import { expect, test } from 'vitest'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { externalEtcdHostsOf } from './etcd.ts'
import { etcdCaFiles, sharedFiles } from './shared-files.ts'
import { type ControlPlaneState, type HostStates, parseHostState, summarize } from './survey.ts'
import {
  findForeignMember,
  findMissingEtcd,
  findSplitState,
  isStacked,
  withExternalEtcd,
  withMembershipByKeys,
} from './topology.ts'

const host = (differing: Partial<ControlPlaneState> = {}) => present({ ...parseHostState(''), ...differing })
const controlPlane = host({ cluster: 'demo', usesExternalEtcd: true, sharedFiles })
const member = host({ cluster: 'demo', hasData: true, sharedFiles: etcdCaFiles })
const findingsOf = (answers: Record<string, Answer<ControlPlaneState>>): HostStates => new Map(Object.entries(answers))
const ofControlPlanes = (answers: Record<string, Answer<ControlPlaneState>>) =>
  summarize('demo', withMembershipByKeys(findingsOf(answers)))
const ofEtcd = (answers: Record<string, Answer<ControlPlaneState>>) => summarize('demo', findingsOf(answers))

const silent = unknown('no answer')
const emptyMember = present({ ...member.state, isEmpty: true })

test.each([
  ["is stacked if its group has a node, as in Kubespray's inventories", ['cp', 'other'], []],
  ['is external if its group has no node', ['other'], ['other']],
])('etcd %s', (_, etcd, external) => {
  expect(externalEtcdHostsOf({ hostsOf: group => (group === 'etcd' ? etcd : ['cp']) })).toEqual(external)
})

test.each([
  ["the lab's etcd data stays stacked", host({ cluster: 'demo', hasData: true }), true],
  ["another cluster's data is not stacked", host({ cluster: 'other', hasData: true }), false],
  ['an external etcd is not stacked', controlPlane, false],
])('a control plane with %s', (_, cp, expected) => {
  expect(isStacked('demo', findingsOf({ cp }))).toBe(expected)
})

test.each([
  ["the cluster's keys is a member", { cp: host(), cp2: controlPlane }, { members: ['cp2'], initHost: undefined }],
  ['restored keys is not new', { cp: host(), cp2: host({ sharedFiles }) }, { initHost: 'cp2', isNew: false }],
  ["only etcd's CA is new", { cp: host({ sharedFiles: etcdCaFiles }) }, { initHost: 'cp', isNew: true }],
])('a host with %s', (_, hosts, expected) => {
  expect(ofControlPlanes(hosts)).toMatchObject(expected)
})

test('a running cluster with external etcd never gets an empty stacked one', () => {
  expect(findMissingEtcd(findingsOf({ cp: controlPlane }))?.code).toBe('etcd-left')
  expect(findMissingEtcd(findingsOf({ cp: host({ usesExternalEtcd: true }) }))).toBeUndefined()
})

test.each([
  ['refuses a control plane with a blank etcd host', controlPlane, host(), 'etcd-left'],
  ['refuses a control plane with an empty member', controlPlane, emptyMember, 'etcd-left'],
  ['refuses an unreachable control plane without etcd hosts', silent, absent, 'etcd-left'],
  ['refuses a blank control plane with a member that has data', host(), member, 'cluster-keys-lost'],
  ['accepts a control plane with its member', controlPlane, member, undefined],
  ['accepts a control plane with an unreachable member', controlPlane, silent, undefined],
  ['accepts a blank control plane with an empty member', host(), emptyMember, undefined],
  ['accepts a lab without hosts', absent, absent, undefined],
])('with external etcd, up %s', (_, cp, etcd1, code) => {
  const failure = findSplitState('demo', withMembershipByKeys(findingsOf({ cp })), findingsOf({ etcd1, etcd2: absent }))
  expect(failure?.code).toBe(code)
})

test.each([
  ["refuses someone else's etcd", host({ hasData: true }), 'foreign-cluster'],
  ['refuses a Kubernetes node', host({ hasKubelet: true }), 'foreign-cluster'],
  ["accepts the lab's own member", member, undefined],
  ['accepts a blank host', host(), undefined],
])('the group etcd %s', (_, etcd1, code) => {
  expect(findForeignMember('demo', findingsOf({ etcd1 }))?.code).toBe(code)
})

test("etcd's CA comes from its first member, or from a control plane if the members have lost it", () => {
  const holdersOf = (cp: Answer<ControlPlaneState>, etcd1: Answer<ControlPlaneState>) =>
    Object.values(withExternalEtcd(ofControlPlanes({ cp }), ofEtcd({ etcd1 })).etcd?.holders ?? {})
  expect(holdersOf(absent, absent)).toEqual(['etcd1', 'etcd1'])
  expect(holdersOf(controlPlane, present({ ...member.state, sharedFiles: [] }))).toEqual(['cp', 'cp'])
})
