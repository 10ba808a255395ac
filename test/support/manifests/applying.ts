import assert from 'node:assert'
import { expect } from 'vitest'
import { refOf } from '../../../kube/api/objects.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { manifestsPruned } from '../../../kube/manifest/prune.ts'
import {
  autoscaler,
  claim,
  clusterRole,
  configMap,
  crd,
  deployment,
  job,
  namespace,
  note,
  objectOf,
  podSpec,
  secret,
  service,
  textOf,
  withMetadata,
  workload,
} from '../../../kube/manifest/testing/objects.ts'
import { flannel } from '../../../roles/flannel/role.ts'
import { resourcesOf } from '../../../roles/testing/role-fixture.ts'
import { type Cases, expectFailure, liveField, podsOf, shop, uidOf, writeSystem } from './trial.ts'

const probe = { manifests: { folders: ['probe'] } }
const readsSettings = { container: { envFrom: [{ configMapRef: { name: 'settings' } }] } }

export const installing: Cases = {
  async "the default lab's manifests converge"(cluster) {
    const network = () => cluster.play(resourcesOf(flannel, { host: 'cluster' }))
    assert((await network()).length > 0, 'Flannel is installed')
    const changes = await cluster.converge({ vars: { ...probe, 'file-manager': { variant: 'advanced2' } } })
    assert(
      changes.some(line => line.startsWith('manifest Deployment probe/probe')),
      'the probe is installed',
    )
    expect(await network(), "changes of Flannel's second run").toEqual([])
    await cluster.play([manifestsPruned(new Catalog('demo', []), { includes: () => true, data: true })])
  },

  async 'a cluster-scoped object with a namespace stays'(cluster) {
    await cluster.api.apply(crd('foreign.test', 'Cluster'))
    await cluster.api.until(
      'the CRD',
      30,
      async () => (await cluster.api.otherKinds()).some(({ kind }) => kind === 'Note') || 'not served',
    )
    const objects = [clusterRole('lister'), note('foreign.test', 'one')]
    await cluster.converge(
      writeSystem(cluster, { '50-role.yaml': objects.map(object => withMetadata(object, { namespace: 'default' })) }),
    )
    for (const object of objects) assert((await uidOf(cluster, object)) !== undefined, `the ${object.kind} exists`)
    await cluster.api.delete(refOf(crd('foreign.test')))
    await cluster.api.until(
      'the CRD to go',
      30,
      async () => !(await uidOf(cluster, crd('foreign.test'))) || 'it exists',
    )
  },

  async 'an octal mode keeps its value'(cluster) {
    const web = deployment('web', {
      pod: { volumes: [{ name: 'v', configMap: { name: 'settings', defaultMode: 'MODE' } }] },
    })
    for (const [written, value] of Object.entries({ '0400': 256, '0644': 420 })) {
      await cluster.converge(
        writeSystem(cluster, { '50-web.yaml': textOf([configMap('settings'), web]).replace('"MODE"', written) }),
      )
      expect(await liveField(cluster, web, 'spec.template.spec.volumes.configMap.defaultMode'), 'the mode').toEqual(
        value,
      )
    }
  },

  async 'a ConfigMap, a Namespace and a CRD may come after the objects that need them'(cluster) {
    const pod = withMetadata(objectOf('v1', 'Pod', 'one', { spec: podSpec({}) }), { namespace: 'late' })
    const files = {
      '50-web.yaml': [deployment('web', readsSettings), pod, note('a.test', 'one'), crd('a.test')],
      '51-rest.yaml': [configMap('settings'), namespace('late'), crd('b.test'), note('b.test', 'one')],
    }
    const changes = await cluster.converge(writeSystem(cluster, files))
    expect(changes.filter(line => line.startsWith('manifest ')).length, 'objects').toBe(8)
  },

  async 'a required system is installed first'(cluster) {
    const store = deployment('store', {
      pod: { volumes: [{ name: 'v', persistentVolumeClaim: { claimName: 'data' } }] },
    })
    const files = {
      '01-claim.yaml': [claim('data')],
      '02-store.yaml': [store],
      '03-settings.yaml': [configMap('settings')],
    }
    await cluster.converge(writeSystem(cluster, files, ['volumes']))
    expect(await liveField(cluster, claim('data'), 'status.phase'), 'the claim').toBe('Bound')
  },

  async 'a Job with a TTL runs once, and a suspended one is not waited for'(cluster) {
    const once = job('once', { spec: { ttlSecondsAfterFinished: 0 } })
    await cluster.converge(shop(once, job('later', { spec: { suspend: true } })))
    expect(await liveField(cluster, once, 'status.succeeded'), 'its runs').toBe(1)
  },

  async 'of a repeated variable the last counts'(cluster) {
    const web = deployment('web', { container: { env: ['a', 'b'].map(value => ({ name: 'MODE', value })) } })
    await cluster.converge(shop(web))
    expect(await liveField(cluster, web, 'spec.template.spec.containers.env.value'), 'MODE').toBe('b')
  },

  async 'objects that were exported from a cluster are accepted'(cluster) {
    const objects = [deployment('web'), service('web'), configMap('settings')]
    await cluster.up(shop(...objects))
    const exported = await Promise.all(objects.map(object => cluster.api.get(refOf(object))))
    await cluster.up({})
    await cluster.converge(shop(...exported.filter(object => object !== undefined)))
  },

  async 'the probe gives its NodePort to an app, and takes it back'(cluster) {
    const port = () => liveField(cluster, withMetadata(service('probe'), { namespace: 'probe' }), 'spec.ports.nodePort')
    await cluster.up({ vars: probe })
    await cluster.converge({ ...shop(service('web', 30080)), vars: probe })
    expect(await port(), "the probe's port").toBe(30079)
    await cluster.converge({ vars: probe })
    expect(await port(), "the probe's port").toBe(30080)
  },
}

export const changing: Cases = {
  async 'a StatefulSet with OnDelete or a partition is ready without replacing all pods'(cluster) {
    const strategies = { manual: { type: 'OnDelete' }, partly: { rollingUpdate: { partition: 1 } } }
    const sets = (image: string) =>
      Object.entries(strategies).map(([name, updateStrategy]) =>
        workload('StatefulSet', name, { spec: { replicas: 2, updateStrategy }, container: { image } }),
      )
    await cluster.converge(shop(...sets('web:1')))
    await cluster.converge(shop(...sets('web:2')))
    expect(
      await Promise.all(sets('').map(set => liveField(cluster, set, 'status.updatedReplicas'))),
      'updated pods',
    ).toEqual([undefined, 1])
  },

  async 'the strategy changes to Recreate in place'(cluster) {
    const web = deployment('web')
    await cluster.up(shop(web))
    const pods = await podsOf(cluster, web)
    await cluster.converge(shop(deployment('web', { spec: { strategy: { type: 'Recreate' } } })))
    expect([await liveField(cluster, web, 'spec.strategy'), await podsOf(cluster, web)], 'strategy and pods').toEqual([
      { type: 'Recreate' },
      pods,
    ])
  },

  async 'a changed Job is replaced, but not by an invalid one'(cluster) {
    await cluster.up(shop(job('migrate')))
    const first = await uidOf(cluster, job('migrate'))
    await expectFailure(
      cluster.up(shop(job('migrate', { container: { name: 'No Name' } }))),
      'manifest-refused',
      /No Name/,
    )
    expect(await uidOf(cluster, job('migrate')), 'the Job').toEqual(first)
    await cluster.converge(shop(job('migrate', { container: { image: 'web:2' } })))
    assert((await uidOf(cluster, job('migrate'))) !== first, 'the Job is new')
  },

  async 'a renamed workload gets the host port of its predecessor'(cluster) {
    const agent = (name: string) =>
      workload('DaemonSet', name, { container: { ports: [{ containerPort: 80, hostPort: 80 }] } })
    await cluster.up(shop(agent('old')))
    await cluster.converge(shop(agent('new')))
    expect(await liveField(cluster, agent('new'), 'status.numberReady'), 'ready pods').toBe(3)
  },

  async 'a claim is not replaced'(cluster) {
    await cluster.up(shop(claim('data')))
    const changed = { ...shop(claim('data', { accessModes: ['ReadWriteMany'] })), pruneData: true }
    await expectFailure(
      cluster.up(changed),
      'manifest-refused',
      /kubectl\S* delete PersistentVolumeClaim data -n default/,
    )
  },

  async 'an autoscaler keeps its replicas until it is removed'(cluster) {
    const web = (image: string, spec = {}) => deployment('web', { spec, container: { image } })
    const replicas = () => liveField(cluster, web(''), 'status.readyReplicas')
    await cluster.up(shop(web('web:1', { replicas: 1 }), autoscaler('web', 3)))
    expect(await replicas(), 'replicas when the first run ends').toBe(3)
    await cluster.converge(shop(web('web:1', { replicas: 1 }), autoscaler('web', 4)))
    expect(await replicas(), 'replicas when a run has raised the minimum').toBe(4)
    const changes = await cluster.converge(shop(web('web:2', { replicas: 1 }), autoscaler('web', 3)))
    expect([await replicas(), changes.filter(line => line.includes('replicas'))], 'replicas and their changes').toEqual(
      [4, []],
    )
    await cluster.converge(shop(web('web:2')))
    expect(await replicas(), 'replicas').toBe(1)
  },

  async 'pods restart when their ConfigMap or Secret changes, also after a run that failed in between'(cluster) {
    const web = deployment('web', { ...readsSettings, pod: { volumes: [{ name: 'v', secret: { secretName: 'db' } }] } })
    const reloading = withMetadata(deployment('reloading', readsSettings), {
      annotations: { 'andamio.dev/restart': 'false' },
    })
    const configs = (colour: string, password: string) => [
      configMap('settings', { colour }),
      secret('db', { password }),
    ]
    await cluster.up(shop(web, reloading, ...configs('blue', 'first')))
    const [pods, kept] = [new Set([await podsOf(cluster, web)]), await podsOf(cluster, reloading)]
    await cluster.converge(shop(web, reloading, ...configs('red', 'first')))
    pods.add(await podsOf(cluster, web))
    await expectFailure(
      cluster.up(shop(web, reloading, ...configs('red', 'second'), configMap('wrong', { 'No Key': '' }))),
      'manifest-refused',
    )
    expect(await liveField(cluster, secret('db', {}), 'data.password'), 'the Secret').toEqual(btoa('second'))
    await cluster.converge(shop(web, reloading, ...configs('red', 'second')))
    pods.add(await podsOf(cluster, web))
    expect([pods.size, await podsOf(cluster, reloading)], 'generations of pods').toEqual([3, kept])
    const annotations = { 'andamio.dev/config-revisions': 'ConfigMap/settings=1,Secret/db=1' }
    expect(await liveField(cluster, web, 'spec.template.metadata.annotations'), 'what pods reveal').toEqual(annotations)
  },

  async "Services swap their NodePorts, but take none of somebody else's"(cluster) {
    await cluster.up(shop(service('a', 30001), service('b', 30002)))
    await cluster.converge(shop(service('a', 30002), service('b', 30001)))
    await cluster.api.apply(service('foreign', 30003))
    await expectFailure(cluster.check(shop(service('a', 30003))), 'manifest-refused', /30003/)
    await cluster.api.delete(refOf(service('foreign')))
  },
}
