import type { ProviderPlan } from '../../engine/provider/provider.ts'
import type { Json } from '../../engine/report/events.ts'
import { convergeList } from '../../engine/resource/converge.ts'
import { type Answer, type AnyResource, unknown } from '../../engine/resource/resource.ts'

/** Applies a provider's plan on this machine, one list after the other. Returns `kind id` of every change. */
export async function convergePlan({ shared, hosts }: ProviderPlan): Promise<readonly string[]> {
  const changed: string[] = []
  for (const list of [shared, ...hosts.values()]) await convergeOnOperator(list, changed)
  return changed
}

export async function convergeOnOperator(list: readonly AnyResource[], changed: string[]): Promise<void> {
  await convergeList(
    list,
    {
      check: false,
      ask: async resources =>
        new Map(await Promise.all(resources.map(async one => [one, await runProbe(one)] as const))),
      writerFor: async () => undefined,
      changed: new Set(),
    },
    {
      onStart: () => undefined,
      onEnd: ({ kind, id }, { outcome }) => {
        if (outcome === 'changed') changed.push(`${kind} ${id}`)
      },
    },
  )
}

async function runProbe({ probe, id }: AnyResource): Promise<Answer<Json>> {
  if (probe.of !== 'api') throw new Error(`${id} does not run on this machine`)
  return probe.read(undefined).catch((error: Error) => unknown(error.message))
}
