/** An app fails if an address that is declared as HTTP keeps answering with a server error, or a policy blocks it. */
import { errorIf } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { type Pod, refOf, showRef } from '../../../kube/api/objects.ts'
import { startOf } from '../../../kube/manifest/judge/pod-failures/certainty.ts'
import { explainLocalhost } from '../../../kube/manifest/judge/pod-failures/crash-causes.ts'
import { lastWords } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { endpointsOf } from '../../../kube/manifest/service-ports.ts'
import { isServerError } from './addresses.ts'
import { findBlocking, findBlockingOutsiders, showPolicies } from './network-policies.ts'
import type { History, Observation, Response } from './observation.ts'
import type { AppProblem } from './problem.ts'
import { isMeantToBeIdle } from './service-rules.ts'

/** How long an error must last after everything has started. A program that is starting answers with 503 itself. */
export const errorSeconds = { unavailable: 120, other: 15 }

export const findRequestProblems = (observation: Observation, history: History | undefined): readonly AppProblem[] =>
  observation.responses.flatMap(response => examine(response, observation, history) ?? [])

function examine(response: Response, observation: Observation, history: History | undefined): AppProblem | undefined {
  const { url, route, outcome, backend, log } = response
  const { lab, app, catalog, pods } = observation
  const declared = backend && catalog.find(refOf(backend.service))
  const endpoints = backend ? endpointsOf(backend.service, pods) : []
  const object = backend ? showRef(refOf(backend.service)) : url
  const about = { object, ...(declared && { place: declared.place }) }
  const request = `GET ${url} failed: ${outcome.text}`

  const controller = route?.target && catalog.ofKind('DaemonSet').find(({ bundle }) => bundle.system === 'ingress')
  const blocking = endpoints.map(pod => {
    if (!backend) return []
    return controller
      ? findBlocking(observation, controller.object, pod, backend.port)
      : findBlockingOutsiders(observation, pod, backend.port)
  })
  const isAnswered = ![undefined, 502, 504].includes(outcome.status)
  if (!isAnswered && blocking.length > 0 && blocking.every(policies => policies.length > 0))
    return {
      ...about,
      message: `${object} is blocked by ${showPolicies(blocking.flat())}`,
      cause: route ? request : `no rule admits clients from outside its namespace to ${url}`,
      next: controller
        ? `Add an ingress rule for the namespace ${controller.ref.namespace}, which has the lab's ingress controller.`
        : 'Add an ingress rule that has its targetPort, and no `from`.',
      // No policy applies to a pod's own node, through which a client may come.
      severity: errorIf(route !== undefined),
    }
  if (!route || !outcome.isFailure) return undefined

  const readLog = `Read its log: ${commandFor(lab, 'logs', app)}`
  const isExempt = declared !== undefined && isMeantToBeIdle(declared, observation)
  if (!isServerError(outcome) || isExempt)
    return {
      ...about,
      message: request,
      next: `Compare the paths and ports of its Service and its Ingress or route with what the pods serve: ${commandFor(lab, 'logs', app)}`,
      severity: 'warning',
    }
  const localhost = log && explainLocalhost(log.text, log.container)
  const seconds = outcome.status === 503 ? errorSeconds.unavailable : errorSeconds.other
  return {
    ...about,
    message: `${object} answers with a server error`,
    cause: localhost ? `${request}; container ${log.container.name} ${localhost.message}` : request,
    stderr: log ? lastWords(log.container.name, log.text) : [],
    next: localhost?.next ?? readLog,
    isPending: history !== undefined && !hasLasted(seconds, endpoints, observation, history),
  }
}

/** If the run has changed nothing, the time before it counts too. */
function hasLasted(seconds: number, endpoints: readonly Pod[], { now }: Observation, history: History): boolean {
  const isOld = !history.hasChanged && endpoints.length > 0 && endpoints.every(pod => now - startOf(pod) >= seconds)
  return (
    history.waitedSeconds >= (isOld ? errorSeconds.other : seconds) &&
    endpoints.every(pod => history.quietSeconds(pod) >= seconds)
  )
}
