import { expect, test } from 'vitest'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { decide, type Observed, planEtcdQuery } from './decision.ts'
import { sharedFiles } from './shared-files.ts'
import { type ControlPlaneState, parseHostState } from './survey.ts'

/** The truth about a host of a cluster that has worked. */
interface Host {
  readonly reach: 'answers' | 'silent' | 'gone'
  readonly keys?: boolean
  readonly manifest?: 'in place' | 'missing' | 'names another folder'
  readonly data?: 'whole' | 'empty' | 'missing'
}

const states: readonly Host[] = [
  { reach: 'silent' },
  { reach: 'gone' },
  ...[true, false].flatMap(keys =>
    (['in place', 'missing', 'names another folder'] as const).flatMap(manifest =>
      (['whole', 'empty', 'missing'] as const).map((data): Host => ({ reach: 'answers', keys, manifest, data })),
    ),
  ),
]

const blank = parseHostState('')
const isMoved = ({ manifest }: Host): boolean => manifest === 'names another folder'

function evidenceOf(host: Host): Answer<ControlPlaneState> {
  if (host.reach !== 'answers') return host.reach === 'gone' ? absent : unknown('no answer')
  return present({
    ...blank,
    ...(host.keys && { ca: 'the CA', sharedFiles }),
    cluster: 'demo',
    hasData: host.data !== 'missing',
    isEmpty: host.data === 'empty',
    otherFolder: isMoved(host) ? '/var/lib/etcd-restored' : undefined,
  })
}

const names = ['cp', 'cp2', 'cp3']
const lab = { name: 'demo', asked: { inventory: 'my.yaml' }, groups: new Map([['cluster', ['cp', 'worker1']]]) }

const observe = (answers: readonly Answer<ControlPlaneState>[], takeOver: readonly string[] = []): Observed => ({
  lab,
  takeOver,
  etcdHosts: new Map(),
  addressOf: host => host,
  controlPlanes: new Map(answers.map((answer, index) => [names[index] as string, answer])),
})

/** etcd answers as it would: a member runs if it has all its files, and is healthy if a majority runs. */
function decideFor(hosts: readonly Host[], takeOver: readonly string[] = []) {
  const observed = observe(hosts.map(evidenceOf), takeOver)
  const runs = hosts.map(({ keys, manifest, data }) => keys === true && manifest === 'in place' && data === 'whole')
  const hasQuorum = runs.filter(Boolean).length > hosts.length / 2
  const members = names.map((name, index) => ({
    id: name,
    name,
    address: name,
    isLearner: false,
    isHealthy: hasQuorum && runs[index] === true,
  }))
  const answer = runs.includes(true) ? present(members) : unknown('etcd is not running')
  const etcd = planEtcdQuery(observed).hosts.length > 0 ? answer : undefined
  const { survey, blocker, repairBlocker } = decide({ ...observed, etcd })
  return { ...survey, hasQuorum, failure: blocker ?? repairBlocker }
}

const labs = [...states.map(a => [a]), ...states.flatMap(a => states.flatMap(b => states.map(c => [a, b, c])))]
const outcomes = [[], names].flatMap(takeOver =>
  labs.map(hosts => ({ hosts, takeOver, ...decideFor(hosts, takeOver) })),
)
type Outcome = (typeof outcomes)[number]

const mayHaveData = (host: Host): boolean => host.reach === 'silent' || host.data === 'whole' || isMoved(host)
const isIntact = (host: Host): boolean => host.keys === true && host.data === 'whole' && !isMoved(host)
const hasAnswered = ({ reach }: Host): boolean => reach !== 'silent'

test.each<[string, (outcome: Outcome) => unknown, (outcome: Outcome) => unknown]>([
  [
    'no cluster is initialized or reset while a host may have data',
    ({ hosts }) => hosts.some(mayHaveData),
    ({ failure, initHost, resets }) => failure || !(initHost || resets),
  ],
  [
    'no cluster is initialized over keys without --take-over',
    ({ hosts, takeOver }) => takeOver.length === 0 && hosts.some(({ keys }) => keys),
    ({ failure, initHost, resets }) => failure || !(initHost || resets),
  ],
  [
    'data in another folder stops the run',
    ({ hosts }) => hosts.some(isMoved),
    ({ failure }) => failure?.code === 'etcd-data-moved',
  ],
  [
    'data without keys stops the run',
    ({ hosts }) => hosts.every(host => hasAnswered(host) && !host.keys) && hosts.some(mayHaveData),
    ({ failure }) => failure,
  ],
  [
    'a host with data stays a member, and an empty etcd is none',
    ({ failure }) => !failure,
    ({ hosts, members }) =>
      hosts.every((host, index) => members.includes(names[index] as string) === mayHaveData(host)),
  ],
  [
    'a member is replaced only through a quorum',
    ({ leavers, failure }) => leavers.length > 0 && !failure,
    ({ hasQuorum }) => hasQuorum,
  ],
  [
    'missing manifests, and anything on a minority, are repaired',
    ({ hosts, hasQuorum }) => hosts.every(isIntact) || (hasQuorum && !hosts.some(isMoved)),
    ({ failure }) => !failure,
  ],
  [
    '--take-over starts a new cluster once all data is gone',
    ({ hosts, takeOver }) => takeOver.length > 0 && !hosts.some(mayHaveData),
    ({ failure, initHost, isNew }) => !failure && initHost === 'cp' && isNew,
  ],
])('for one and three members, %s', (_, applies, holds) => {
  const cases = outcomes.filter(applies)
  expect(cases.length).toBeGreaterThan(0)
  expect(cases.find(outcome => !holds(outcome))).toBeUndefined()
})

test.each(['missing', 'empty'] as const)('keys with %s data are refused with both ways on', data => {
  const host: Host = { reach: 'answers', keys: true, manifest: 'in place', data }
  expect(decideFor([host]).failure).toMatchObject({
    code: 'etcd-data-lost',
    next: expect.stringMatching(
      /restore\S* --inventory my.yaml FILE --no-volumes\n.*my.yaml --take-over cp --take-over worker1$/,
    ),
  })
  expect(decideFor([host], ['cp']).resets).toEqual(['cp'])
  expect(decideFor([host, host, host], ['cp']).failure?.code).toBe('etcd-data-lost')
})

test.each<[string, Partial<ControlPlaneState>, string | undefined]>([
  ['an unfinished init', { cluster: 'demo', sharedFiles, isUnfinished: true, isInitializing: true }, undefined],
  ['a restored backup', { sharedFiles, hasData: true, otherFolder: '/var/lib/etcd-old' }, undefined],
  ["the user's own CA", { sharedFiles }, undefined],
  ['a manual kubeadm reset', { cluster: 'demo' }, undefined],
  ['an unfinished join', { sharedFiles, isUnfinished: true }, 'etcd-data-lost'],
  ['data alone', { hasData: true }, 'cluster-keys-lost'],
])('the first control plane with %s', (_, evidence, code) => {
  const { blocker, repairBlocker } = decide(observe([present({ ...blank, ...evidence })]))
  expect((blocker ?? repairBlocker)?.code).toBe(code)
})
