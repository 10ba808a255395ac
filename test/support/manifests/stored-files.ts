/** Workloads with files on a node: their node selector, and the rollouts of a database. */
import { expect } from 'vitest'
import { type AnyObject, keyOf, type Pod, refOf } from '../../../kube/api/objects.ts'
import { drainNode } from '../../../kube/kubeadm/node-lifecycle.ts'
import { adoptedFact } from '../../../kube/manifest/adoption.ts'
import { fileNodesFact } from '../../../kube/manifest/file-nodes.ts'
import { hostnameLabel } from '../../../kube/manifest/selectors.ts'
import {
  claim,
  claimSpec,
  deployment,
  job,
  objectOf,
  textOf,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import type { Cluster, Lab } from './cluster.ts'
import { type Cases, liveField, shop } from './trial.ts'

const writing = (image: string, spec: object = {}) => ({
  spec,
  pod: { volumes: [{ name: 'v', hostPath: { path: '/data' } }] },
  container: { image, volumeMounts: [{ name: 'v', mountPath: '/data' }] },
})

const inDefault = (object: AnyObject): AnyObject => withMetadata(object, { namespace: 'default' })

const withFilesOn = (node: string, object: AnyObject): Lab => ({
  ...shop(object),
  known: { [fileNodesFact]: { [keyOf(refOf(inDefault(object)))]: { node } } },
})

async function listNodesOfPods({ api }: Cluster): Promise<readonly (string | undefined)[]> {
  const pods = await api.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace: 'default' })
  return [...new Set(pods.filter(({ metadata }) => !metadata.deletionTimestamp).map(({ spec }) => spec.nodeName))]
}

export const storedFiles: Cases = {
  async 'pods with files move to their node, and leave one that is gone'(cluster) {
    const set = workload('StatefulSet', 'notes', writing('notes:1', { replicas: 2 }))
    await cluster.up(shop(set))
    await cluster.converge(withFilesOn('worker2', set))
    expect([await listNodesOfPods(cluster), await cluster.up(shop(set))]).toEqual([['worker2'], []])
    await expect(cluster.up(withFilesOn('gone', set))).rejects.toMatchObject({
      failure: { cause: expect.stringContaining('waits for gone, which has the files') },
    })
    await cluster.up(withFilesOn('worker1', set))
    expect(await listNodesOfPods(cluster)).toEqual(['worker1'])
  },

  async 'a Job with files gets its node only when it runs again'(cluster) {
    await cluster.up(shop(job('seed', writing('seed:1'))))
    expect(await cluster.up(withFilesOn('worker2', job('seed', writing('seed:1'))))).toEqual([])
    const changed = job('seed', writing('seed:2'))
    await cluster.converge(withFilesOn('worker2', changed))
    expect(await liveField(cluster, changed, 'spec.template.spec.nodeSelector')).toEqual({ [hostnameLabel]: 'worker2' })
  },

  async 'a database with files that kubectl has applied is recreated from then on'(cluster) {
    const database = deployment('db', writing('postgres:17', { strategy: { rollingUpdate: { maxSurge: 1 } } }))
    cluster.kubectl('apply -f -', textOf([database]))
    await cluster.converge({ ...shop(database), known: { [adoptedFact]: ['Deployment default/db'] } })
    expect(await liveField(cluster, database, 'spec.strategy')).toEqual({ type: 'Recreate' })
    cluster.kubectl('apply -f -', textOf([database]))
    await cluster.converge(shop(database))
    expect(await liveField(cluster, database, 'spec.strategy')).toEqual({ type: 'Recreate' })
  },

  async 'a renamed database starts when the one on its files has ended'(cluster) {
    const [before, after] = ['db', 'postgres'].map(name => deployment(name, writing('postgres:17'))) as [
      AnyObject,
      AnyObject,
    ]
    await cluster.up(shop(before))
    const predicted = await cluster.check(shop(after))
    expect(predicted.join()).toContain('Deployment default/db')
    await cluster.up(shop(after))
    expect(await cluster.api.find(refOf(inDefault(before)))).toBeUndefined()
  },

  async 'a drain starts a database on another node only when its server has ended'(cluster) {
    const { api } = cluster
    const pod = { volumes: [{ name: 'v', nfs: { server: '192.0.2.1', path: '/db' } }] }
    await cluster.up(shop(deployment('db', { ...writing('postgres:17'), pod })))
    const list = (apiVersion: string, kind: string) => api.list<Pod>({ apiVersion, kind }, { namespace: 'default' })
    const [old = expect.unreachable()] = await list('v1', 'Pod')
    const node = { apiVersion: 'v1', kind: 'Node', name: old.spec.nodeName ?? '' }
    await api.patch(refOf(old), { metadata: { finalizers: ['example.com/ending'] } })
    const drained = drainNode(api, node.name)
    await api.until('the old pod', 60, async () => !!(await api.get(refOf(old)))?.metadata.deletionTimestamp || 'runs')
    const sets = await list('apps/v1', 'ReplicaSet')
    await api.patch(refOf(old), { metadata: { finalizers: null } })
    await drained
    await api.until('the new pod', 60, async () => (await listNodesOfPods(cluster)).some(Boolean) || 'has no node')
    await api.patch(node, { spec: { unschedulable: null } })
    expect(
      sets.filter(({ metadata }) => !metadata.deletionTimestamp),
      'what could start a pod',
    ).toEqual([])
    expect(await listNodesOfPods(cluster)).not.toContain(node.name)
  },

  async 'a new claim beside one with files keeps the node that it was given'(cluster) {
    const terms = [{ matchExpressions: [{ key: hostnameLabel, operator: 'In', values: ['worker2'] }] }]
    const local = { local: { path: '/srv/a' }, nodeAffinity: { required: { nodeSelectorTerms: terms } } }
    const spec = { ...local, accessModes: claimSpec.accessModes, capacity: { storage: '1Gi' } }
    const claims = [claim('filled', { volumeName: 'a', storageClassName: '' }), claim('shared')]
    const mounting = (...names: string[]) => ({
      pod: { volumes: names.map(name => ({ name, persistentVolumeClaim: { claimName: name } })) },
    })
    const workloads = [deployment('nginx', mounting('shared')), deployment('php', mounting('filled', 'shared'))]
    const lab = shop(objectOf('v1', 'PersistentVolume', 'a', { spec }), ...claims, ...workloads)
    await cluster.converge({ ...lab, systems: lab.systems?.map(app => ({ ...app, requires: ['volumes'] })) ?? [] })
    expect(await listNodesOfPods(cluster)).toEqual(['worker2'])
  },
}
