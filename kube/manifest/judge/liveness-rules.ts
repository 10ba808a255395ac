/** An app fails if a liveness probe keeps restarting a container, which is ready for most of the time. */
import { isDeepStrictEqual } from 'node:util'
import type { Pod } from '../../api/objects.ts'
import { isServing } from '../service-ports.ts'
import { lastTransitionOf, secondsOf, timeOf, warningsOf } from './pod-failures/evidence.ts'
import type { UnlocatedProblem } from './problem.ts'
import type { LabSnapshot } from './snapshot.ts'
import { mayPass } from './timing.ts'

/** The time that the kubelet needs to report a probe, or to stop a container. */
const slackSeconds = 3

/** A run does not wait longer than this for the first probe of a container. */
const longestDelaySeconds = 85

/** The kubelet limits the events of a pod. From this many failures on, it may report no further ones. */
const maxReportedFailures = 12

type Container = Pod['spec']['containers'][number]

/** Whether a liveness probe may get no answer. The kernel accepts a connection, and a ready pod has answered its twin. */
const mayHang = ({ livenessProbe, readinessProbe }: Container): boolean =>
  (['httpGet', 'exec', 'grpc'] as const).some(
    method => livenessProbe?.[method] && !isDeepStrictEqual(livenessProbe[method], readinessProbe?.[method]),
  )

/** The containers that their liveness probe would not yet have restarted, had it failed from the start. */
function listUnproven(pod: Pod, now: number) {
  const { containers, terminationGracePeriodSeconds = 30 } = pod.spec
  return (isServing(pod) ? containers : []).flatMap(container => {
    const { name, livenessProbe, startupProbe } = container
    const status = pod.status.containerStatuses?.find(each => each.name === name)
    if (!livenessProbe || !status) return []
    const { initialDelaySeconds = 0, periodSeconds = 10, timeoutSeconds = 1, failureThreshold = 3 } = livenessProbe
    const firstProbe = initialDelaySeconds + periodSeconds + slackSeconds + (mayHang(container) ? timeoutSeconds : 0)
    // The next probe waits for the end of the last.
    const interval = Math.max(periodSeconds, timeoutSeconds)
    const stopSeconds = terminationGracePeriodSeconds + 2 * slackSeconds
    const shortRun = firstProbe + interval * failureThreshold + stopSeconds
    // The liveness probe begins once the startup probe has passed.
    const age = now - Math.max(secondsOf(status.state?.running?.startedAt), startupProbe ? lastTransitionOf(pod) : 0)
    return age < shortRun ? { status, age, firstProbe, shortRun, interval, failureThreshold, stopSeconds } : []
  })
}

/** One restart may be a slow start. While a run waits, a container is pending until its probe has run, and while it fails. */
export function examineLiveness(pod: Pod, snapshot: LabSnapshot): UnlocatedProblem | undefined {
  const { warnings, now, history } = snapshot
  const isWaiting = history !== undefined
  const failures = warningsOf(pod, warnings).filter(({ message }) => message?.startsWith('Liveness probe failed'))
  const next = "Correct the probe's port and path, or allow the program more time with a `startupProbe`."
  for (const { status, age, firstProbe, shortRun, ...probe } of listUnproven(pod, now)) {
    const own = failures.filter(({ involvedObject }) => involvedObject.fieldPath?.endsWith(`{${status.name}}`))
    const last = own.at(-1)
    const { startedAt, finishedAt, exitCode = 1, reason } = status.lastState?.terminated ?? {}
    const wasStopped = [0, 137, 143].includes(exitCode) && reason !== 'OOMKilled'
    const lastRun = secondsOf(finishedAt) - secondsOf(startedAt)
    const count = own.reduce((sum, { count = 1 }) => sum + count, 0)
    // `restartCount` also has the restarts of the node, as by `stop` and `restore`.
    const isRepeated = status.restartCount > 1 && count >= Math.min(2 * probe.failureThreshold, maxReportedFailures)
    const awaitsProbe = isWaiting && age < firstProbe && firstProbe <= longestDelaySeconds
    // The kubelet sends no probe to a container that it is stopping.
    const pause = count >= probe.failureThreshold ? probe.stopSeconds : 0
    const isFailing = last !== undefined && now - timeOf(last) <= probe.interval + slackSeconds + pause
    const hasNotFailedSince = last !== undefined && (timeOf(last) < now - age || !isFailing)
    const seemsToPass = hasNotFailedSince && count < maxReportedFailures && (age >= firstProbe || awaitsProbe)
    // This needs no events: a probe that still failed would have ended this run as it has the last.
    const hasOutlived = now - secondsOf(status.state?.running?.startedAt) > lastRun + probe.interval + slackSeconds
    if (last && wasStopped && lastRun <= shortRun && isRepeated && !seemsToPass && !hasOutlived)
      return {
        message: 'keeps being restarted',
        pod,
        cause: `pod ${pod.metadata.name}: container ${status.name} is restarted by its probe: ${last.message?.trim()}`,
        next,
        isPending: mayPass(snapshot, [pod], { seconds: slackSeconds, isCurable: true, attemptedAt: timeOf(last) }),
      }
    if (awaitsProbe || (isWaiting && isFailing))
      return {
        message: 'has yet to pass its liveness probe',
        ...(last?.message && { cause: last.message.trim() }),
        next,
        severity: 'warning',
        isPending: true,
      }
  }
  return undefined
}
