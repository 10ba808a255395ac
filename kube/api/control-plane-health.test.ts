import { expect, test } from 'vitest'
import { diagnoseControlPlanePods } from './control-plane-health.ts'
import type { Pod } from './objects.ts'

const now = new Date('2026-01-01T12:00:00Z')
const healthy: Pod['status'] = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }

function pod(component: string, status: Partial<Pod['status']> = {}): Pod {
  const metadata = { namespace: 'kube-system', name: `${component}-cp`, labels: { component, tier: 'control-plane' } }
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata,
    spec: { nodeName: 'cp', containers: [] },
    status: { ...healthy, ...status },
  }
}

const notReady = [{ type: 'Ready', status: 'False' as const }]
const container = (state: object, restartCount: number, ready = false) => [
  { name: 'main', image: '', imageID: '', ready, restartCount, state },
]
const scheduler = pod('kube-scheduler')

test('ignores old restarts of a healthy control plane', () => {
  const started = container({ running: { startedAt: '2026-01-01T11:58:00Z' } }, 4, true)
  expect(
    diagnoseControlPlanePods([scheduler, pod('kube-controller-manager', { containerStatuses: started })], now),
  ).toBeUndefined()
})

test.each<[string, Partial<Pod['status']>, string]>([
  [
    'crashes repeatedly',
    {
      conditions: notReady,
      containerStatuses: container({ waiting: { reason: 'CrashLoopBackOff', message: 'back-off 40s' } }, 4),
    },
    'is in CrashLoopBackOff (4 restarts)',
  ],
  [
    'has just ended',
    { conditions: notReady, containerStatuses: container({ terminated: { exitCode: 1, reason: 'Error' } }, 0) },
    'is in Error: it ended with status 1',
  ],
  [
    'runs but is not ready',
    {
      conditions: notReady,
      containerStatuses: container({ running: { startedAt: '2026-01-01T11:00:00Z' } }, 1),
    },
    'runs and is not ready (1 restart)',
  ],
  [
    'was restarted just now',
    { containerStatuses: container({ running: { startedAt: '2026-01-01T11:59:30Z' } }, 4, true) },
    'was restarted just now (4 restarts)',
  ],
])('names a component that %s, with its state', (_, status, words) => {
  expect(diagnoseControlPlanePods([scheduler, pod('kube-controller-manager', status)], now)).toBe(
    `kube-controller-manager on cp ${words}`,
  )
})

test('names a missing component', () => {
  expect(diagnoseControlPlanePods([scheduler], now)).toBe('there is no pod of kube-controller-manager')
})
