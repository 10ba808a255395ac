import { expect, test } from 'vitest'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { type EtcdMember, parseMembers } from './etcd.ts'
import { sharedFiles } from './shared-files.ts'
import {
  type ControlPlaneState,
  findLostKeys,
  findMembershipBlocker,
  type HostStates,
  parseHostState,
  summarize,
} from './survey.ts'
import { recordedEtcd } from './testing/recorded.ts'

const blank = present(parseHostState(''))
const member = (differing: Partial<ControlPlaneState> = {}) =>
  present({ ...blank.state, cluster: 'demo', hasData: true, ca: 'the CA', sharedFiles, ...differing })
const silent = unknown('no answer')
const unfinished = member({ isUnfinished: true })

const names = ['cp', 'cp2', 'cp3']
const findingsOf = (answers: readonly Answer<ControlPlaneState>[]): HostStates =>
  new Map(answers.map((answer, index) => [names[index] ?? '', answer]))
const etcd = (state: Parameters<typeof recordedEtcd>[0]) => parseMembers(recordedEtcd(state))
const recordedAddress = (host: string): string => `127.0.0.${names.indexOf(host) + 1}`

function decideFor(findings: HostStates, members?: readonly EtcdMember[], addressOf = recordedAddress) {
  const survey = summarize('demo', findings, members)
  const refusal = findMembershipBlocker(survey, findings, members && present(members), addressOf)
  return { ...survey, leavers: survey.leavers.map(({ address }) => address), refusal: refusal?.code }
}

test('no cluster is initialized while a host has one or is silent, and none on a blank host while another has data', () => {
  const states: readonly Answer<ControlPlaneState>[] = [absent, blank, unfinished, member(), silent]
  const [, , , complete] = states
  for (const answers of states.flatMap(a => states.flatMap(b => states.map(c => [a, b, c])))) {
    const mayExist = answers.some(answer => answer === complete || answer === silent)
    const initHost = mayExist ? undefined : names[Math.max(0, answers.indexOf(unfinished))]
    expect(decideFor(findingsOf(answers))).toMatchObject({
      initHost,
      isNew: !mayExist && !answers.includes(unfinished),
    })
  }
})

test('the CA is unknown while the only members are silent', () => {
  expect(decideFor(findingsOf([blank, silent, blank])).ca.is).toBe('unknown')
  expect(decideFor(findingsOf([blank, silent, member()])).ca).toEqual(present('the CA'))
})

test('a first host that has lost its data is replaced through the others', () => {
  expect(decideFor(findingsOf([blank, member(), member()]), etcd('one-down'))).toMatchObject({
    members: ['cp2', 'cp3'],
    initHost: undefined,
    leavers: ['127.0.0.1'],
    refusal: undefined,
    holders: { [nodePaths().ca]: 'cp2' },
  })
})

test.each([
  ['a silent member stays', [silent, member(), member()], 'one-down', []],
  ['a learner of a failed join leaves', [member(), member(), member()], 'learner', ['127.0.0.4']],
  ['two healthy members may leave', [member()], 'healthy', ['127.0.0.2', '127.0.0.3']],
] as const)('%s', (_, answers, state, expected) => {
  const { leavers, refusal } = decideFor(findingsOf(answers), etcd(state))
  expect([leavers.toSorted(), refusal]).toEqual([expected, undefined])
})

test.each([
  ['a change without a quorum', [blank, blank, member()], 'no-quorum', 'no-quorum'],
  ['to keep only a member that is down', [member()], 'one-down', 'quorum-at-risk'],
  ['members with different CAs', [member(), member({ ca: 'another' }), member()], 'healthy', 'foreign-cluster'],
] as const)('refuses %s', (_, answers, state, code) => {
  expect(decideFor(findingsOf(answers), etcd(state)).refusal).toBe(code)
})

test('refuses a new host with the name of a member that runs elsewhere', () => {
  expect(decideFor(findingsOf([blank, member(), member()]), etcd('healthy'), () => '127.0.0.9').refusal).toBe(
    'duplicate-node',
  )
})

test('keys are lost only if every member has answered without them', () => {
  const { encryption, kubernetes } = nodePaths()
  const without = (path: string, encrypts = true) =>
    member({ encrypts, sharedFiles: sharedFiles.filter(other => other !== path) })
  const lost = (...answers: readonly Answer<ControlPlaneState>[]) =>
    findLostKeys(summarize('demo', findingsOf(answers)))?.code
  expect([lost(without(`${kubernetes}/pki/sa.key`)), lost(without(encryption))]).toEqual([
    'cluster-keys-lost',
    'cluster-keys-lost',
  ])
  for (const other of [member(), silent]) expect(lost(without(encryption), other)).toBeUndefined()
  expect([lost(without(encryption, false)), lost(blank)]).toEqual([undefined, undefined])
})
