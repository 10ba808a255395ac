import { noOtherTargets } from '../../engine/play/testing/reach.ts'
import type { ProviderPlan } from '../../engine/provider/provider.ts'
import { ask } from '../../engine/resource/ask.ts'
import { convergeList } from '../../engine/resource/converge.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'

/** Everything that was changed, as `kind id`, in order. */
export type Changed = readonly string[]

/** Applies shared resources first, then the hosts in parallel, as a playbook does; `hosts-first` for a removal. */
export async function convergePlan(plan: ProviderPlan, order: 'shared-first' | 'hosts-first'): Promise<Changed> {
  const changed: string[] = []
  const shared = () => converge(plan.shared, changed)
  const hosts = () => Promise.all([...plan.hosts.values()].map(list => converge(list, changed)))
  for (const part of order === 'shared-first' ? [shared, hosts] : [hosts, shared]) await part()
  return changed
}

async function converge(list: readonly AnyResource[], changed: string[]): Promise<void> {
  await convergeList(
    list,
    {
      check: false,
      ask: resources => ask(resources, { session: target => target.open(noLab) }),
      writerFor: async () => undefined,
      changed: new Set(),
    },
    {
      starts: () => undefined,
      ends: ({ kind, id }, { outcome }) => {
        if (outcome === 'changed') changed.push(`${kind} ${id}`)
      },
    },
  )
}

/** A session with this machine needs no data of a lab. */
const noLab = {
  lab: 'none',
  stateFolder: '',
  hostsOf: () => [],
  addressOf: () => undefined,
  readOn: () => Promise.reject(new Error('unexpected connection to a host')),
  takesPart: () => true,
  ...noOtherTargets,
  tunnelTo: () => undefined,
  mayWrite: async () => undefined,
  waiting: () => undefined,
  signal: new AbortController().signal,
}
