/**
 * Installs and removes public applications on a real control plane with simulated kubelets: 30 folders and all install
 * files and charts of a corpus. Each must be applied as predicted, change nothing at a second run, and leave nothing.
 * Runs without a route to other machines. Needs root, the mirror's programs, and Helm and kustomize in the PATH.
 * npm run e2e -- corpus-cluster FOLDER [PATTERN]; support/corpus.ts describes the folder.
 */
import { afterAll, expect, test } from 'vitest'
import { builtInKind } from '../../kube/api/kinds.ts'
import { type AnyObject, type ObjectRef, showRef } from '../../kube/api/objects.ts'
import { podSpecOf, referencesOf, valuesAt } from '../../kube/manifest/references.ts'
import { explain, labWith, listFolders, listInstalls, nameOf, readWithKubectl } from '../support/corpus.ts'
import { say } from '../support/log.ts'
import { Cluster } from '../support/manifests/cluster.ts'

const sampleSize = 30

const cluster = await Cluster.start()
// An init container of Argo CD creates this Secret, and simulated pods run nothing. No file names it, so it stays.
await cluster.api.create({ apiVersion: 'v1', kind: 'Secret', metadata: { namespace: 'default', name: 'argocd-redis' } })
const empty = await cluster.listAll()

const isObject = ({ kind, name, namespace = 'default' }: ObjectRef, { metadata, ...object }: AnyObject): boolean =>
  object.kind === kind &&
  metadata.name === name &&
  (builtInKind(object)?.namespaced !== true || (metadata.namespace ?? 'default') === namespace)

/** Why a folder cannot run by itself, whichever tool applies it. */
function findObstacle(objects: readonly AnyObject[]): string | undefined {
  const workloads = objects.filter(podSpecOf)
  if (workloads.length === 0) return 'it has no workload'
  const labels = workloads.flatMap(workload => Object.keys(valuesAt(podSpecOf(workload), 'nodeSelector')[0] ?? {}))
  const label = labels.find(name => name !== 'kubernetes.io/os')
  if (label) return `it selects nodes by ${label}`
  const missing = workloads
    .flatMap(referencesOf)
    .filter(({ kind, name }) => !['Namespace', 'StorageClass'].includes(kind) && name !== 'default')
    .find(ref => !objects.some(object => isObject(ref, object)))
  return missing && `it lacks ${showRef(missing)}`
}

async function installAndRemove(path: string): Promise<void> {
  try {
    const changes = await cluster.converge(await labWith(path))
    // A chart generates other passwords at each reading.
    expect(await cluster.check(await labWith(path)), 'changes after the files are read again').toEqual([])
    say(`${changes.length} changes, as predicted`)
  } catch (error) {
    throw new Error(explain(error))
  } finally {
    await cluster.up({ pruneData: true })
    await cluster.expectOnly(empty)
  }
}

const installs = listInstalls()
const sample: string[] = []
for (const folder of listFolders()) {
  if (sample.length === sampleSize) break
  const objects = await readWithKubectl(cluster, folder)
  const obstacle = objects ? findObstacle(objects) : 'kubectl refuses it'
  if (obstacle) say(`not in the sample: ${nameOf(folder)}: ${obstacle}`)
  else sample.push(folder)
}

for (const path of [...installs, ...sample])
  test(`${nameOf(path)} is installed and removed`, () => installAndRemove(path))

test('the corpus is large enough', () => {
  expect(installs.length, 'install files and charts').toBeGreaterThanOrEqual(2)
  expect(sample, 'folders').toHaveLength(sampleSize)
})

afterAll(() => cluster.stop())
