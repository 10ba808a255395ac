/** Every object of the default lab is deleted, one at a time: `status` notices it, and its advice keeps every volume. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { probeResources } from '../../engine/resource/probe-runner.ts'
import { type AnyResource, present } from '../../engine/resource/resource.ts'
import { type AnyObject, type ObjectRef, type Pod, refOf, showRef } from '../../kube/api/objects.ts'
import { runTool } from '../../kube/images/tool.ts'
import { Catalog } from '../../kube/manifest/catalog.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import { manifestResources } from '../../kube/manifest/pipeline.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { explainTerminatingClaim } from '../../kube/manifest/terminating-claim.ts'
import { claim, claimSpec, workload } from '../../kube/manifest/testing/objects.ts'
import { flannelVars } from '../../kube/nodes/pod-network.ts'
import { images } from '../../kube/versions.ts'
import { labObjects } from '../../roles/manifests/role.ts'
import { Cluster, type Lab, resourcesOf, viewOfLab } from '../support/manifests/cluster.ts'
import { shop } from '../support/manifests/trial.ts'

const cluster = await Cluster.start()
afterAll(() => cluster.stop())
const { api, controlPlane } = cluster

const defaultLab: Lab = { vars: { manifests: { folders: ['probe'] }, 'file-manager': { variant: 'advanced2' } } }
const flannel = new Catalog('demo', [
  readFolder('flannel', { images, network: flannelVars.vars, apiAddress: '192.0.2.1', apiPort: 6443 }),
])
const resourcesOfUp = (lab: Lab): readonly AnyResource[] => [...manifestResources(flannel), ...resourcesOf(lab, true)]
const up = (lab: Lab) => cluster.play(resourcesOfUp(lab))
beforeAll(() => up(defaultLab), 180_000)

const listClaims = () => api.list({ apiVersion: 'v1', kind: 'PersistentVolumeClaim' })

const readBindings = async () =>
  (await listClaims()).map(one => `${showRef(refOf(one))}: ${stringsAt(one, 'status.phase', 'spec.volumeName')}`)

/** What `status` finds in the declared objects and in the claims. */
async function readStatus(lab: Lab) {
  const probes = resourcesOfUp(lab).flatMap(({ kind, id, health }) => (health ? [{ kind, id, ...health }] : []))
  const session = present({ reader: api, roundTrips: () => 0 } as never)
  const answers = [...(await probeResources(probes, { session: async () => session }))]
  const pods = await api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' })
  const held = await Promise.all((await listClaims()).map(one => explainTerminatingClaim({}, api, one, pods)))
  return {
    outages: answers.flatMap(
      ([{ findOutage }, current]) => (current.is !== 'unknown' && findOutage(current, 'cluster')) || [],
    ),
    heldClaims: held.filter(one => one !== undefined),
  }
}

/** Runs the kubectl commands of the advice as they are printed. */
async function follow(next: string): Promise<void> {
  for (const [, words] of next.matchAll(/andamio kubectl (.*)/g))
    await runTool('sh', ['-c', `"$0" ${words}`, controlPlane.program('kubectl')], {
      env: { KUBECONFIG: controlPlane.kubeconfig },
      timeoutSeconds: 120,
    })
}

const patient = { timeout: 90_000 }

/** Kubernetes keeps a claim that is mounted, and a volume that is bound. */
async function deleteAsUser(ref: ObjectRef): Promise<void> {
  await api.delete(ref)
  if (!ref.kind.startsWith('PersistentVolume')) await expect.poll(() => api.find(ref), patient).toBeUndefined()
}

const refs = [...flannel.objects, ...labObjects(viewOfLab(defaultLab)).objects].map(({ ref }) => ref)
// A volume stays until its claim goes, which a later case causes.
const inOrder = refs.toSorted((a, b) => Number(b.kind === 'PersistentVolume') - Number(a.kind === 'PersistentVolume'))

test.each(inOrder.map(ref => [showRef(ref), ref] as const))('%s is deleted', async (name, ref) => {
  const bindings = await readBindings()
  await deleteAsUser(ref)
  const { outages, heldClaims } = await readStatus(defaultLab)
  if (ref.kind === 'PersistentVolume') expect([outages, await readBindings()]).toEqual([[], bindings])
  else if (ref.kind === 'PersistentVolumeClaim')
    expect(heldClaims).toMatchObject([{ message: `${name} is being deleted` }])
  else
    expect(outages.find(({ part }) => part === name)).toEqual({
      part: name,
      state: 'does not exist',
      within: ref.namespace && `Namespace ${ref.namespace}`,
      isHarmless: ref.kind === 'PodDisruptionBudget' || undefined,
    })
  for (const { next } of heldClaims) await follow(next)
  await up(defaultLab)
  expect(await readStatus(defaultLab)).toEqual({ outages: [], heldClaims: [] })
  expect(await readBindings()).toEqual(bindings)
})

test.each(['local', 'nfs'])('the deleted claim of a StatefulSet gets its volume of the class %s back', async name => {
  const container = { volumeMounts: [{ name: 'data', mountPath: '/data' }] }
  const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: { ...claimSpec, storageClassName: name } }]
  const withVolumes = { vars: { ...defaultLab.vars, volumes: { installed: true } } }
  const lab = { ...shop(workload('StatefulSet', name, { container, spec: { volumeClaimTemplates } })), ...withVolumes }
  await up(withVolumes)
  await up(lab)
  const ref = { ...refOf(claim(`data-${name}-0`)), namespace: 'default' }
  const before = (await api.get(ref)) as AnyObject
  await deleteAsUser(ref)
  for (const { next } of (await readStatus(lab)).heldClaims) await follow(next)
  await up(lab)
  await expect
    .poll(async () => stringsAt(await api.find(ref), 'status.phase', 'spec.volumeName'), patient)
    .toEqual(['Bound', `pvc-${before.metadata.uid}`])
  expect((await api.get(ref))?.metadata.uid).not.toBe(before.metadata.uid)
})
