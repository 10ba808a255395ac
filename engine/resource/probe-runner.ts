import type { Connection } from '../connection/connection.ts'
import type { Json } from '../report/events.ts'
import { type FragmentResult, queryHost } from './host-query.ts'
import type { ApiProbe, ApiSession, ApiTarget, HostProbe, Probe } from './probe.ts'
import { type Answer, absent, type Ref, unknown } from './resource.ts'

/** Anything with a probe: a resource, or a text within one. */
export interface Probeable extends Ref {
  // biome-ignore lint/suspicious/noExplicitAny: any state that its probe finds; it is JSON.
  readonly probe: Probe<any>
}

/** Where probes run: a host's shell, APIs, or both. */
export interface ProbeSources {
  /** The host's connection, or the predicted probe results of a host that does not exist yet. */
  readonly host?: Connection | { readonly expected: (resource: Ref) => Answer<Json> }
  session(target: ApiTarget<unknown, unknown>): Promise<Answer<ApiSession<unknown, unknown>>>
}

type AnyHostProbe = HostProbe<Json>
type Parts = { readonly host?: AnyHostProbe; readonly api?: ApiProbe<Json> }

const partsOf = ({ probe }: Probeable): Parts =>
  probe.of === 'host' ? { host: probe } : probe.of === 'api' ? { api: probe } : { host: probe.host, api: probe.api }

/**
 * Probes these resources: all shell fragments in one script, all API reads in parallel with it. A failed probe makes
 * only its own resource `unknown`. A lost connection throws, because it affects all resources.
 */
export async function probeResources<A extends Probeable>(
  resources: readonly A[],
  sources: ProbeSources,
): Promise<ReadonlyMap<A, Answer<Json>>> {
  const expected = sources.host && 'expected' in sources.host ? sources.host.expected : undefined
  const connection = sources.host && 'exec' in sources.host ? sources.host : undefined
  const toProbe = expected ? resources.filter(resource => !partsOf(resource).host) : resources
  const [hostAnswers, apiAnswers] = await Promise.all([
    connection
      ? probeHost(
          toProbe.flatMap(resource => partsOf(resource).host ?? []),
          connection,
        )
      : new Map(),
    probeApis(
      toProbe.flatMap(resource => partsOf(resource).api ?? []),
      sources,
    ),
  ])
  return new Map(
    resources.map(resource => {
      const { host, api } = partsOf(resource)
      if (host && expected) return [resource, expected(resource)]
      const fromHost = (host && hostAnswers.get(host)) ?? unknown('it needs a host, but its play has none')
      const fromApi = (api && apiAnswers.get(api)) ?? unknown('its API was not queried')
      if (resource.probe.of === 'both') return [resource, resource.probe.combine(fromHost, fromApi)]
      return [resource, host ? fromHost : fromApi]
    }),
  )
}

async function probeHost(
  probes: readonly AnyHostProbe[],
  connection: Connection,
): Promise<Map<AnyHostProbe, Answer<Json>>> {
  const groups = mergeProbes(probes)
  const answers = new Map<AnyHostProbe, Answer<Json>>()
  if (groups.length === 0) return answers
  const fragments = groups.map(group => ({
    script: (group[0] as AnyHostProbe).script([...new Set(group.flatMap(probe => probe.keys))]),
    timeoutSeconds: group.reduce((longest, probe) => Math.max(longest, probe.timeoutSeconds ?? 10), 0),
  }))
  const outputs = await queryHost(connection, fragments)
  groups.forEach((group, number) => {
    for (const probe of group) answers.set(probe, parseOutput(probe, outputs[number]))
  })
  return answers
}

/** Groups of probes that run as one fragment, in the order of their first member. */
function mergeProbes(probes: readonly AnyHostProbe[]): readonly (readonly AnyHostProbe[])[] {
  const groups = new Map<unknown, AnyHostProbe[]>()
  for (const probe of probes) {
    const key = probe.merge ?? probe
    const group = groups.get(key)
    if (group) group.push(probe)
    else groups.set(key, [probe])
  }
  return [...groups.values()]
}

function parseOutput(probe: AnyHostProbe, output: FragmentResult | undefined): Answer<Json> {
  if (!output) return unknown('the host gave an incomplete answer')
  if (output.status === 124) return unknown(`no answer within ${probe.timeoutSeconds ?? 10} s`)
  if (output.status !== 0)
    return unknown(`its probe ended with status ${output.status}: ${output.stderr || output.stdout}`)
  try {
    return probe.parse(output.stdout)
  } catch (error) {
    return unknown(`its probe's answer cannot be parsed: ${(error as Error).message}`)
  }
}

async function probeApis(
  probes: readonly ApiProbe<Json>[],
  sources: ProbeSources,
): Promise<Map<ApiProbe<Json>, Answer<Json>>> {
  const answers = probes.map(async (probe): Promise<[ApiProbe<Json>, Answer<Json>]> => {
    try {
      const session = await sources.session(probe.target)
      // If the API does not exist yet, nothing in it does.
      if (session.is === 'absent') return [probe, absent]
      if (session.is === 'unknown') return [probe, session]
      return [probe, await probe.read(session.state.reader)]
    } catch (error) {
      // Rethrow a fatal error, such as expired credentials, so that its advice reaches the user.
      if ((error as { fatal?: boolean }).fatal) throw error
      return [probe, unknown(`${probe.target.name}: ${(error as Error).message}`)]
    }
  })
  return new Map(await Promise.all(answers))
}
