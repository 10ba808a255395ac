/** Tests by a dry run whether pods can be created. */
import { ApiRefusal } from '../api/errors.ts'
import { type AnyObject, type ObjectRef, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { listWebhookConfigurations } from '../backup/webhooks.ts'
import { images } from '../versions.ts'

export interface FailingWebhook {
  readonly name: string
  /** The configuration that defines the webhook. */
  readonly configuration: ObjectRef
  readonly why: string
}

/** Meets the Pod Security level `restricted`, which is checked before validating webhooks are called. */
const pod: AnyObject = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { namespace: 'default', name: 'andamio-dry-run' },
  spec: {
    securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [
      {
        name: 'main',
        image: images.pause,
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
      },
    ],
  },
}

/** Finds an unreachable webhook that blocks pod creation. A denial by a quota or a policy is not a failure. */
export async function findFailingWebhook(reader: ClusterReader): Promise<FailingWebhook | undefined> {
  const refusal = await reader.dryRunCreate(pod, { noRetry: true }).then(
    () => '',
    (error: unknown) => (error instanceof ApiRefusal ? (error.failure.cause ?? '') : Promise.reject(error)),
  )
  const [, name, why = ''] = /failed calling webhook "([^"]+)": (?:failed to call webhook: )?(.*)/.exec(refusal) ?? []
  if (name === undefined) return undefined
  const found = (await listWebhookConfigurations(reader)).find(({ webhooks }) =>
    webhooks?.some(one => one.name === name),
  )
  return found && { name, configuration: refOf(found), why }
}
