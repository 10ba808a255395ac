import { expect, test } from 'vitest'
import { objectOf, service } from '../../../kube/manifest/testing/objects.ts'
import { lintApp, withContainer } from '../testing/checked-objects.ts'
import { wordFinding } from './finding.ts'

const web = withContainer({
  env: [{ name: 'BROKER_URL', value: 'amqp://post:5672' }],
  envFrom: [{ secretRef: { name: 'login' } }],
})
const sealed = objectOf('bitnami.com/v1alpha1', 'SealedSecret', 'login')
const broker = objectOf('rabbitmq.com/v1beta1', 'RabbitmqCluster', 'post')

test('missing operators are one finding, with an entry, one `omit` line and its cost', () => {
  expect(
    lintApp([web, broker, sealed])
      .map(wordFinding)
      .map(({ next }) => next.split('\n')),
  ).toEqual([
    [
      expect.stringMatching(/`rabbitmq-operator: \{ manifests: https:.*cluster-operator.yml \}`/),
      'Or write under apps.shop: `omit: [RabbitmqCluster, SealedSecret]`. Then nothing makes Secret login, Service post; supply a Secret under `secrets`.',
    ],
  ])
})

test('a Service may select the pods of a custom resource', () => {
  expect(lintApp([service('api'), objectOf('argoproj.io/v1alpha1', 'Rollout', 'api')]).map(wordFinding)).toMatchObject([
    { next: expect.stringContaining('nothing makes the pods of Service default/api') },
  ])
})

test.each([
  objectOf('monitoring.coreos.com/v1', 'ServiceMonitor', 'login'),
  objectOf('bitnami.com/v1alpha1', 'SealedSecret', 'post'),
])('a $kind hides no finding about what it does not make', custom => {
  expect(lintApp([web, custom]).map(({ missing }) => missing?.join(' '))).toEqual([
    undefined,
    'Secret login',
    'Service post',
  ])
})
