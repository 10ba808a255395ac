/** A webhook without a server, on a real API server: the dry run of a pod finds it, and a restore gets past it. */
import { afterAll, beforeAll, expect } from 'vitest'
import { refOf } from '../../kube/api/objects.ts'
import { suspendWebhooks, webhooksResumed } from '../../kube/backup/webhooks.ts'
import { findFailingWebhook } from '../../kube/checks/admission.ts'
import { withJoinToken } from '../../kube/kubeadm/join.ts'
import { objectOf } from '../../kube/manifest/testing/objects.ts'
import { begin, end, play, session } from '../support/api/stage.ts'
import { step } from '../support/step.ts'

beforeAll(() => begin())
afterAll(end)

const webhook = {
  name: 'all.exercise.test',
  admissionReviewVersions: ['v1'],
  sideEffects: 'None',
  clientConfig: { service: { namespace: 'default', name: 'nowhere' } },
  rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods', 'secrets', 'nodes'] }],
  matchConditions: [{ name: 'own', expression: "request.name != 'exempt'" }],
}
const configuration = objectOf('admissionregistration.k8s.io/v1', 'ValidatingWebhookConfiguration', 'exercise', {
  webhooks: [webhook],
})

const patient = { timeout: 60_000 }
const find = () => findFailingWebhook(session.reader)
const join = (name: string) =>
  withJoinToken(session.writer, name, () => session.writer.create(objectOf('v1', 'Node', name))).then(() => 'joined')

step('a quota and a Pod Security level are no outage', async () => {
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
  await expect
    .poll(() => session.reader.get({ apiVersion: 'v1', kind: 'Namespace', name: 'default' }), patient)
    .toBeDefined()
  await session.writer.patch({ apiVersion: 'v1', kind: 'Namespace', name: 'default' }, { metadata: { labels } })
  const quota = objectOf('v1', 'ResourceQuota', 'none', { spec: { hard: { pods: '0' } } })
  await session.writer.apply(quota)
  await session.writer.patch(refOf(quota), { status: { hard: { pods: '0' }, used: { pods: '0' } } }, 'status')
  expect(await find()).toBeUndefined()
})

step('they do not hide a webhook that does not answer', async () => {
  await session.writer.create(configuration)
  await expect.poll(find, patient).toEqual({
    name: webhook.name,
    configuration: refOf(configuration),
    why: expect.stringContaining('service "nowhere" not found'),
  })
})

step('while it is suspended, nodes join and applications stay guarded; then it is as before', async () => {
  const read = async () => (await session.reader.get(refOf(configuration)))?.webhooks
  const before = await read()
  await expect(join('early')).rejects.toMatchObject({ failure: { cause: expect.stringContaining(webhook.name) } })
  await suspendWebhooks(session.writer)
  await suspendWebhooks(session.writer)
  expect(await join('worker1')).toBe('joined')
  expect(await find()).toMatchObject({ name: webhook.name })
  expect(await play([webhooksResumed('lab')])).toEqual(['webhooks lab: ValidatingWebhookConfiguration exercise'])
  expect(await read()).toEqual(before)
})
