import { expect, test } from 'vitest'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import type { NodesReader } from '../nodes/target.ts'
import { describeHealth, hasQuorum, parseMembers, readMembers } from './etcd.ts'
import { recordedEtcd } from './testing/recorded.ts'

test.each([
  ['healthy', true, /^3 of 3 members are healthy$/],
  ['learner', true, /^3 of 4 members are healthy; 127.0.0.4 is not$/],
  ['one-down', true, /^2 of 3 members are healthy; cp is not$/],
  ['no-quorum', false, /^0 of 3 members are healthy; cp\d?, cp\d?, cp\d? are not$/],
] as const)('reads the members of a cluster that is %s', (state, quorum, health) => {
  const members = parseMembers(recordedEtcd(state))
  expect([hasQuorum(members), describeHealth(members)]).toEqual([quorum, expect.stringMatching(health)])
  expect(members).toContainEqual(expect.objectContaining({ name: 'cp2', address: '127.0.0.2', isLearner: false }))
})

test('a quorum is more than half of the voters, and a learner has no vote', () => {
  const members = parseMembers(recordedEtcd('one-down'))
  const two = members.filter(({ name }) => name !== 'cp3')
  const learner = parseMembers(recordedEtcd('learner')).filter(({ isLearner }) => isLearner)
  expect(learner).toMatchObject([{ name: '', isHealthy: false }])
  expect([[], two, [...members, ...learner]].map(hasQuorum)).toEqual([false, false, true])
})

test('believes the first host that has a quorum, and else one that answers', async () => {
  const answers: Record<string, Answer<string>> = {
    stopped: unknown('etcd is not running'),
    isolated: present(recordedEtcd('no-quorum')),
    connected: present(recordedEtcd('one-down')),
  }
  const nodes: NodesReader = {
    read: async host => answers[host] ?? Promise.reject(new Error('no route')),
    api: async () => absent,
  }
  const members = (state: 'no-quorum' | 'one-down') => present(parseMembers(recordedEtcd(state)))
  expect(await readMembers(nodes, ['lost', 'stopped', 'isolated', 'connected'])).toEqual(members('one-down'))
  expect(await readMembers(nodes, ['connected', 'isolated'])).toEqual(members('one-down'))
  expect(await readMembers(nodes, ['isolated', 'lost'])).toEqual(members('no-quorum'))
  expect(await readMembers(nodes, ['lost'])).toEqual(unknown('no route'))
})
