import type { Run } from '../../engine/play/run/run.ts'
import { expect } from '../../engine/play/steps/checks.ts'
import { quote } from '../../engine/shell/quote.ts'
import { builtInKinds } from '../api/kinds.ts'
import {
  type CronJob,
  type HorizontalPodAutoscaler,
  type Job,
  type JobSpec,
  type KindRef,
  type KubeObject,
  type ObjectRef,
  type Pod,
  showRef,
} from '../api/objects.ts'
import { podReadiness } from '../api/readiness.ts'
import { clusterOf, deleteAndWait, until, writerOf } from './cluster-reader.ts'
import { describeLoad, underLoad } from './load.ts'
import { runKubectl } from './scene.ts'

/** Seconds until new pods run, on a lab of small hosts. */
export const limitSeconds = 300
const doublingSeconds = 45

/** Looks up a built-in kind by its name. */
export function kindOf(kind: string): KindRef {
  const found = builtInKinds.find(known => known.kind === kind)
  if (!found) throw new TypeError(`${kind} is not a built-in kind`)
  return { apiVersion: found.apiVersion, kind }
}

export function withCommand(job: JobSpec | undefined, command: readonly string[]): JobSpec {
  const pod = job?.template.spec
  const containers = (pod?.containers ?? []).map(container => ({ ...container, command }))
  return { ...job, template: { ...job?.template, spec: { ...pod, containers } } }
}

/** The namespace of a system, as its checks use it. Its pods have the label `app`. */
export class Namespace {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  ref(kind: string, name: string): ObjectRef {
    return { ...kindOf(kind), name, namespace: this.name }
  }

  /** The check fails if the object does not exist. */
  async get<T extends KubeObject>(run: Run, kind: string, name: string): Promise<T> {
    const ref = this.ref(kind, name)
    const found = await (await clusterOf(run)).get<T>(ref)
    expect(found !== undefined, `there is no ${showRef(ref)}`, 'Run up.')
    return found
  }

  /** Pods with this label `app`, or all. */
  async pods(run: Run, app?: string): Promise<readonly Pod[]> {
    const where = { namespace: this.name, ...(app && { labelSelector: `app=${app}` }) }
    return (await clusterOf(run)).list<Pod>(kindOf('Pod'), where)
  }

  async nodeOf(run: Run, pod: string): Promise<string> {
    const { nodeName } = (await this.get<Pod>(run, 'Pod', pod)).spec
    expect(nodeName !== undefined, `${pod} has no node`)
    return nodeName
  }

  /** Output of a command in a pod, or in any pod of a workload: `deployment/api`. */
  exec(run: Run, pod: string, ...command: readonly string[]): Promise<string> {
    return runKubectl(run, ['-n', this.name, 'exec', pod, '--', ...command], limitSeconds)
  }

  /** Deletes a pod of a StatefulSet without a grace period, and waits until its successor is ready. */
  async replacePod(run: Run, name: string): Promise<void> {
    const before = await this.get<Pod>(run, 'Pod', name)
    await runKubectl(run, ['-n', this.name, 'delete', 'pod', name, '--force', '--grace-period=0'])
    await until(run, `a new pod ${name}`, limitSeconds, async () => {
      const pod = await (await clusterOf(run)).get<Pod>(this.ref('Pod', name))
      if (!pod || pod.metadata.uid === before.metadata.uid) return 'there is none yet'
      return podReadiness(pod).why || true
    })
  }

  /** Sends SIGKILL to the program of a pod, and waits until the kubelet has restarted it. */
  async kill(run: Run, name: string): Promise<void> {
    const pod = await this.get<Pod>(run, 'Pod', name)
    const [container] = pod.status.containerStatuses ?? []
    const id = container?.containerID?.replace('containerd://', '')
    expect(pod.spec.nodeName !== undefined && id !== undefined, `${name} does not run`)
    const { connection } = await run.hosts.session(pod.spec.nodeName)
    const stdin = `ctr --namespace k8s.io task kill --signal SIGKILL ${quote(id)}`
    const { code, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds: 60, signal: run.signal })
    expect(code === 0, `${name} was not killed: ${stderr.trim()}`)
    await until(run, `${name} to run again`, limitSeconds, async () => {
      const now = await (await clusterOf(run)).get<Pod>(this.ref('Pod', name))
      // An autoscaler may have removed it meanwhile.
      if (!now) return true
      if (now.status.containerStatuses?.[0]?.restartCount === container?.restartCount) return 'it has not ended yet'
      return podReadiness(now).why || true
    })
  }

  /** Sends load until the autoscaler of this name has added a ready pod. The check fails if a request does. */
  async scaleUpUnderLoad(
    run: Run,
    app: string,
    request: Parameters<typeof underLoad>[1],
    timeoutSeconds: number,
  ): Promise<string> {
    let [before, after, seconds] = [0, 0, 0]
    // Earlier load may have added replicas, which stay for five minutes.
    await until(run, `the autoscaler of ${app} to be below maxReplicas`, 600, async () => {
      const { spec, status } = await this.get<HorizontalPodAutoscaler>(run, 'HorizontalPodAutoscaler', app)
      before = status.desiredReplicas ?? 0
      return before > 0 && before < spec.maxReplicas ? true : `${before} of ${spec.maxReplicas} replicas desired`
    })
    // Fast hosts need more requests to be busy, so the rate doubles until there is a new pod. On slow ones, requests
    // beyond the concurrency would only pile up timeouts.
    const began = performance.now()
    let hasNewPod = false
    const rateFactor = (): number => (hasNewPod ? 1 : 2 ** ((performance.now() - began) / 1000 / doublingSeconds))
    const load = await underLoad(run, { concurrency: 4, rateFactor, ...request }, async () => {
      seconds = await until(run, 'more replicas', timeoutSeconds, async () => {
        const pods = await this.pods(run, app)
        hasNewPod = pods.length > before
        after = pods.filter(pod => podReadiness(pod).ready).length
        return after > before ? true : `${after} replicas`
      })
    })
    const summary = `${before} -> ${after} replicas after ${seconds.toFixed(0)} s; ${describeLoad(load)}`
    expect(load.requests > 0 && load.failed === 0, summary)
    return summary
  }

  /** Runs the Job of a CronJob once, under this name, and returns the last line of its log. */
  async runJob(run: Run, name: string, cronJob: string, command?: readonly string[]) {
    const writer = await writerOf(run)
    const [job, namespace] = [this.ref('Job', name), this.name]
    const template = (await this.get<CronJob>(run, 'CronJob', cronJob)).spec.jobTemplate.spec
    const spec = command ? withCommand(template, command) : template
    await deleteAndWait(run, job)
    await writer.create({ ...kindOf('Job'), metadata: { name, namespace }, spec })
    const log = () => runKubectl(run, ['-n', namespace, 'logs', `job/${name}`, '--tail=1'])
    try {
      await until(run, name, limitSeconds, async () => {
        const { status } = await this.get<Job>(run, 'Job', name)
        if (status?.failed) expect(false, `${name} has failed: ${await log()}`)
        return status?.succeeded ? true : 'it is still running'
      })
      const [pod] = await writer.list<Pod>(kindOf('Pod'), { namespace, labelSelector: `job-name=${name}` })
      return { log: await log(), restarts: pod?.status.containerStatuses?.[0]?.restartCount ?? 0 }
    } finally {
      await writer.delete(job)
    }
  }
}
