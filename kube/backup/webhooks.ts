// After a restore, webhooks exist before the nodes on which their servers run, and would refuse what kubeadm writes.

import { defineFact } from '../../engine/play/roles/fact.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { type KubeObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'

/** Set once this run has replaced etcd's data. */
export const etcdRestoredFact = defineFact<boolean>('etcd restored')

interface MatchCondition {
  readonly name: string
  readonly expression: string
}

export interface WebhookConfiguration extends KubeObject {
  readonly webhooks?: readonly { readonly name: string; readonly matchConditions?: readonly MatchCondition[] }[]
}

export async function listWebhookConfigurations(reader: ClusterReader): Promise<readonly WebhookConfiguration[]> {
  const lists = ['MutatingWebhookConfiguration', 'ValidatingWebhookConfiguration'].map(kind =>
    reader.list<WebhookConfiguration>({ apiVersion: 'admissionregistration.k8s.io/v1', kind }),
  )
  return (await Promise.all(lists)).flat()
}

/**
 * Exempts Nodes, other objects without a namespace, and the namespaces kube-*. Webhooks still apply to applications, so
 * none of their pods starts without its sidecar. Any later run can find the condition by its name and remove it.
 */
const exemption: MatchCondition = {
  name: 'andamio.dev/restoring',
  expression: "has(request.namespace) && request.namespace != '' && !request.namespace.startsWith('kube-')",
}

const isExemption = ({ name }: MatchCondition): boolean => name === exemption.name

async function setExemption(
  api: ClusterWriter,
  configurations: readonly WebhookConfiguration[],
  added: readonly MatchCondition[],
): Promise<void> {
  for (const configuration of configurations) {
    const webhooks = configuration.webhooks?.map(({ matchConditions = [], ...webhook }) => ({
      ...webhook,
      matchConditions: [...matchConditions.filter(condition => !isExemption(condition)), ...added],
    }))
    if (webhooks) await api.patch(refOf(configuration), { webhooks })
  }
}

export async function suspendWebhooks(api: ClusterWriter): Promise<void> {
  await setExemption(api, await listWebhookConfigurations(api), [exemption])
}

const listSuspended = async (reader: ClusterReader): Promise<readonly WebhookConfiguration[]> =>
  (await listWebhookConfigurations(reader)).filter(({ webhooks }) =>
    webhooks?.some(({ matchConditions }) => matchConditions?.some(isExemption)),
  )

/** Undoes `suspendWebhooks`, even if an earlier, killed run called it. */
export const webhooksResumed = (lab: string): Resource<readonly string[], ClusterWriter> => ({
  kind: 'webhooks',
  id: lab,
  probe: {
    of: 'api',
    target: cluster,
    read: async (reader: ClusterReader) => present((await listSuspended(reader)).map(refOf).map(showRef)),
  },
  diff: current =>
    (current.is === 'present' ? current.state : []).map(attribute => ({
      attribute,
      before: 'suspended',
      after: 'active',
    })),
  apply: async on => setExemption(on, await listSuspended(on), []),
})
