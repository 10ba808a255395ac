import { expect, test } from 'vitest'
import type { Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { diagnosePods } from './pods-ready.ts'

const pod = (name: string, status: Partial<Pod['status']>, more: object = {}): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace: 'app', uid: `uid of ${name}`, ...more },
  spec: { containers: [] },
  status: { phase: 'Pending', ...status },
})
const waiting = (reason: string, message?: string): Partial<Pod['status']> => ({
  containerStatuses: [
    {
      name: 'web',
      image: '',
      imageID: '',
      ready: false,
      restartCount: 0,
      state: { waiting: { reason, ...(message ? { message } : {}) } },
    },
  ],
})
/** A cluster with these events of the pod `stuck`; any other request fails the test. */
const clusterWith = (...events: readonly object[]): ClusterReader =>
  ({
    list: async (of: unknown, where: unknown) => {
      expect([of, where]).toEqual([
        { apiVersion: 'v1', kind: 'Event' },
        {
          namespace: 'app',
          fieldSelector: 'involvedObject.name=stuck,involvedObject.uid=uid of stuck,type=Warning',
        },
      ])
      return events
    },
  }) as never

test('uses the last warning if the containers have no reason', async () => {
  const events = [
    { lastTimestamp: '2026-05-01T10:00:09Z', message: 'no bridge' },
    { lastTimestamp: null, eventTime: '2026-05-01T10:00:10.5Z', message: 'no volume ' },
    { lastTimestamp: '2026-05-01T10:00:01Z', message: 'no image' },
  ]
  expect(await diagnosePods(clusterWith(...events), [pod('stuck', waiting('ContainerCreating'))])).toEqual([
    'pod stuck: web: ContainerCreating: no volume',
  ])
  expect(await diagnosePods(clusterWith(), [pod('stuck', {})])).toEqual(['pod stuck: it is starting'])
})

test('reads no events for pods with a reason, terminating pods and ready pods', async () => {
  const pods = [
    pod('torn', waiting('ImagePullBackOff', 'there is none')),
    pod('going', {}, { deletionTimestamp: '2026-05-01T10:00:00Z' }),
    pod('well', { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }),
  ]
  expect(await diagnosePods(clusterWith(), pods)).toEqual([
    'pod torn: web: ImagePullBackOff: there is none',
    'pod going: it is terminating',
  ])
})

test('quotes the last line of the log if a container ended with an error', async () => {
  const asked: unknown[] = []
  const logs = async (...about: unknown[]) => {
    asked.push(about)
    return 'open /etc/web.conf: permission denied\n'
  }
  const ended = {
    name: 'web',
    image: '',
    imageID: '',
    ready: false,
    restartCount: 3,
    state: { terminated: { exitCode: 1, reason: 'Error' } },
  }
  expect(await diagnosePods({ logs } as never, [pod('torn', { containerStatuses: [ended] })])).toEqual([
    'pod torn: web: Error: it ended with status 1 (3 restarts): open /etc/web.conf: permission denied',
  ])
  expect(asked).toEqual([['app', 'torn', 'web', 1]])
})

test('keeps the end of a long message, which has the cause', async () => {
  const message = `${'rpc error: '.repeat(60)}failed to set bridge addr`
  const [told = ''] = await diagnosePods(clusterWith({ message }), [pod('stuck', {})])
  expect(told).toMatch(/^pod stuck: it is starting: \.\.\. rpc error: .*failed to set bridge addr$/)
  expect(told.length).toBeLessThan(300)
})
