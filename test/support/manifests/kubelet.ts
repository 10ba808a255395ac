/**
 * Simulates the kubelets of a cluster: it runs nothing, and reports the status that a pod would have. A pod waits for
 * the ConfigMaps and Secrets that it needs. An image called `missing` cannot be pulled, and one called `crash` exits
 * with status 1. Reasons and messages are those of pkg/kubelet in Kubernetes, and of containerd.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import type { ApiClient } from '../../../kube/api/client.ts'
import { ApiRefusal } from '../../../kube/api/errors.ts'
import { type AnyObject, type ObjectRef, refOf } from '../../../kube/api/objects.ts'
import type { ClusterWriter } from '../../../kube/api/writer.ts'
import { configsOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'

const nodeNames = ['cp', 'worker1', 'worker2', 'worker3']

export interface Connection {
  readonly client: ApiClient
  readonly api: ClusterWriter
  readonly signal: AbortSignal
}

/** Calls `handle` for each object of a core collection, now and at each change. Objects may vanish meanwhile. */
function watch(connection: Connection, resource: string, handle: (object: AnyObject) => Promise<void>): void {
  const { client, signal } = connection
  const { host, port, ca, cert, key } = client.endpoint
  const fail = (error: unknown): void => {
    if (!signal.aborted && !(error instanceof ApiRefusal && [404, 409, 422].includes(error.status))) throw error
  }
  get({ host, port, ca, cert, key, signal, agent: false, path: `/api/v1/${resource}?watch=true` }, response => {
    createInterface(response)
      .on('line', line => {
        const { type, object } = JSON.parse(line)
        if (type === 'ADDED' || type === 'MODIFIED') handle(object).catch(fail)
      })
      .on('error', fail)
      .on('close', () => signal.aborted || watch(connection, resource, handle))
  }).on('error', fail)
}

/** Starts a real program for a pod if it wants to, and returns what ends it. */
export type RunPod = (pod: AnyObject, connection: Connection) => Promise<(() => void) | undefined>

export async function startKubelets(connection: Connection, pki: string, runPod?: RunPod): Promise<void> {
  const { api, client } = connection
  const [cert, key] = ['apiserver.crt', 'apiserver.key'].map(name => readFileSync(join(pki, name), 'utf8'))
  const servers = new Worker(new URL('./node-servers.mjs', import.meta.url), {
    workerData: { cert, key },
    execArgv: [],
  })
  await once(servers, 'message')
  connection.signal.addEventListener('abort', () => servers.terminate())
  for (const name of nodeNames) await api.create(nodeOf(name))

  /** By uid: the images that were started, and what ends the pod's program. */
  const started = new Map<unknown, string>()
  const programs = new Map<unknown, ReturnType<RunPod> | undefined>()
  watch(connection, 'pods', async pod => {
    const { namespace, name, uid, deletionTimestamp } = pod.metadata
    if (stringsAt(pod, 'spec.nodeName').length === 0) return
    if (deletionTimestamp) {
      const stop = await programs.get(uid)
      stop?.()
      const body = { gracePeriodSeconds: 0, preconditions: { uid } }
      await client.call({ method: 'DELETE', path: `/api/v1/namespaces/${namespace}/pods/${name}`, body })
      return
    }
    const images = stringsAt(pod, 'spec.containers.image').join(' ')
    if (started.get(uid) === images) return
    started.set(uid, images)
    if (!programs.has(uid)) programs.set(uid, runPod?.(pod, connection))
    await startPod(connection, pod, `10.244.${(started.size >> 7) % 256}.${(started.size % 128) + 1}`)
  })
}

function nodeOf(name: string): AnyObject {
  const role = 'node-role.kubernetes.io/control-plane'
  const labels = { 'kubernetes.io/hostname': name, 'kubernetes.io/os': 'linux', 'kubernetes.io/arch': 'amd64' }
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { ...labels, ...(name === 'cp' && { [role]: '' }) } },
    spec: { taints: name === 'cp' ? [{ key: role, effect: 'NoSchedule' }] : [] },
    status: {
      capacity: { cpu: '64', memory: '256Gi', 'ephemeral-storage': '1Ti', pods: '2000' },
      conditions: [{ type: 'Ready', status: 'True' }],
      addresses: [{ type: 'InternalIP', address: '10.55.0.1' }],
      daemonEndpoints: { kubeletEndpoint: { Port: 10250 } },
    },
  }
}

async function startPod({ api, signal }: Connection, pod: AnyObject, podIP: string): Promise<void> {
  const { namespace = '', name, uid = '' } = pod.metadata
  const now = new Date().toISOString()
  function report(phase: string, state: object, restartCount = 0): Promise<void> {
    const ready = 'running' in state
    const containerStatuses = valuesAt(pod, 'spec.containers').map(container => {
      const [name, image] = stringsAt(container, 'name', 'image')
      return { name, image, imageID: '', ready, restartCount, state }
    })
    const conditions = [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: '2026-01-01T00:00:00Z' }]
    const status = { phase, podIP, podIPs: [{ ip: podIP }], conditions, containerStatuses }
    return api.patch(refOf(pod), { metadata: { uid }, status }, 'status')
  }
  const warn = (reason: string, message: string): Promise<void> =>
    api.create({
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { namespace, name: `${name}.${uid}` },
      involvedObject: { ...refOf(pod), uid },
      type: 'Warning',
      reason,
      message,
      lastTimestamp: now,
    })

  for (let config = await findMissingConfig(api, pod); config; config = await findMissingConfig(api, pod)) {
    const message = `${config.kind.toLowerCase()} "${config.name}" not found`
    await report('Pending', { waiting: { reason: 'CreateContainerConfigError', message } })
    await sleep(1000, undefined, { signal })
  }
  const [image = ''] = stringsAt(pod, 'spec.containers.image')
  if (image === 'missing') {
    const message = `rpc error: code = NotFound desc = failed to pull and unpack image "${image}": ${image}: not found`
    await warn('Failed', `Failed to pull image "${image}": ${message}`)
    return report('Pending', { waiting: { reason: 'ErrImagePull', message } })
  }
  const [restartPolicy] = stringsAt(pod, 'spec.restartPolicy')
  const exit = (exitCode: number, reason: string) => ({ terminated: { exitCode, reason, finishedAt: now } })
  if (image !== 'crash')
    return restartPolicy === 'Always'
      ? report('Running', { running: { startedAt: now } })
      : report('Succeeded', exit(0, 'Completed'))
  if (restartPolicy === 'Never') return report('Failed', exit(1, 'Error'))
  await warn('BackOff', `Back-off restarting failed container in pod ${name}`)
  return report(
    'Running',
    { waiting: { reason: 'CrashLoopBackOff', message: 'back-off 10s restarting failed container' } },
    1,
  )
}

async function findMissingConfig(api: ClusterWriter, pod: AnyObject): Promise<ObjectRef | undefined> {
  const withoutOptional = JSON.parse(JSON.stringify(pod, (_, value) => (value?.optional === true ? undefined : value)))
  for (const ref of configsOf(withoutOptional)) if (ref.name !== 'kube-root-ca.crt' && !(await api.get(ref))) return ref
  return undefined
}

/** In place of the provisioners of the system `volumes`: makes and deletes volumes that have no data. */
export function simulateProvisioner(connection: Connection): void {
  const { api } = connection
  const provisionedBy = 'pv.kubernetes.io/provisioned-by'
  watch(connection, 'persistentvolumeclaims', async claim => {
    const { uid = '', annotations, deletionTimestamp } = claim.metadata
    const provisioner = annotations?.['volume.kubernetes.io/storage-provisioner']
    if (!provisioner?.startsWith('andamio.dev/') || deletionTimestamp || stringsAt(claim, 'spec.volumeName').length > 0)
      return
    const [storageClassName = '', storage = ''] = stringsAt(
      claim,
      'spec.storageClassName',
      'spec.resources.requests.storage',
    )
    const storageClass = await api.get({
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      name: storageClassName,
    })
    await api.create({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: `pvc-${uid}`, annotations: { [provisionedBy]: provisioner } },
      spec: {
        storageClassName,
        capacity: { storage },
        accessModes: stringsAt(claim, 'spec.accessModes'),
        claimRef: { ...refOf(claim), uid },
        persistentVolumeReclaimPolicy: String(storageClass?.reclaimPolicy),
        nfs: { server: 'nfs', path: `/volumes/${claim.metadata.name}` },
      },
    })
  })
  watch(connection, 'persistentvolumes', async volume => {
    const state = stringsAt(volume, 'status.phase', 'spec.persistentVolumeReclaimPolicy').join(' ')
    if (state !== 'Released Delete' || !volume.metadata.annotations?.[provisionedBy]) return
    const installed = await api.get({
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      namespace: 'kube-system',
      name: 'volumes-local',
    })
    if (installed) await api.delete(refOf(volume))
  })
}
