import type { ProviderPlan } from '../../engine/provider/provider.ts'
import { convergeOnOperator } from '../../providers/testing/converge-plan.ts'

/** Everything that was changed, as `kind id`, in order. */
export type Changed = readonly string[]

/** Applies shared resources first, then the hosts in parallel, as a playbook does; `hosts-first` for a removal. */
export async function convergePlan(plan: ProviderPlan, order: 'shared-first' | 'hosts-first'): Promise<Changed> {
  const hosts = [...plan.hosts.values()]
  const changed: string[] = []
  for (const lists of order === 'shared-first' ? [[plan.shared], hosts] : [hosts, [plan.shared]])
    await Promise.all(lists.map(list => convergeOnOperator(list, changed)))
  return changed
}
