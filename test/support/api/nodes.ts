import assert from 'node:assert'
import { expect } from 'vitest'
import type { Secret } from '../../../engine/shell/secret.ts'
import type { AnyObject, ObjectRef } from '../../../kube/api/objects.ts'
import { labLabel } from '../../../kube/kubeadm/config.ts'
import { withJoinToken } from '../../../kube/kubeadm/join.ts'
import { listUndeclaredNodes, nodesPruned, removeNode } from '../../../kube/kubeadm/node-lifecycle.ts'
import { step } from '../step.ts'
import { play, refusal, session, setStatus } from './stage.ts'

/** Removed nodes, draining, join tokens. */
export function nodes(): void {
  const node = (name: string, labels: object) =>
    ({ apiVersion: 'v1', kind: 'Node', metadata: { name, labels } }) as AnyObject
  const pod = (name: string, on: string) =>
    ({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace: 'app', name, labels: { app: 'held' } },
      spec: { nodeName: on, containers: [{ name: 'main', image: 'main' }] },
    }) as unknown as AnyObject
  const worker2: ObjectRef = { apiVersion: 'v1', kind: 'Node', name: 'worker2' }
  const podRef = (name: string): ObjectRef => ({ apiVersion: 'v1', kind: 'Pod', namespace: 'app', name })

  step('only nodes that the lab has created and no longer lists are removed', async () => {
    await session.writer.create(node('worker1', { [labLabel]: 'lab' }))
    await session.writer.create(node('worker2', { [labLabel]: 'lab' }))
    await session.writer.create(node('theirs', {}))
    expect(await listUndeclaredNodes(session.reader, 'lab', ['worker1']), 'strays').toEqual(['worker2'])
  })

  step('a PodDisruptionBudget blocks a drain, and is named', async () => {
    await session.writer.create(pod('one', 'worker2'))
    const ready = { conditions: [{ type: 'Ready', status: 'True' }] }
    await setStatus(podRef('one'), { ...ready, phase: 'Running' })
    await setStatus(worker2, ready)
    await session.writer.create({
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { namespace: 'app', name: 'held' },
      spec: { minAvailable: 1, selector: { matchLabels: { app: 'held' } } },
    } as unknown as AnyObject)
    const held = await refusal(removeNode(session.writer, 'worker2', 3))
    assert(/one is held by its PodDisruptionBudget/.test(held.failure.cause ?? ''), `${held.failure.cause}`)
    const kept = (await session.reader.get(worker2)) as { spec?: { unschedulable?: boolean } } | undefined
    expect(kept?.spec?.unschedulable, 'cordoned').toBe(true)
    await session.writer.delete({
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      namespace: 'app',
      name: 'held',
    })
  })

  step('a worker that left the inventory is removed: its pods are evicted, and the node is deleted', async () => {
    // There is no kubelet to end the pod; if a node is not ready, the cluster deletes it.
    await setStatus(worker2, { conditions: [{ type: 'Ready', status: 'False' }] })
    expect(await play([nodesPruned('lab', ['worker1'], 10)]), 'what went').toEqual(['only-nodes lab: worker2'])
    expect(await session.reader.get(worker2), 'the node').toEqual(undefined)
    const evicted = await session.reader.get(podRef('one'))
    assert(evicted === undefined || evicted.metadata.deletionTimestamp !== undefined, 'its pod was evicted')
  })

  step('a join token exists only during its join', async () => {
    let token: Secret | undefined
    const secrets = { apiVersion: 'v1', kind: 'Secret' }
    const tokens = async () =>
      (await session.reader.list(secrets, { namespace: 'kube-system' })).filter(({ metadata }) =>
        metadata.name.startsWith('bootstrap-token-'),
      )
    const failing = withJoinToken(session.writer, 'worker1', async made => {
      token = made
      expect((await tokens()).length, 'tokens meanwhile').toBe(1)
      throw new Error('the join fails')
    })
    expect(await failing.catch((error: Error) => error.message), 'the error that is thrown').toBe('the join fails')
    assert(/^[a-z0-9]{6}\.[a-z0-9]{16}$/.test(token?.reveal() ?? ''), 'the token has the right format')
    expect((await tokens()).length, 'tokens afterwards').toBe(0)
  })
}
