import assert from 'node:assert'
import { expect } from 'vitest'
import {
  claim,
  claimSpec,
  configMap,
  crd,
  documentsOf,
  namespace,
  note,
  objectOf,
  secret,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import { appOf } from './cluster.ts'
import { type Cases, expectFailure, uidOf, writeSystem } from './trial.ts'

const prunedIn = (changes: readonly string[]): readonly string[] =>
  changes.flatMap(line => /^manifests-pruned \S+ (.*) "applied"/.exec(line)?.[1] ?? []).sort()

export const pruning: Cases = {
  async 'an empty or missing folder prunes nothing'(cluster) {
    await cluster.up(writeSystem(cluster, { 'settings.yml': [configMap('settings')] }))
    for (const files of [{}, { 'README.md': 'moved' }, { '10-settings.yaml': '' }])
      expect(await cluster.up({ ...writeSystem(cluster, files), pruneData: true }), 'changes').toEqual([])
    await expectFailure(cluster.up({ vars: { manifests: { folders: ['own'] } } }), 'manifest-folder')
    expect(await cluster.up({ systems: [appOf('own', [])] }), 'changes').toEqual([])
  },

  async '--app applies and prunes only that app'(cluster) {
    const apps = (...names: readonly string[][]) =>
      names.map((some, index) => appOf(`app${index}`, documentsOf(some.map(name => configMap(name)))))
    await cluster.up({ systems: apps(['old0', 'moved'], ['old1'], ['old2']) })
    const changes = await cluster.converge({ systems: apps(['new0'], ['new1', 'moved']), app: 'app0' })
    expect([changes.length, prunedIn(changes)], 'changes').toEqual([2, ['ConfigMap default/old0']])
  },

  async 'a Namespace or CRD stays while a file names an object of it'(cluster) {
    const inside = [withMetadata(configMap('settings'), { namespace: 'kept' }), note('kept.test', 'one')]
    await cluster.up(
      writeSystem(cluster, { '10-all.yaml': [namespace('kept'), namespace('default'), crd('kept.test'), ...inside] }),
    )
    expect(
      await cluster.up({ ...writeSystem(cluster, { '10-all.yaml': inside }), pruneData: true }),
      'changes',
    ).toEqual([])
  },

  async 'a generated Secret keeps its value, and goes only with --prune-data'(cluster) {
    const generated = [{ path: ['stringData', 'password'], other: 'other' }]
    const lab = (password: string) => ({
      systems: [
        appOf(
          'shop',
          documentsOf([secret('db', { password })]).map(document => ({ ...document, generated })),
        ),
      ],
    })
    await cluster.up(lab('first'))
    expect([await cluster.up(lab('second')), await cluster.up({})], 'changes').toEqual([[], []])
    expect(prunedIn(await cluster.up({ pruneData: true })), 'pruned').toEqual(['Secret default/db'])
  },

  async "a StatefulSet's claims outlive it, and their provisioner stays until they go"(cluster) {
    const retaining = objectOf('storage.k8s.io/v1', 'StorageClass', 'kept', {
      provisioner: 'andamio.dev/nfs',
      reclaimPolicy: 'Retain',
    })
    const volumeClaimTemplates = ['local', 'kept'].map(name => ({
      metadata: { name },
      spec: { ...claimSpec, storageClassName: name },
    }))
    const lab = (serviceName: string) => {
      const objects = [retaining, workload('StatefulSet', 'db', { spec: { serviceName, volumeClaimTemplates } })]
      return { systems: [appOf('shop', documentsOf(objects), { requires: ['volumes'] })], pruneData: true }
    }
    await cluster.converge(lab('first'))
    const data = await uidOf(cluster, claim('local-db-0'))
    await cluster.converge(lab('replaced'))
    expect(prunedIn(await cluster.converge({})), 'pruned').toEqual(['StatefulSet default/db', 'StorageClass kept'])
    assert(data !== undefined && data === (await uidOf(cluster, claim('local-db-0'))), 'the claim is the first one')
    await cluster.converge({ pruneData: true })
    assert(cluster.notices.join().endsWith('stays in nfs:/volumes/kept-db-0'), `the path is in ${cluster.notices}`)
  },
}
