import { expect } from 'vitest'
import { diagnoseControlPlane } from '../../../kube/api/control-plane-health.ts'
import type { AnyObject, ObjectRef } from '../../../kube/api/objects.ts'
import { diagnoseSlowJoin } from '../../../kube/kubeadm/join.ts'
import { step } from '../step.ts'
import { refusal, session, setStatus, waits } from './stage.ts'

const ref = (component: string): ObjectRef => ({
  apiVersion: 'v1',
  kind: 'Pod',
  namespace: 'kube-system',
  name: `${component}-cp`,
})

async function put(component: string, ready: boolean, containers: object): Promise<void> {
  const { name, namespace } = ref(component)
  if (!(await session.reader.get(ref(component))))
    await session.writer.create({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace, name, labels: { component, tier: 'control-plane' } },
      spec: { nodeName: 'cp', containers: [{ name: component, image: component }] },
    } as unknown as AnyObject)
  await setStatus(ref(component), {
    phase: 'Running',
    conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }],
    containerStatuses: [{ name: component, image: component, imageID: '', ready, restartCount: 0, ...containers }],
  })
}

/** A wait reports an unhealthy component of the control plane if that causes the delay. */
export function controlPlaneOf(): void {
  const clusterInfo = { name: 'cluster-info', namespace: 'kube-public' }
  const sign = (data: object) =>
    session.writer.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: clusterInfo, data } as unknown as AnyObject)

  step('a wait names a controller-manager that crash-loops, before the missing condition', async () => {
    await put('kube-scheduler', true, {})
    await put('kube-controller-manager', false, {
      restartCount: 4,
      state: { waiting: { reason: 'CrashLoopBackOff', message: 'back-off 40s restarting failed container' } },
    })
    const cause =
      'kube-controller-manager on cp is in CrashLoopBackOff (4 restarts); its controller has not seen it yet'
    const failed = await refusal(
      session.writer.until('the Deployment', 9, async () => 'its controller has not seen it yet'),
    )
    expect(failed.failure.cause, 'the cause').toEqual(cause)
    expect(
      waits.filter(wait => wait.startsWith('the Deployment: ')),
      'reported causes',
    ).toEqual(['the Deployment: its controller has not seen it yet', `the Deployment: ${cause}`])
  })

  step('a join reports the same, and that its token is not signed', async () => {
    await sign({ kubeconfig: '' })
    expect(await diagnoseSlowJoin(session.reader, 'abcdef'), 'reported causes').toBe(
      'kube-controller-manager on cp is in CrashLoopBackOff (4 restarts); its token is not signed in kube-public/cluster-info yet',
    )
    await put('kube-controller-manager', true, {
      restartCount: 4,
      state: { running: { startedAt: '2020-01-01T00:00:00Z' } },
    })
    expect(await diagnoseControlPlane(session.reader), 'the healthy control plane').toEqual(undefined)
    await sign({ kubeconfig: '', 'jws-kubeconfig-abcdef': 'signature' })
    expect(await diagnoseSlowJoin(session.reader, 'abcdef'), 'the join').toEqual(undefined)
  })
}
