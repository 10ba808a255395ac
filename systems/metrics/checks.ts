import { type Check, oncePerRun } from '../../engine/play/checks.ts'
import type { Run } from '../../engine/play/run.ts'
import type { KubeObject } from '../../kube/api/objects.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { inTrial, type Trial } from '../trial.ts'

interface Usage extends KubeObject {
  readonly usage: { readonly cpu: string; readonly memory: string }
}

/** Seconds until figures of new nodes and pods arrive. */
const figuresSeconds = 120
const most = 3

/** What `kubectl top nodes` and `kubectl top pods` show. */
export const usage: Check = {
  id: 'S5-08-top',
  title: 'Every node reports its CPU and memory metrics',
  async look(run) {
    const reader = await clusterOf(run)
    const nodes = run.lab.groups.get('cluster') ?? []
    let figures: readonly Usage[] = []
    let pods: readonly KubeObject[] = []
    await until(run, 'metrics of all nodes', figuresSeconds, async () => {
      figures = await reader.list<Usage>({ apiVersion: 'metrics.k8s.io/v1beta1', kind: 'NodeMetrics' })
      const silent = nodes.filter(node => !figures.some(({ metadata }) => metadata.name === node))
      if (silent.length > 0) return `no metrics of ${silent.join(', ')}`
      pods = await reader.list({ apiVersion: 'metrics.k8s.io/v1beta1', kind: 'PodMetrics' })
      return pods.length > 0 ? true : 'no metrics of any pod'
    })
    return `${figures.map(({ metadata, usage }) => `${metadata.name} ${shown(usage)}`).join(', ')}; ${pods.length} pods`
  },
}

/** Figures come as `123456789n` and `2097152Ki`. */
const shown = ({ cpu, memory }: Usage['usage']): string =>
  `${Math.round(Number.parseInt(cpu, 10) / 1e6)}m ${Math.round(Number.parseInt(memory, 10) / 1024)}Mi`

export const autoscaler: Check = {
  id: 'S5-08',
  title: 'An autoscaler adds replicas under load, and removes them afterwards',
  look: oncePerRun(run => grownAndShrunk(run)),
}

export const autoscaling = (): readonly Check[] => [autoscaler, { ...autoscaler, id: 'S3-34' }]

/** A Deployment grows under load, up to the limit of its autoscaler, and shrinks afterwards. */
const grownAndShrunk = (run: Run): Promise<string> =>
  inTrial(run, 'metrics', async trial => {
    await deploy(trial)
    // Small, as the lab may have work to do: a twentieth of a processor is several times what the pods ask for.
    const load = trial.podOf('load', ['load', 'http://busy:8080/?work=10ms', '100ms'])
    await trial.create(pod, 'load', { spec: load.spec })
    const grown = await untilReplicas(trial, most)
    await trial.deletePod('load')
    const shrunk = await untilReplicas(trial, 1)
    return `1 -> ${most} replicas ${grown.toFixed(0)} s after the load began, 1 again ${shrunk.toFixed(0)} s after it ended`
  })

async function deploy(trial: Trial): Promise<void> {
  const selector = { app: 'busy' }
  await trial.create(deployment, 'busy', {
    spec: {
      selector: { matchLabels: selector },
      template: trial.podOf('busy', ['serve'], { container: { resources: { requests: { cpu: '20m' } } } }),
    },
  })
  await trial.create({ apiVersion: 'v1', kind: 'Service' }, 'busy', { spec: { selector, ports: [{ port: 8080 }] } })
  await trial.untilReady('busy')
  await trial.create({ apiVersion: 'autoscaling/v2', kind: 'HorizontalPodAutoscaler' }, 'busy', {
    spec: {
      scaleTargetRef: { ...deployment, name: 'busy' },
      minReplicas: 1,
      maxReplicas: most,
      metrics: [
        { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } } },
      ],
      // By default it waits for five minutes before it removes any.
      behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
    },
  })
}

async function untilReplicas(trial: Trial, wanted: number): Promise<number> {
  return trial.until(`${wanted} replicas`, async () => {
    const found = await trial.writer.get(trial.ref(deployment, 'busy'))
    const { readyReplicas = 0 } = (found?.status ?? {}) as { readonly readyReplicas?: number }
    return readyReplicas === wanted ? true : `${readyReplicas} of ${wanted} replicas are ready`
  })
}

const deployment = { apiVersion: 'apps/v1', kind: 'Deployment' }
const pod = { apiVersion: 'v1', kind: 'Pod' }
