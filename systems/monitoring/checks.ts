import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { sendRequest } from '../../kube/checks/http.ts'
import { components } from '../../kube/kubeadm/config.ts'
import { inSandbox } from '../sandbox.ts'
import { ingressEndpoint } from '../site-address.ts'
import { minTokenMinutes, viewer, viewerIsReadOnly } from './viewer.ts'

export const checks = (): readonly Check[] => [
  { id: 'S5-16', title: 'Prometheus scrapes every annotated pod and every kubelet', look: checkTargets },
  {
    id: 'S5-16-page',
    title: 'The monitoring page is served by HTTPS',
    async look(run) {
      const page = (await fetchBody(run, '')).toString()
      const title = `<title>${run.lab.name}</title>`
      expect(page.includes(title), `the page does not have ${title}`)
      return `${(await ingressEndpoint(run, 'monitoring')).url} has ${page.length} bytes`
    },
  },
  { id: 'S5-16-alert', title: 'An alert fires for a pod that is down, and is resolved', look: checkAlertFires },
  { id: 'S5-17', title: 'A line that a pod prints is found in the central logs', look: checkLogSearch },
  viewerIsReadOnly,
  controlPlaneAlerts,
]

export const controlPlaneAlerts: Check = {
  id: 'S4-30-alerts',
  title: 'Prometheus watches each control plane and its etcd member',
  look: checkControlPlaneMetrics,
}

/** Fields of Prometheus's response that the check reads. */
interface Targets {
  readonly data: {
    readonly activeTargets: readonly {
      readonly labels: { readonly job: string; readonly instance: string; readonly namespace?: string }
      readonly health: 'up' | 'down' | 'unknown'
      readonly lastError: string
    }[]
  }
}

async function checkTargets(run: Run): Promise<string> {
  let summary = ''
  // New pods are scraped for the first time within a minute.
  await until(run, 'the metrics of all pods', 120, async () => {
    const { activeTargets } = (await fetchJson<Targets>(run, 'prometheus/api/v1/targets?state=active')).data
    const scraped = activeTargets.map(({ labels }) => `${labels.namespace ?? labels.job}/${labels.instance}`)
    const missing = (await listExpectedTargets(run)).filter(target => !scraped.includes(target))
    if (missing.length > 0) return `no target for ${missing.join(', ')}`
    const sources = new Set(activeTargets.map(({ labels }) => labels.namespace ?? labels.job))
    summary = `${activeTargets.length} targets are up: ${[...sources].sort().join(', ')}`
    const down = activeTargets.filter(({ health }) => health !== 'up')
    const problems = down.map(({ labels, lastError }) => `${labels.instance}: ${lastError || 'not scraped yet'}`)
    return problems.join('; ') || true
  })
  return summary
}

/** As `namespace/pod` or `job/instance`. */
async function listExpectedTargets(run: Run): Promise<readonly string[]> {
  const pods = await (await clusterOf(run)).list<Pod>({ apiVersion: 'v1', kind: 'Pod' })
  const annotated = pods.filter(
    ({ metadata, status }) => status.phase === 'Running' && metadata.annotations?.['prometheus.io/scrape'] === 'true',
  )
  return [
    ...annotated.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`),
    ...(run.lab.groups.get('cluster') ?? []).map(node => `kubelet/${node}`),
    ...(run.lab.groups.get(controlPlaneGroup) ?? []).flatMap(node => [`control-plane/${node}`, `apiserver/${node}`]),
    'kube-state-metrics/kube-state-metrics:8080',
  ]
}

/** Stops no etcd member; it shows that the alerts have the metrics that they depend on. */
async function checkControlPlaneMetrics(run: Run): Promise<string> {
  const hosts = run.lab.groups.get(controlPlaneGroup) ?? []
  const expected = hosts.flatMap(node => [...components, 'etcd leader'].map(component => `${component} on ${node}`))
  const query = encodeURIComponent('control_plane_up == 1 or etcd_server_has_leader == 1')
  await until(run, 'the metrics of the control plane', 120, async () => {
    type Result = { data: { result: { metric: { node: string; component?: string } }[] } }
    const { result } = (await fetchJson<Result>(run, `prometheus/api/v1/query?query=${query}`)).data
    const healthy = result.map(({ metric: { node, component = 'etcd leader' } }) => `${component} on ${node}`)
    const missing = expected.filter(each => !healthy.includes(each))
    return missing.length === 0 ? true : `Prometheus sees no healthy ${missing.join(', ')}`
  })
  type Rules = { data: { groups: { name: string; rules: { name: string }[] }[] } }
  const { groups } = (await fetchJson<Rules>(run, 'prometheus/api/v1/rules?type=alert')).data
  const alerts = groups.find(({ name }) => name === 'control-plane')?.rules.map(({ name }) => name) ?? []
  expect(alerts.includes('EtcdMemberDown'), 'Prometheus has no rule EtcdMemberDown')
  return `${components.join(', ')} are healthy on ${hosts.join(', ')}, and etcd has a leader; rules: ${alerts.join(', ')}`
}

/** Creates a Deployment whose pod is never ready. */
async function checkAlertFires(run: Run): Promise<string> {
  let namespace = ''
  const fired = await inSandbox(run, 'alerts', async sandbox => {
    namespace = sandbox.namespace
    const broken = { readinessProbe: { tcpSocket: { port: 1 } } }
    await sandbox.create({ apiVersion: 'apps/v1', kind: 'Deployment' }, 'broken', {
      spec: {
        selector: { matchLabels: { app: 'broken' } },
        template: sandbox.podTemplate('broken', ['serve'], { container: broken }),
      },
    })
    return sandbox.until('the alert', async () =>
      (await isFiring(run, namespace)) ? true : 'Alertmanager has no alert for the pod',
    )
  })
  const resolved = await until(run, 'the alert to resolve', 180, async () =>
    (await isFiring(run, namespace)) ? 'Alertmanager still has the alert' : true,
  )
  return `PodDown reached Alertmanager after ${Math.round(fired)} s, and was resolved ${Math.round(resolved)} s after the clean-up`
}

const checkLogSearch = (run: Run): Promise<string> =>
  inSandbox(run, 'logs', async sandbox => {
    const line = `printed at ${new Date().toISOString()}`
    const { spec } = sandbox.podTemplate('printer', ['write', '/dev/stdout', `${line}\n`], { restartPolicy: 'Never' })
    await sandbox.create({ apiVersion: 'v1', kind: 'Pod' }, 'printer', { spec })
    const query = `{kubernetes.pod_namespace="${sandbox.namespace}", kubernetes.pod_name="printer"} "${line}"`
    const { token } = await sandbox.writer.createToken(viewer, 2 * minTokenMinutes * 60)
    const seconds = await sandbox.until('the line', async () => {
      const found = await fetchBody(run, `logs/select/logsql/query?query=${encodeURIComponent(query)}`, token)
      return found.includes(line) ? true : `no log of pod ${sandbox.namespace}/printer has the line`
    })
    return `found by namespace and pod ${Math.round(seconds)} s after the pod was created`
  })

/** Whether Alertmanager has an alert for a pod in this namespace. */
async function isFiring(run: Run, namespace: string): Promise<boolean> {
  const filter = encodeURIComponent(`namespace="${namespace}"`)
  const alerts = await fetchJson<readonly unknown[]>(run, `alertmanager/api/v2/alerts?filter=${filter}`)
  return alerts.length > 0
}

/** Response body from the monitoring page's server, or from a service that it proxies. */
async function fetchBody(run: Run, path: string, token?: string): Promise<Buffer> {
  const { url, ...endpoint } = await ingressEndpoint(run, 'monitoring')
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const response = await sendRequest('GET', url + path, { ...endpoint, headers, limitMs: 20_000, run })
  const text = Buffer.concat(await response.toArray())
  expect(response.statusCode === 200, `GET ${url}${path}: ${response.statusCode} ${text.toString().slice(0, 200)}`)
  return text
}

const fetchJson = async <T>(run: Run, path: string): Promise<T> =>
  JSON.parse((await fetchBody(run, path)).toString()) as T
