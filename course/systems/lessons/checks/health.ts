import { expect } from '../../../../engine/play/steps/checks.ts'
import type { ContainerStatus, EndpointSlice, Event, Pod } from '../../../../kube/api/objects.ts'
import { podState } from '../../../../kube/api/readiness.ts'
import { diagnosePods } from '../../../../kube/nodes/pods-ready.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { createPodFromDeployment, formatSeconds, kinds, type Lesson, namespace, oncePerSandbox } from './lesson.ts'

/** The probes of the pod `patient` succeed while this file exists. */
const healthFile = '/state/well'

/** What the kubelet reports when each probe of `patient` fails. They are an exec, an HTTP and a TCP probe. */
const failures = { Startup: 'no such file', Readiness: 'statuscode: 404', Liveness: 'connection refused' }

const slowStart = oncePerSandbox(async sandbox => {
  const selector = { app: 'patient' }
  await sandbox.create(kinds.service, 'patient', { spec: { selector, ports: [{ port: 80, targetPort: 8080 }] } })
  // Without the init container that writes the health file, the pod does not become ready.
  await createPodFromDeployment(sandbox, 'patient', 'patient')
  await untilRestarted(sandbox, 0)
  const { startedAt = '', finishedAt = '' } = (await readContainerStatus(sandbox)).lastState?.terminated ?? {}
  const ran = (Date.parse(finishedAt) - Date.parse(startedAt)) / 1000
  // Five failures, one every three seconds, the first one at once; times are in whole seconds.
  expect(ran >= 11, `restarted after ${ran} s`)
  await sandbox.exec('patient', 'write', healthFile, 'yes')
  await untilServing(sandbox, true)
  return `not started: restarted after ${ran} s`
})

const notReady = oncePerSandbox(async sandbox => {
  await slowStart(sandbox)
  const { restartCount } = await readContainerStatus(sandbox)
  await sandbox.exec('patient', 'remove', healthFile)
  const secondsToLeave = await untilServing(sandbox, false)
  await sandbox.exec('patient', 'write', healthFile, 'yes')
  const secondsToReturn = await untilServing(sandbox, true)
  const { restartCount: after } = await readContainerStatus(sandbox)
  expect(after === restartCount, `${after - restartCount} restarts while it was not ready`)
  return `not ready: out of its Service after ${formatSeconds(secondsToLeave)}, back after ${formatSeconds(secondsToReturn)}, not restarted`
})

const hanging = oncePerSandbox(async sandbox => {
  await notReady(sandbox)
  const { restartCount } = await readContainerStatus(sandbox)
  await sandbox.writer.getFromPod(sandbox.namespace, 'patient', 8080, '/hang')
  const restartSeconds = await untilRestarted(sandbox, restartCount)
  await untilServing(sandbox, true)
  return `hung: restarted after ${formatSeconds(restartSeconds)}`
})

export const health: readonly Lesson[] = [
  { id: 'S3-24', title: 'A startup probe limits how long a container may take to start', look: slowStart },
  { id: 'S3-26', title: 'A readiness probe takes a pod out of its Service, without a restart', look: notReady },
  { id: 'S3-25', title: 'A liveness probe restarts a container that hangs', look: hanging },
  {
    id: 'S3-27',
    title: 'Exec, HTTP and TCP probes work',
    look: sandbox => hanging(sandbox).then(() => failedProbes(sandbox)),
  },
  {
    id: 'S5-11',
    title: 'The failure of each probe has its own effect',
    look: async sandbox => (await Promise.all([slowStart, notReady, hanging].map(part => part(sandbox)))).join('; '),
  },
  {
    id: 'S3-28',
    title: 'The log of a container has its stdout and stderr, and not those of other containers',
    async look({ writer }) {
      const [pod] = await writer.list<Pod>(kinds.pod, { namespace, labelSelector: 'app=patient' })
      expect(pod !== undefined, 'there is no pod patient')
      const { name } = pod.metadata
      await writer.getFromPod(namespace, name, 8080, '/?work=never')
      const [own = '', other = ''] = await Promise.all(
        ['patient', 'visitor'].map(container => writer.logs(namespace, name, container, 100)),
      )
      const [output, error] = ['serves on port 8080', 'refuses work="never"']
      expect(own.includes(output) && own.includes(error), `patient: ${own}`)
      expect(!other.includes(error), `visitor: ${other}`)
      return `patient: "${output}" and "${error}"; visitor: neither`
    },
  },
  {
    id: 'S5-19',
    title: 'The cluster says why a pod does not run',
    async look(sandbox) {
      const { containers } = sandbox.podTemplate('any', []).spec
      const image = `${containers[0]?.image.replace(/:[^:]*$/, '')}:none`
      await sandbox.createPod('no-image', { container: { image } })
      await sandbox.createPod('crashes', { container: { args: ['serv'] } })
      await sandbox.createPod('too-large', { container: { resources: { requests: { cpu: '1000' } } } })
      const causes = [
        ['no-image', /^(ErrImagePull|ImagePullBackOff)$/, 'not found'],
        // The kubelet may show the last exit for most of the pause before a restart.
        ['crashes', /^(Error|CrashLoopBackOff)$/, 'unknown command'],
        ['too-large', /^Unschedulable$/, 'Insufficient cpu'],
      ] as const
      const summary = causes.map(async ([name, reasons, cause]) => {
        let reason = ''
        await sandbox.until(`${name} to fail`, async () => {
          const pod = await sandbox.writer.get<Pod>(sandbox.ref(kinds.pod, name))
          // What a person reads in `kubectl describe pod` and `kubectl logs --previous`.
          const [problem = 'it runs'] = pod ? await diagnosePods(sandbox.writer, [pod]) : []
          reason = (pod && podState(pod).reason) ?? ''
          return reasons.test(reason) && problem.includes(cause) ? true : problem
        })
        return `${name}: ${reason}, ${cause}`
      })
      return (await Promise.all(summary)).join('; ')
    },
  },
]

async function readContainerStatus(
  sandbox: Sandbox,
): Promise<Partial<ContainerStatus> & { readonly restartCount: number }> {
  const found = await sandbox.writer.get<Pod>(sandbox.ref(kinds.pod, 'patient'))
  return found?.status.containerStatuses?.[0] ?? { restartCount: 0 }
}

/** Waits for one more restart. The kubelet raises `restartCount` shortly before it reports how the container ended. */
const untilRestarted = (sandbox: Sandbox, before: number): Promise<number> =>
  sandbox.until('a restart of patient', async () => {
    const { restartCount, lastState } = await readContainerStatus(sandbox)
    return restartCount > before && lastState?.terminated ? true : `${restartCount} restarts`
  })

/** Waits until `patient` is, or is no longer, a ready endpoint of its Service. */
const untilServing = (sandbox: Sandbox, expected: boolean): Promise<number> =>
  sandbox.until(`patient to be ${expected ? 'in' : 'out of'} its Service`, async () => {
    const slices = await sandbox.writer.list<EndpointSlice>(
      { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice' },
      { namespace: sandbox.namespace, labelSelector: 'kubernetes.io/service-name=patient' },
    )
    const ready = slices.flatMap(({ endpoints }) => endpoints ?? []).some(({ conditions }) => conditions?.ready)
    return ready === expected ? true : `it is ${ready ? 'still' : 'not yet'} a ready endpoint`
  })

async function failedProbes({ writer, namespace }: Sandbox): Promise<string> {
  const fieldSelector = 'reason=Unhealthy'
  const events = await writer.list<Event>({ apiVersion: 'v1', kind: 'Event' }, { namespace, fieldSelector })
  const summary = Object.entries(failures).map(([probe, cause]) => {
    const isReported = events.some(
      ({ message = '' }) => message.startsWith(`${probe} probe`) && message.includes(cause),
    )
    expect(isReported, `no event says that a ${probe.toLowerCase()} probe failed with "${cause}"`)
    return `${probe} probe: ${cause}`
  })
  return `events say: ${summary.join('; ')}`
}
