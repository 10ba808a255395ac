import assert from 'node:assert'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { Late } from '../../../engine/resource/late.ts'
import { type AnyObject, type ObjectRef, showRef } from '../../../kube/api/objects.ts'
import { type AddonName, addons, describeAddonProblem, kubeadmAddon, readAddon } from '../../../kube/kubeadm/addons.ts'
import { initConfig, nodePaths } from '../../../kube/kubeadm/config.ts'
import { readInitStatus } from '../../../kube/kubeadm/init-status.ts'
import { versions } from '../../../kube/versions.ts'
import { kubeProxy, kubeProxyObjects } from '../../../roles/addons/role.ts'
import { step } from '../step.ts'
import { controlPlane, play, root, runKubernetes, session, setStatus } from './stage.ts'

const settings = {
  kubernetesVersion: versions.kubernetes.version,
  lab: 'lab',
  host: 'cp',
  podSubnet: '10.244.0.0/16',
  certSANs: [],
  ignorePreflightErrors: [],
}
const names = Object.keys(addons) as AddonName[]
const list = names.map(name => kubeadmAddon(name, new Late('address', () => '192.0.2.1')))

const available = {
  Deployment: { replicas: 2, readyReplicas: 2, availableReplicas: 2 },
  DaemonSet: {
    currentNumberScheduled: 1,
    desiredNumberScheduled: 1,
    numberMisscheduled: 0,
    numberReady: 1,
    numberAvailable: 1,
  },
}

/** Sets the status of the addons as available, because there are no controllers. */
async function allAvailable(): Promise<void> {
  for (const { workload } of Object.values(addons))
    if (await session.reader.get(workload))
      await setStatus(workload, available[workload.kind as keyof typeof available])
}

/** Plays the list while it simulates the controllers. */
async function played(): Promise<readonly string[]> {
  const playing = play(list)
  let done = false
  playing
    .finally(() => {
      done = true
    })
    .catch(() => undefined)
  await session.writer.until('the addons', 60, async () => {
    await allAvailable()
    return done || 'they are being made'
  })
  return playing
}

/** kubeadm's addons: a missing one is reported and created as kubeadm does it, and the user's settings are kept. */
export function addonsOf(): void {
  const deployment = addons.CoreDNS.workload
  const get = (ref: ObjectRef) =>
    session.reader.get(ref) as Promise<AnyObject & { spec: { replicas: number }; data: object }>

  step('kubeadm itself creates the addons', async () => {
    // kubeadm requires the folder of patches in every phase; this machine has none.
    const config = initConfig({ ...settings, address: '192.0.2.1' }).replace(nodePaths().patches, root)
    writeFileSync(join(root, 'init.yaml'), config)
    // The API is on loopback, although its certificates have another address.
    const server = controlPlane.adminConf.replace(
      /(\n *)server: .*:(\d+)/,
      '$1server: https://127.0.0.1:$2$1tls-server-name: kubernetes',
    )
    assert(
      server.includes('https://127.0.0.1:') && !server.includes('https://192'),
      'the configuration has the loopback address',
    )
    writeFileSync(join(root, 'admin.conf'), server, { mode: 0o600 })
    const files = ['--config', join(root, 'init.yaml'), '--kubeconfig', join(root, 'admin.conf')]
    for (const phase of ['upload-config all', 'bootstrap-token', 'addon all'])
      await runKubernetes('kubeadm', ['init', 'phase', ...phase.split(' '), ...files])
    await allAvailable()
    expect((await readInitStatus(session.reader, 'cp')).missing, 'what misses').toEqual([
      'the mark of its control plane',
    ])
    for (const name of names)
      expect(await readAddon(session.reader, name), name).toEqual({ missing: [], off: false, ready: true })
    expect(await play(list), 'changes').toEqual([])
  })

  step("the user's settings are kept", async () => {
    await session.writer.patch(deployment, { spec: { replicas: 3 } })
    await session.writer.patch(addons.CoreDNS.objects[3] as ObjectRef, { data: { Corefile: '.:53 { whoami }' } })
    await allAvailable()
    expect(await play(list, true), 'changes foreseen').toEqual([])
  })

  step('each deleted object is predicted, and created again unchanged', async () => {
    for (const { objects } of Object.values(addons))
      for (const ref of objects) {
        const before = await get(ref)
        await session.writer.delete(ref)
        const foreseen = await play(list, true)
        expect(
          foreseen.map(change => change.replace(/^.*?: /, '')),
          'changes foreseen',
        ).toEqual([showRef(ref)])
        expect(await played(), 'changes').toEqual(foreseen)
        const after = await get(ref)
        expect(Object.keys(after), `fields of ${showRef(ref)}`).toEqual(Object.keys(before))
        expect(await play(list, true), 'changes after that').toEqual([])
      }
    expect((await get(deployment)).spec.replicas, 'replicas of a new Deployment').toBe(2)
  })

  step("kube-proxy's binding can be created ahead of the addons, and is predicted once", async () => {
    const both = [kubeProxyObjects, kubeProxy].map(resource => resource(new Late('address', () => '192.0.2.1'), {}))
    await session.writer.delete(addons['kube-proxy'].objects[1] as ObjectRef)
    const changes = [
      'addon-objects kube-proxy: ClusterRoleBinding kubeadm:node-proxier',
      'kubeadm-addon kube-proxy: ready',
    ]
    expect([await play(both, true), await play(both), await play(both)]).toEqual([changes, changes, []])
  })

  step('a disabled addon is reported, and enabled again', async () => {
    await session.writer.patch(deployment, { spec: { replicas: 0 } })
    const nowhere = { spec: { template: { spec: { nodeSelector: { 'no-such': 'node' } } } } }
    await session.writer.patch(addons['kube-proxy'].workload, nowhere)
    await setStatus(addons['kube-proxy'].workload, {
      currentNumberScheduled: 0,
      desiredNumberScheduled: 0,
      numberMisscheduled: 0,
      numberReady: 0,
    })
    expect(
      await Promise.all(names.map(async name => describeAddonProblem(name, await readAddon(session.reader, name)))),
      'reported problems',
    ).toEqual([
      'CoreDNS is scaled to 0 replicas: names do not resolve in pods',
      'kube-proxy is set to run on no node: Services do not route to their pods',
    ])
    const foreseen = ['kubeadm-addon CoreDNS: replicas', 'kubeadm-addon kube-proxy: nodes']
    expect(await play(list, true), 'changes foreseen').toEqual(foreseen)
    expect(await played(), 'changes').toEqual(foreseen)
    expect(await play(list), 'changes of the second run').toEqual([])
  })
}
