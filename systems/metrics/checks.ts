import type { Run } from '../../engine/play/run/run.ts'
import { type Check, oncePerRun } from '../../engine/play/steps/checks.ts'
import type { KubeObject } from '../../kube/api/objects.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { inSandbox, type Sandbox } from '../sandbox.ts'

interface Usage extends KubeObject {
  readonly usage: { readonly cpu: string; readonly memory: string }
}

/** Seconds until metrics of new nodes and pods arrive. */
const metricsTimeoutSeconds = 120
const maxReplicas = 3

/** What `kubectl top nodes` and `kubectl top pods` show. */
export const usage: Check = {
  id: 'S5-08-top',
  title: 'Every node reports its CPU and memory metrics',
  async look(run) {
    const reader = await clusterOf(run)
    const nodes = run.lab.groups.get('cluster') ?? []
    let metrics: readonly Usage[] = []
    let pods: readonly KubeObject[] = []
    await until(run, 'metrics of all nodes', metricsTimeoutSeconds, async () => {
      metrics = await reader.list<Usage>({ apiVersion: 'metrics.k8s.io/v1beta1', kind: 'NodeMetrics' })
      const missing = nodes.filter(node => !metrics.some(({ metadata }) => metadata.name === node))
      if (missing.length > 0) return `no metrics for ${missing.join(', ')}`
      pods = await reader.list({ apiVersion: 'metrics.k8s.io/v1beta1', kind: 'PodMetrics' })
      return pods.length > 0 ? true : 'no metrics for any pod'
    })
    return `${metrics.map(({ metadata, usage }) => `${metadata.name} ${formatUsage(usage)}`).join(', ')}; ${pods.length} pods`
  },
}

/** Metrics come as `123456789n` and `2097152Ki`. */
const formatUsage = ({ cpu, memory }: Usage['usage']): string =>
  `${Math.round(Number.parseInt(cpu, 10) / 1e6)}m ${Math.round(Number.parseInt(memory, 10) / 1024)}Mi`

export const autoscaler: Check = {
  id: 'S5-08',
  title: 'An autoscaler adds replicas under load, and removes them afterwards',
  look: oncePerRun(run => scaleUpAndDown(run)),
}

export const autoscaling = (): readonly Check[] => [autoscaler, { ...autoscaler, id: 'S3-34' }]

/** A Deployment grows under load, up to the limit of its autoscaler, and shrinks afterwards. */
const scaleUpAndDown = (run: Run): Promise<string> =>
  inSandbox(run, 'metrics', async sandbox => {
    await deploy(sandbox)
    // A light load, because the lab may be busy. It is still several times the pods' CPU request.
    const load = sandbox.podTemplate('load', ['load', 'http://busy:8080/?work=10ms', '100ms'])
    await sandbox.create(pod, 'load', { spec: load.spec })
    const scaleUpSeconds = await untilReplicas(sandbox, maxReplicas)
    await sandbox.deletePod('load')
    const scaleDownSeconds = await untilReplicas(sandbox, 1)
    return `1 -> ${maxReplicas} replicas ${scaleUpSeconds.toFixed(0)} s after the load began, 1 again ${scaleDownSeconds.toFixed(0)} s after it ended`
  })

async function deploy(sandbox: Sandbox): Promise<void> {
  const selector = { app: 'busy' }
  await sandbox.create(deployment, 'busy', {
    spec: {
      selector: { matchLabels: selector },
      template: sandbox.podTemplate('busy', ['serve'], { container: { resources: { requests: { cpu: '20m' } } } }),
    },
  })
  await sandbox.create({ apiVersion: 'v1', kind: 'Service' }, 'busy', { spec: { selector, ports: [{ port: 8080 }] } })
  await sandbox.untilReady('busy')
  await sandbox.create({ apiVersion: 'autoscaling/v2', kind: 'HorizontalPodAutoscaler' }, 'busy', {
    spec: {
      scaleTargetRef: { ...deployment, name: 'busy' },
      minReplicas: 1,
      maxReplicas,
      metrics: [
        { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } } },
      ],
      // By default the autoscaler waits five minutes before it scales down.
      behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
    },
  })
}

async function untilReplicas(sandbox: Sandbox, expected: number): Promise<number> {
  return sandbox.until(`${expected} replicas`, async () => {
    const found = await sandbox.writer.get(sandbox.ref(deployment, 'busy'))
    const { readyReplicas = 0 } = (found?.status ?? {}) as { readonly readyReplicas?: number }
    return readyReplicas === expected ? true : `${readyReplicas} of ${expected} replicas are ready`
  })
}

const deployment = { apiVersion: 'apps/v1', kind: 'Deployment' }
const pod = { apiVersion: 'v1', kind: 'Pod' }
