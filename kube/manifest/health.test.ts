import { expect, test } from 'vitest'
import type { AnyObject } from '../api/objects.ts'
import { findProblem } from './health.ts'
import { statusOf } from './status.ts'

const object = (kind: string, fields: object = {}, metadata: object = {}) =>
  ({
    apiVersion: /Deployment|Set$/.test(kind) ? 'apps/v1' : kind === 'Job' ? 'batch/v1' : 'v1',
    kind,
    metadata: { namespace: 'shop', name: 'web', ...metadata },
    ...fields,
  }) as AnyObject
const deployment = (replicas?: number, status: object = {}) => object('Deployment', { spec: { replicas }, status })

test('a missing object is an outage, unless pods work without it or it has done its work', () => {
  for (const kind of ['Deployment', 'Service', 'Secret', 'PersistentVolumeClaim', 'Namespace'])
    expect(findProblem(object(kind), undefined)).toEqual({ state: 'does not exist' })
  expect(findProblem(object('ResourceQuota'), undefined)).toMatchObject({ isHarmless: true })
  expect(findProblem(object('Job'), undefined)).toBeUndefined()
})

test('fewer replicas are no outage, but none is', () => {
  expect(findProblem(deployment(3), deployment(2, { replicas: 2 }))).toBeUndefined()
  expect(findProblem(deployment(0), deployment(0))).toBeUndefined()
  expect(findProblem(deployment(3), deployment(0, { replicas: 3 }))).toEqual({ state: 'is scaled to 0' })
})

test('kubectl scales a workload whose manifest has no number', () => {
  expect(findProblem(deployment(), deployment(0))?.next?.join(' ')).toBe(
    'kubectl -n shop scale deployment/web --replicas 1',
  )
})

test('a workload whose pods are refused gives the reason', () => {
  const conditions = [{ type: 'ReplicaFailure', status: 'True', message: 'exceeded quota' }]
  const live = deployment(1, { observedGeneration: 1, conditions })
  expect(findProblem(deployment(1), live)?.state).toBe('has no pod: exceeded quota')
})

test('a rollout that was paused half way is named, and is an outage without an available pod', () => {
  const paused = (status: object) =>
    object('Deployment', {
      spec: { replicas: 1, paused: true },
      status: { observedGeneration: 1, replicas: 1, ...status },
    })
  expect(findProblem(deployment(1), paused({ updatedReplicas: 1 }))).toEqual({
    state: 'has a paused rollout, with 0 of 1 available',
    next: ['kubectl', '-n', 'shop', 'rollout', 'resume', 'deployment/web'],
  })
  expect(findProblem(deployment(1), paused({ availableReplicas: 1 }))).toMatchObject({ isHarmless: true })
  expect(findProblem(deployment(1), paused({ updatedReplicas: 1, availableReplicas: 1 }))).toBeUndefined()
})

test('a claim that has lost its volume is an outage', () => {
  const claim = (phase: string) =>
    object('PersistentVolumeClaim', { spec: { storageClassName: '' }, status: { phase } })
  expect(findProblem(claim(''), claim('Bound'))).toBeUndefined()
  expect(findProblem(claim(''), claim('Lost'))?.state).toContain('Lost')
})

test('a deleted volume is ready while it is bound, so that up does not wait for its end', () => {
  const volume = (phase: string) => object('PersistentVolume', { status: { phase } }, { deletionTimestamp: 'now' })
  expect([statusOf(volume('Bound')).ready, statusOf(volume('Released')).ready]).toEqual([true, false])
})
