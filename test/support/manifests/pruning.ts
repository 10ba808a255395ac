import assert from 'node:assert'
import { expect } from 'vitest'
import {
  claim,
  claimSpec,
  configMap,
  crd,
  deployment,
  documentsOf,
  namespace,
  note,
  objectOf,
  secret,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import { appOf } from './cluster.ts'
import { type Cases, expectFailure, shop, uidOf, writeSystem } from './trial.ts'

const prunedIn = (changes: readonly string[]): readonly string[] =>
  changes.flatMap(line => /^manifests-pruned \S+ (.*) "applied"/.exec(line)?.[1] ?? []).sort()

export const pruning: Cases = {
  async "kubectl's copies of our objects stay, although they have our label"(cluster) {
    const lab = shop(deployment('web'), secret('db', { a: '1', b: '2' }))
    await cluster.up(lab)
    cluster.kubectl('expose deployment web --name mine --port 80')
    const copies = {
      created: ['', 'create'],
      applied: ['', 'apply'],
      'applied-by-server': ['', 'apply --server-side'],
      'created-with-managers': [' --show-managed-fields', 'create'],
      'applied-with-managers': [' --show-managed-fields', 'apply'],
    }
    for (const [name, [flags, verb]] of Object.entries(copies)) {
      const { metadata, data, ...rest } = JSON.parse(cluster.kubectl(`get secret db -o json${flags}`))
      // Without the key b, our record of that field stays on the copy.
      const copy = { ...rest, metadata: { ...metadata, name, uid: undefined, resourceVersion: undefined } }
      cluster.kubectl(`${verb} -f -`, JSON.stringify({ ...copy, data: { a: data.a } }))
    }
    expect(await cluster.converge({ ...lab, pruneData: true }), 'changes').toEqual([])
    cluster.kubectl('set image deployment/web main=web:2')
    expect(prunedIn(await cluster.converge({})), 'pruned').toEqual(['Deployment default/web', 'Secret default/db'])
    // Fails if one of them is gone.
    cluster.kubectl(`delete service/mine secret/${Object.keys(copies).join(' secret/')}`)
  },

  async 'an object that was transferred by its label is applied once, and then pruned'(cluster) {
    cluster.kubectl('create configmap settings --from-literal colour=blue')
    cluster.kubectl('label configmap settings andamio.dev/owned-by=demo.shop')
    expect(await cluster.converge(shop(configMap('settings'))), 'changes').toEqual([
      'manifest ConfigMap default/settings: object "created by hand" -> "applied"',
    ])
    expect(prunedIn(await cluster.converge({})), 'pruned').toEqual(['ConfigMap default/settings'])
  },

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
