import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import type { PersistentVolume } from '../../kube/api/objects.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { inSandbox, type Sandbox, sandboxNamespace } from '../sandbox.ts'

const text = 'kept'

/** A PVC gets a volume dynamically. The volume outlives its pod and is deleted with the PVC. */
export const volumesFromClaims: Check = {
  id: 'S5-05',
  title: 'A PVC is provisioned dynamically, and data survives the pod',
  async look(run) {
    const workers = run.lab.groups.get('workers') ?? []
    const hasNfs = (run.lab.groups.get('storage') ?? []).length > 0
    const summary = await inSandbox(run, 'volumes', async sandbox => [
      await checkLocalClass(sandbox),
      ...(hasNfs ? [await checkNfsClass(sandbox, workers)] : []),
    ])
    return [...summary, await untilVolumesDeleted(run)].join('; ')
  },
}

async function checkLocalClass(sandbox: Sandbox): Promise<string> {
  // Without a class, the claim gets the cluster's default one.
  await claim(sandbox, 'disk', 'ReadWriteOnce')
  await sandbox.createPod('writer', mounting('disk'))
  const [first] = await sandbox.untilReady('writer')
  await sandbox.exec('writer', 'write', '/data/file', text)
  await sandbox.deletePod('writer')
  await sandbox.createPod('writer', mounting('disk'))
  const [second] = await sandbox.untilReady('writer')
  const read = await sandbox.exec('writer', 'read', '/data/file')
  const [before, after] = [first?.spec.nodeName, second?.spec.nodeName]
  expect(read === text && before === after, `the new pod on ${after} reads ${JSON.stringify(read)}`)
  return `local: a new pod on ${after} reads what the deleted one wrote`
}

/** With a single worker, both pods run there. */
async function checkNfsClass(sandbox: Sandbox, workers: readonly string[]): Promise<string> {
  const [one = '', other = one] = workers
  await claim(sandbox, 'shared', 'ReadWriteMany', 'nfs')
  await sandbox.createPod('one', { ...mounting('shared'), ...onNode(one) })
  await sandbox.createPod('other', { ...mounting('shared'), ...onNode(other) })
  await Promise.all([sandbox.untilReady('one'), sandbox.untilReady('other')])
  await sandbox.exec('one', 'write', '/data/file', text)
  const read = await sandbox.exec('other', 'read', '/data/file')
  expect(read === text, `${other} reads ${JSON.stringify(read)}, ${one} wrote ${text}`)
  return `nfs: ${other} reads what ${one} wrote`
}

/** The provisioner deletes a PV only after its folder, so this covers both. */
async function untilVolumesDeleted(run: Run): Promise<string> {
  const reader = await clusterOf(run)
  const seconds = await until(run, 'the volumes to be deleted', 120, async () => {
    const volumes = await reader.list<PersistentVolume>({ apiVersion: 'v1', kind: 'PersistentVolume' })
    const left = volumes.filter(({ spec }) => spec.claimRef?.namespace === sandboxNamespace('volumes'))
    return left.length === 0 ? true : `${left.map(({ metadata }) => metadata.name).join(', ')} still there`
  })
  return `volumes deleted ${seconds.toFixed(0)} s after their claims`
}

const onNode = (node: string) => ({ nodeSelector: { 'kubernetes.io/hostname': node } })

const mounting = (claimName: string) => ({
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }],
  container: { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
})

const claim = (sandbox: Sandbox, name: string, mode: string, storageClassName?: string): Promise<void> =>
  sandbox.create({ apiVersion: 'v1', kind: 'PersistentVolumeClaim' }, name, {
    spec: {
      accessModes: [mode],
      resources: { requests: { storage: '10Mi' } },
      ...(storageClassName ? { storageClassName } : {}),
    },
  })
