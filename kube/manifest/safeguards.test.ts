import { expect, test } from 'vitest'
import type { AnyObject } from '../api/objects.ts'
import { withFileNode } from './file-nodes.ts'
import { withField } from './normalize.ts'
import { fieldAt } from './read/parsed.ts'
import { podSpecOf } from './references.ts'
import { withoutSafeguards, withSafeStrategy } from './safeguards.ts'
import { hostnameLabel } from './selectors.ts'
import { deployment, objectOf } from './testing/objects.ts'

const database = (spec: object = {}, pod: object = {}): AnyObject =>
  deployment('db', {
    spec,
    pod: { volumes: [{ name: 'v', hostPath: { path: '/data' } }], ...pod },
    container: { image: 'postgres:17', volumeMounts: [{ name: 'v', mountPath: '/data' }] },
  })

const applied = (object: AnyObject): AnyObject => withSafeStrategy(withFileNode(object, 'worker2'))
const strategyOf = (live: AnyObject) => fieldAt(withoutSafeguards(live), ['spec', 'strategy'])
const selectorOf = (live: AnyObject) => fieldAt(podSpecOf(withoutSafeguards(live)), ['nodeSelector'])

const rolling = (maxSurge: string | number) => ({
  type: 'RollingUpdate',
  rollingUpdate: { maxSurge, maxUnavailable: '25%' },
})

test.each([
  [{}, rolling('25%')],
  [{ strategy: { rollingUpdate: { maxSurge: 0 } } }, rolling(0)],
  [{ strategy: { type: 'Recreate' } }, { type: 'Recreate' }],
])('a check sees the strategy of %j, with the defaults of Kubernetes', (spec, strategy) => {
  const live = applied(database(spec))
  expect([fieldAt(live, ['spec', 'strategy']), strategyOf(live)]).toEqual([{ type: 'Recreate' }, strategy])
})

test.each([undefined, { 'kubernetes.io/os': 'linux' }, { [hostnameLabel]: 'worker2' }])(
  'a check sees the node selector %j in the workload and in its pods',
  nodeSelector => {
    const live = applied(database({}, nodeSelector && { nodeSelector }))
    const pod = { ...objectOf('v1', 'Pod', 'db', {}), ...(fieldAt(live, ['spec', 'template']) as object) }
    expect([live, pod].map(selectorOf)).toEqual([nodeSelector, nodeSelector])
  },
)

test('what the author has applied with kubectl since then counts', () => {
  const nodeSelector = { [hostnameLabel]: 'worker2' }
  const file = JSON.stringify(database({ strategy: { type: 'Recreate' } }, { nodeSelector }))
  const path = ['metadata', 'annotations', 'kubectl.kubernetes.io/last-applied-configuration']
  const live = withField(applied(database()), path, file)
  expect([strategyOf(live), selectorOf(live)]).toEqual([{ type: 'Recreate' }, nodeSelector])
})
