// The check that ends `up` and `status`. Objects can explain a failure, but only requests prove that the lab works.

import { AndamioError, type Problem } from '../../../engine/errors.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labelLab, truncateList } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { findFailingWebhook } from '../../../kube/checks/admission.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { commandOf } from './control-plane-health.ts'
import { canTestNetwork, hasChangedLab, readNetwork, runsWithHealthyNetwork } from './network-repair.ts'

/** A request that has failed, in the format in which `status` reports causes. */
export type FailedRequest = Problem & { readonly part: string }

export const dnsPart = 'the cluster DNS'

export async function testNetwork(run: Run, reader: ClusterReader): Promise<readonly FailedRequest[]> {
  const { faults, dns } = await readNetwork(run, reader)
  const next = commandOf(run, 'up')
  return [
    ...faults.map(({ node, why }) => ({ part: `the network of ${node}`, message: `${node} ${why}`, next })),
    ...(dns && !run.hosts.isPartial ? [{ part: dnsPart, message: `Names do not resolve in pods: ${dns}`, next }] : []),
  ]
}

/** andamio never deletes a webhook: it may enforce a policy. */
export async function testAdmissionWebhooks(run: Run, reader: ClusterReader): Promise<readonly FailedRequest[]> {
  // A single dropped connection is not an outage.
  const webhook = await findFailingWebhook(reader).catch(() => findFailingWebhook(reader))
  if (!webhook) return []
  const { name, configuration, why } = webhook
  const remove = commandOf(run, 'kubectl', 'delete', configuration.kind.toLowerCase(), configuration.name)
  return [
    {
      part: showRef(configuration),
      message: `No pod can be created, because the webhook ${name} does not answer: ${why}`,
      next: `Start the webhook's server, or remove the webhook: ${remove}`,
    },
  ]
}

/** Sends each system's test request through every node. Retries once, because a pod may be terminating. */
export async function testSystems(run: Run): Promise<readonly FailedRequest[]> {
  const failures = systemsIn(run).map(async ({ system: { name, request } }) => {
    if (!request) return []
    const nodes = run.hosts.inGroup('cluster')
    const results = await Promise.allSettled(nodes.map(node => request(run, node).catch(() => request(run, node))))
    const failed = results.find(result => result.status === 'rejected')
    if (!failed) return []
    const failedNodes = nodes.filter((_, index) => results[index]?.status === 'rejected')
    const message = `${name} serves no request through ${truncateList(failedNodes, 4).join(', ')}: ${failed.reason.message}`
    return [{ part: name, message, next: commandOf(run, 'verify', name) }]
  })
  return (await Promise.all(failures)).flat()
}

/** Under `--limit`, tests only the network among the selected hosts: pods and webhooks may depend on the others. */
async function sendRequests(run: Run, reader: ClusterReader): Promise<readonly FailedRequest[]> {
  const isNetworkVerified = runsWithHealthyNetwork.has(run) && !hasChangedLab(run)
  const [network, admission] = await Promise.all([
    isNetworkVerified ? [] : testNetwork(run, reader),
    run.hosts.isPartial ? [] : testAdmissionWebhooks(run, reader),
  ])
  // On a broken network, a system's request would only time out.
  return [...network, ...admission, ...(run.hosts.isPartial || network.length > 0 ? [] : await testSystems(run))]
}

const title = 'Send requests'

/** Timeout for the requests to succeed. After a change, endpoints, rules and clients lag behind the pods. */
const limitSeconds = { afterChange: 180, otherwise: 20 }

/** Lets a run succeed only if the lab serves requests. Changes nothing. */
export const awaitRequests = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (run.options.check || !canTestNetwork(run)) return
      await withPlay(run, title, [cluster.name], async () => {
        const api = await run.hosts.apiWriter(cluster, cluster.name)
        const limit = hasChangedLab(run) ? limitSeconds.afterChange : limitSeconds.otherwise
        let failed: readonly FailedRequest[] = []
        const tryRequests = async (): Promise<true | string> => {
          failed = await sendRequests(run, api)
          if (failed.some(isPermanent)) throw notServing(run, failed)
          return failed[0]?.message ?? true
        }
        await api.until('requests to pass', limit, tryRequests).catch((error: unknown) => {
          const isTimeout = error instanceof AndamioError && error.failure.code === 'wait-timeout'
          throw isTimeout && failed.length > 0 ? notServing(run, failed) : error
        })
      })
    },
  })

/** Everything has been applied, so nothing will create a webhook's Service. */
const isPermanent = ({ message }: FailedRequest): boolean => /service "[^"]+" not found/.test(message)

function notServing(run: Run, failed: readonly FailedRequest[]): AndamioError {
  const next = failed[0]?.next ?? ''
  return new AndamioError({
    code: 'lab-not-ready',
    message: `The ${labelLab(run.lab.name)} does not serve requests`,
    cause: truncateList(
      failed.map(({ message }) => message),
      4,
    ).join('; '),
    next: next === commandOf(run, 'up') ? `Find the cause: ${commandOf(run, 'status')}` : next,
  })
}
