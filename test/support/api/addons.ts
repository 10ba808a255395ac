import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Late } from '../../../engine/resource/late.ts'
import { type AnyObject, type ObjectRef, showRef } from '../../../kube/api/objects.ts'
import { type AddonName, addons, addonTrouble, kubeadmAddon, readAddon } from '../../../kube/kubeadm/addons.ts'
import { readParts } from '../../../kube/kubeadm/cluster-parts.ts'
import { initConfig, nodePaths } from '../../../kube/kubeadm/config.ts'
import { versions } from '../../../kube/versions.ts'
import { equal, holds, prove } from '../proof.ts'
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
    ...{ currentNumberScheduled: 1, desiredNumberScheduled: 1, numberMisscheduled: 0 },
    ...{ numberReady: 1, numberAvailable: 1 },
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
export async function addonsOf(): Promise<void> {
  const deployment = addons.CoreDNS.workload
  const get = (ref: ObjectRef) =>
    session.reader.get(ref) as Promise<AnyObject & { spec: { replicas: number }; data: object }>

  await prove('kubeadm itself creates the addons', async () => {
    // kubeadm requires the folder of patches in every phase; this machine has none.
    const config = initConfig({ ...settings, address: '192.0.2.1' }).replace(nodePaths().patches, root)
    writeFileSync(join(root, 'init.yaml'), config)
    // The API is on loopback, although its certificates have another address.
    const server = controlPlane.adminConf.replace(
      /(\n *)server: .*:(\d+)/,
      '$1server: https://127.0.0.1:$2$1tls-server-name: kubernetes',
    )
    holds(
      server.includes('https://127.0.0.1:') && !server.includes('https://192'),
      'the configuration has the loopback address',
    )
    writeFileSync(join(root, 'admin.conf'), server, { mode: 0o600 })
    const files = ['--config', join(root, 'init.yaml'), '--kubeconfig', join(root, 'admin.conf')]
    for (const phase of ['upload-config all', 'bootstrap-token', 'addon all'])
      await runKubernetes('kubeadm', ['init', 'phase', ...phase.split(' '), ...files])
    await allAvailable()
    equal((await readParts(session.reader, 'cp')).missing, ['mark of its control plane'], 'what misses')
    for (const name of names)
      equal(await readAddon(session.reader, name), { missing: [], off: false, ready: true }, name)
    equal(await play(list), [], 'changes')
  })

  await prove("the user's settings are kept", async () => {
    await session.writer.patch(deployment, { spec: { replicas: 3 } })
    await session.writer.patch(addons.CoreDNS.objects[3] as ObjectRef, { data: { Corefile: '.:53 { whoami }' } })
    await allAvailable()
    equal(await play(list, true), [], 'changes foreseen')
  })

  await prove('each deleted object is predicted, and created again unchanged', async () => {
    for (const { objects } of Object.values(addons))
      for (const ref of objects) {
        const before = await get(ref)
        await session.writer.delete(ref)
        const foreseen = await play(list, true)
        equal(
          foreseen.map(change => change.replace(/^.*?: /, '')),
          [showRef(ref)],
          'changes foreseen',
        )
        equal(await played(), foreseen, 'changes')
        const after = await get(ref)
        equal(Object.keys(after), Object.keys(before), `fields of ${showRef(ref)}`)
        equal(await play(list, true), [], 'changes after that')
      }
    equal((await get(deployment)).spec.replicas, 2, 'replicas of a new Deployment')
  })

  await prove('a disabled addon is reported, and enabled again', async () => {
    await session.writer.patch(deployment, { spec: { replicas: 0 } })
    const nowhere = { spec: { template: { spec: { nodeSelector: { 'no-such': 'node' } } } } }
    await session.writer.patch(addons['kube-proxy'].workload, nowhere)
    await setStatus(addons['kube-proxy'].workload, {
      ...{ currentNumberScheduled: 0, desiredNumberScheduled: 0, numberMisscheduled: 0, numberReady: 0 },
    })
    equal(
      await Promise.all(names.map(async name => addonTrouble(name, await readAddon(session.reader, name)))),
      [
        'CoreDNS is scaled to 0 replicas: names do not resolve in pods',
        'kube-proxy is set to run on no node: Services do not route to their pods',
      ],
      'reported problems',
    )
    const foreseen = ['kubeadm-addon CoreDNS: replicas', 'kubeadm-addon kube-proxy: nodes']
    equal(await play(list, true), foreseen, 'changes foreseen')
    equal(await played(), foreseen, 'changes')
    equal(await play(list), [], 'changes of the second run')
  })
}
