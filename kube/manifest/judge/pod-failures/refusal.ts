/** Why the API server refuses to create a workload's pods. */
import { ApiRefusal } from '../../../api/errors.ts'
import type { AnyObject, Pod } from '../../../api/objects.ts'
import type { ClusterReader } from '../../../api/reader.ts'
import { fieldAt } from '../../read/parsed.ts'
import { podTemplatePath } from '../../references.ts'
import type { PodFailure } from './cause.ts'

/** The messages of the built-in admission controllers. A webhook may answer us otherwise than a controller. */
const refusals: readonly { readonly pattern: RegExp; readonly next: string }[] = [
  // A new namespace gets that one a moment late.
  {
    pattern: /serviceaccount "(?!default")[^"]+" not found/,
    next: "Add the ServiceAccount, or correct the pod's `serviceAccountName`.",
  },
  {
    pattern: /no PriorityClass with name .*/,
    next: "Add the PriorityClass, or remove the pod's `priorityClassName`.",
  },
  { pattern: /RuntimeClass "[^"]+" not found/, next: "Remove the pod's `runtimeClassName`." },
  {
    pattern: /violates PodSecurity .*/,
    next: "Write the `securityContext` that the message asks for, or lower the namespace's level of Pod Security.",
  },
  {
    pattern: /failed quota: .*|(maximum|minimum) \S+ usage per .*/,
    next: "Give each container `resources` that the namespace's ResourceQuota and LimitRange allow.",
  },
]

/** Asks with a dry run: a controller that was refused keeps its message for minutes after the cause is gone. */
export async function findRefusal(reader: ClusterReader, workload: AnyObject): Promise<PodFailure | undefined> {
  const path = podTemplatePath(workload)
  if (!path) return undefined
  const { metadata, spec } = fieldAt(workload, path) as unknown as Pod
  const { name, namespace } = workload.metadata
  const draft = { apiVersion: 'v1', kind: 'Pod', metadata: { ...metadata, name, namespace }, spec }
  const answer = await reader.dryRunCreate(draft as unknown as AnyObject, { noRetry: true }).then(
    () => '',
    (error: unknown) => (error instanceof ApiRefusal ? (error.failure.cause ?? '') : Promise.reject(error)),
  )
  const refusal = refusals.find(({ pattern }) => pattern.test(answer))
  if (!refusal) return undefined
  // Stands for the pods that the workload should have.
  const pod = { ...draft, metadata: { ...workload.metadata, name: `${name}-*`, labels: metadata?.labels }, status: {} }
  const message = `cannot be created: ${refusal.pattern.exec(answer)?.[0]}`
  return {
    evidence: { pod: pod as unknown as Pod, warnings: [] },
    cause: { message, next: refusal.next, seconds: 10, isCurable: true },
  }
}
