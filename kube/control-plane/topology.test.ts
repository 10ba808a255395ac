import { expect, test } from 'vitest'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { externalEtcdHostsOf } from './etcd.ts'
import { etcdCaFiles, sharedFiles } from './shared-files.ts'
import { type Evidence, type Findings, parseEvidence, summarize } from './survey.ts'
import {
  findForeignMember,
  findMissingEtcd,
  findSplitState,
  isStacked,
  withExternalEtcd,
  withKeysAsData,
} from './topology.ts'

const host = (differing: Partial<Evidence> = {}) => present({ ...parseEvidence(''), ...differing })
const controlPlane = host({ cluster: 'demo', usesExternalEtcd: true, sharedFiles })
const member = host({ cluster: 'demo', hasData: true, sharedFiles: etcdCaFiles })
const findingsOf = (answers: Record<string, Answer<Evidence>>): Findings => new Map(Object.entries(answers))
const ofControlPlanes = (answers: Record<string, Answer<Evidence>>) =>
  summarize('demo', withKeysAsData(findingsOf(answers)))
const ofEtcd = (answers: Record<string, Answer<Evidence>>) => summarize('demo', findingsOf(answers))

test("a group etcd with a node in it, as in Kubespray's inventories, is not external", () => {
  const externalOf = (etcd: string[]) => externalEtcdHostsOf({ hostsOf: group => (group === 'etcd' ? etcd : ['cp']) })
  expect([externalOf(['cp', 'other']), externalOf(['other'])]).toEqual([[], ['other']])
})

test('a lab whose control plane has data stays stacked, but not because of the data of another cluster', () => {
  const stacked = (cluster: string) => isStacked('demo', findingsOf({ cp: host({ cluster, hasData: true }) }))
  expect([stacked('demo'), stacked('other'), isStacked('demo', findingsOf({ cp: controlPlane }))]).toEqual([
    true,
    false,
    false,
  ])
})

test("a control plane is a member by its keys, a restored one is not new, and etcd's CA alone is nothing", () => {
  expect(ofControlPlanes({ cp: host(), cp2: controlPlane })).toMatchObject({ members: ['cp2'], founder: undefined })
  expect(ofControlPlanes({ cp: host(), cp2: host({ sharedFiles }) })).toMatchObject({ founder: 'cp2', isNew: false })
  expect(ofControlPlanes({ cp: host({ sharedFiles: etcdCaFiles }) })).toMatchObject({ founder: 'cp', isNew: true })
})

test('a running cluster never gets an empty etcd, stacked or external', () => {
  expect(findMissingEtcd(findingsOf({ cp: controlPlane }))?.code).toBe('etcd-left')
  expect(findMissingEtcd(findingsOf({ cp: host({ usesExternalEtcd: true }) }))).toBeUndefined()
  const lost = (cp: Answer<Evidence>, etcd1: Answer<Evidence>) =>
    findSplitState('demo', withKeysAsData(findingsOf({ cp })), findingsOf({ etcd1, etcd2: absent }))?.code
  expect([lost(controlPlane, host()), lost(unknown('no answer'), absent)]).toEqual(['etcd-left', 'etcd-left'])
  for (const etcd1 of [member, unknown('no answer')]) expect(lost(controlPlane, etcd1)).toBeUndefined()
  expect(lost(absent, absent)).toBeUndefined()
  const empty = present({ ...member.state, isEmpty: true })
  expect([lost(controlPlane, empty), lost(host(), empty), lost(host(), member)]).toEqual([
    'etcd-left',
    undefined,
    'cluster-keys-lost',
  ])
})

test("someone else's etcd, or a node, is not taken over", () => {
  const codeOf = (etcd1: Answer<Evidence>) => findForeignMember('demo', findingsOf({ etcd1 }))?.code
  expect([host({ hasData: true }), host({ hasKubelet: true }), member, host()].map(codeOf)).toEqual([
    ...['foreign-cluster', 'foreign-cluster', undefined, undefined],
  ])
})

test("etcd's CA comes from its founder, or from a control plane if the members have lost it", () => {
  const holdersOf = (cp: Answer<Evidence>, etcd1: Answer<Evidence>) =>
    Object.values(withExternalEtcd(ofControlPlanes({ cp }), ofEtcd({ etcd1 })).etcd?.holders ?? {})
  expect(holdersOf(absent, absent)).toEqual(['etcd1', 'etcd1'])
  expect(holdersOf(controlPlane, present({ ...member.state, sharedFiles: [] }))).toEqual(['cp', 'cp'])
})
