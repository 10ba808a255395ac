/** Entries of `apps`, from their files to the cluster. */

import assert from 'node:assert'
import { execFile, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { withField } from '../../../kube/manifest/normalize.ts'
import { ownerLabel } from '../../../kube/manifest/ownership.ts'
import { assertNoMistakes } from '../../../kube/manifest/read/parsed.ts'
import {
  autoscaler,
  claim,
  deployment,
  job,
  objectOf,
  secret,
  service,
  textOf,
  withMetadata,
} from '../../../kube/manifest/testing/objects.ts'
import { readApps } from '../../../lab/apps/read/app.ts'
import { registryProgram } from '../../../mirror/image-programs.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import type { Cluster, Lab } from './cluster.ts'
import { type Cases, expectFailure, liveField, podsOf } from './trial.ts'

const password = secret('db', { password: '{{ randAlphaNum 16 }}' })
const web = deployment('web', { container: { envFrom: [{ secretRef: { name: 'db' } }] } })
const hook = (name: string, event: string) => withMetadata(job(name), { annotations: { 'helm.sh/hook': event } })

const chart = {
  'Chart.yaml': 'apiVersion: v2\nname: shop\nversion: 1.0.0\n',
  'values.yaml': 'cache: false\n',
  'templates/web.yaml': textOf([web, password]),
  'templates/cache.yaml': `{{- if .Values.cache }}\n${textOf([deployment('cache')])}{{- end }}\n`,
  'templates/hooks.yaml': textOf([hook('after', 'post-install'), hook('before', 'pre-install'), hook('test', 'test')]),
}

/** Renders the app again, as each run does. */
async function labWith({ controlPlane: { folder } }: Cluster, shop: AppEntry): Promise<Lab> {
  const read = await readApps({ apps: { shop }, file: join(folder, 'lab.yaml'), groups: new Map() })
  assertNoMistakes(read.flatMap(({ mistakes }) => mistakes))
  return { systems: read.map(({ system }) => system) }
}

function labWithChart(cluster: Cluster, values: AppEntry['values'] = {}): Promise<Lab> {
  writeFiles(join(cluster.controlPlane.folder, 'chart'), chart)
  return labWith(cluster, { chart: './chart', values })
}

const registry = '127.0.0.1:5000'

/** Runs `work` while a real registry has the chart, Helm trusts it, and the caches are those of this case. */
async function withChartInRegistry(folder: string, work: (stopRegistry: () => void) => Promise<void>): Promise<void> {
  const tls = { certificate: join(folder, 'pki/apiserver.crt'), key: join(folder, 'pki/apiserver.key') }
  const storage = { inmemory: {} }
  writeFiles(folder, { 'registry.yaml': JSON.stringify({ version: '0.1', storage, http: { addr: registry, tls } }) })
  writeFiles(join(folder, 'chart'), chart)
  const program = join(await folderOf(cacheFolder(), registryProgram), 'docker-registry')
  const server = spawn(program, ['serve', join(folder, 'registry.yaml')], { stdio: ['ignore', 'ignore', 'pipe'] })
  const original = process.env
  process.env = { ...original, SSL_CERT_FILE: join(folder, 'pki/ca.crt'), XDG_CACHE_HOME: join(folder, 'cache') }
  try {
    for await (const line of createInterface(server.stderr)) if (line.includes('listening on')) break
    server.stderr.resume()
    const helm = (...args: readonly string[]) => promisify(execFile)('helm', args, { cwd: folder })
    await helm('package', 'chart')
    await helm('push', 'shop-1.0.0.tgz', `oci://${registry}/charts`)
    await work(() => server.kill('SIGKILL'))
  } finally {
    process.env = original
    server.kill('SIGKILL')
  }
}

const objectsIn = (changes: readonly string[]) =>
  changes.flatMap(line => /^manifest \S+ \S+\/(\S+):/.exec(line)?.[1] ?? [])

export const apps: Cases = {
  async 'a chart under `apps` follows its values, and keeps its password'(cluster) {
    expect(objectsIn(await cluster.converge(await labWithChart(cluster))), 'order').toEqual([
      'before',
      'db',
      'web',
      'after',
    ])
    const readState = async () => [await liveField(cluster, password, 'data.password'), await podsOf(cluster, web)]
    const installed = await readState()
    assert(installed.every(Boolean), 'the password and the pod exist')
    expect(objectsIn(await cluster.converge(await labWithChart(cluster, { cache: true }))), 'new objects').toEqual([
      'cache',
    ])
    expect(await cluster.converge(await labWithChart(cluster)), 'changes').toEqual([
      'manifests-pruned demo: Deployment default/cache "applied" -> null',
    ])
    expect(await readState(), 'password and pod').toEqual(installed)
  },

  async 'a chart comes from an OCI registry once, with a file of values and a namespace'(cluster) {
    const { folder } = cluster.controlPlane
    writeFiles(folder, { 'lab-values.yaml': 'cache: true\n' })
    const address = `oci://${registry}/charts/shop`
    const entry = { chart: address, version: '1.0.0', valuesFiles: ['./lab-values.yaml'], namespace: 'shop' }
    await withChartInRegistry(folder, async stopRegistry => {
      await expectFailure(labWith(cluster, { ...entry, version: '2.0.0' }), 'manifest-render', /not found/)
      await cluster.converge(await labWith(cluster, entry))
      const cache = withMetadata(deployment('cache'), { namespace: 'shop' })
      expect(await liveField(cluster, cache, 'status.readyReplicas'), 'pods of the cache').toBe(1)
      stopRegistry()
      expect(await cluster.up(await labWith(cluster, entry)), 'changes without the registry').toEqual([])
    })
  },

  async "a kustomization's generated ConfigMap is replaced together with the pods"(cluster) {
    const reading = deployment('web', { container: { envFrom: [{ configMapRef: { name: 'settings' } }] } })
    async function install(colour: string) {
      const configMapGenerator = [{ name: 'settings', literals: [`colour=${colour}`] }]
      writeFiles(join(cluster.controlPlane.folder, 'project'), {
        'k8s/base/kustomization.yaml': JSON.stringify({ resources: ['web.yaml'] }),
        'k8s/base/web.yaml': textOf([reading]),
        'k8s/dev/kustomization.yaml': JSON.stringify({ resources: ['../base'], configMapGenerator }),
      })
      await cluster.converge(await labWith(cluster, { folder: './project' }))
      const ours = await cluster.api.list({ apiVersion: 'v1', kind: 'ConfigMap' }, { labelSelector: ownerLabel })
      expect(
        ours.map(({ data }) => data),
        'ConfigMaps',
      ).toEqual([{ colour }])
      return podsOf(cluster, reading)
    }
    assert((await install('blue')) !== (await install('red')), 'the pods are new')
  },

  async 'a claim, an Ingress, a LoadBalancer and an autoscaler bring in their systems'(cluster) {
    const volumes = [{ name: 'v', persistentVolumeClaim: { claimName: 'data' } }]
    const data = claim('data', { storageClassName: 'standard' })
    const ingress = objectOf('networking.k8s.io/v1', 'Ingress', 'web', {
      spec: { ingressClassName: 'nginx', defaultBackend: { service: { name: 'web', port: { number: 80 } } } },
    })
    const balancer = withField(service('web'), ['spec', 'type'], 'LoadBalancer')
    const objects = [ingress, balancer, autoscaler('web', 1), deployment('web', { pod: { volumes } }), data]
    writeFiles(join(cluster.controlPlane.folder, 'cloud'), { 'all.yml': textOf(objects) })
    const changes = await cluster.converge(await labWith(cluster, { folder: './cloud' }))
    const own = changes.findIndex(line => line.endsWith('cloud/all.yml"'))
    for (const system of ['volumes', 'ingress', 'service-lb', 'metrics'])
      assert(
        changes.slice(0, own).some(line => line.startsWith(`manifest-ready ${system}/`)),
        `${system} is ready before the app begins`,
      )
    expect(await liveField(cluster, data, 'status.phase'), 'the claim').toBe('Bound')
    expect(await liveField(cluster, ingress, 'spec.ingressClassName'), 'the class of the Ingress').toBe('nginx')
  },
}
