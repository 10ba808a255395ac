// Finds outages by running the `health` probes of the resources in the plays of `up`.

import { errorIf } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { evaluateRoles } from '../../../engine/play/plays/role-evaluation.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import type { AnyRole } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Outage } from '../../../engine/resource/health.ts'
import { probeResources } from '../../../engine/resource/probe-runner.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { defaultServiceSubnet, serviceSubnetFact } from '../../../kube/nodes/service-subnet.ts'
import { packagesFact } from '../../../kube/source.ts'
import { healthOnlyFact } from '../../../roles/manifests/role.ts'
import type { Cause } from './causes.ts'

export type PlaysOfUp = () => readonly Step[] | Promise<readonly Step[]>

export interface Outages {
  readonly onHosts: Promise<readonly Cause[]>
  /** Only settles once the API has answered. */
  readonly inCluster: Promise<readonly Cause[]>
}

/** Neither promise rejects. A mistake in a role or manifest is a warning, because the lab may work in spite of it. */
export function findOutages(run: Run, playsOfUp: PlaysOfUp): Outages {
  // No health probe depends on these facts, but roles read them.
  run.facts.set(serviceSubnetFact, defaultServiceSubnet)
  for (const { name } of run.lab.hosts) run.facts.set(packagesFact(name), undefined)
  run.facts.set(healthOnlyFact, true)
  const steps = (async () => playsOfUp())()
  const rolesOf = async (target: string): Promise<readonly AnyRole[]> =>
    (await steps).flatMap(step => step.rolesOn?.(run, target) ?? [])
  const causesOf = async (targets: readonly string[]): Promise<readonly Cause[]> => {
    const found = await Promise.all(targets.map(target => probeHealth(run, target, rolesOf)))
    return toCauses(run, found.flat())
  }
  const running = run.hosts.inGroup('all').filter(host => run.hosts.found.get(host)?.is === 'running')
  return { onHosts: causesOf(running), inCluster: causesOf([cluster.name]) }
}

async function probeHealth(
  run: Run,
  target: string,
  rolesOf: (target: string) => Promise<readonly AnyRole[]>,
): Promise<readonly Outage[]> {
  const notChecked = (part: string, why: string): Outage => ({
    part,
    state: `could not be checked: ${why}`,
    isHarmless: true,
    next: ['up', '--check'],
  })
  try {
    // A host that does not answer is reported separately.
    const session = target === cluster.name ? undefined : await run.hosts.session(target).catch(() => null)
    if (session === null) return []
    const lists = await Promise.allSettled((await rolesOf(target)).map(role => evaluateRoles(run, target, [role])))
    const mistakes = lists.flatMap(list =>
      list.status === 'rejected' ? [notChecked('The inventory', failureOf(list.reason).message)] : [],
    )
    const probes = lists
      .flatMap(list => (list.status === 'fulfilled' ? list.value : []))
      .flatMap(({ resource: { kind, id, health } }) => (health ? [{ kind, id, ...health }] : []))
    const answers = await probeResources(probes, {
      session: api => run.hosts.api(api),
      ...(session && { host: session.connection }),
    })
    const unknown = [...answers.values()].find(answer => answer.is === 'unknown')
    return [
      ...[...answers].flatMap(
        ([{ findOutage }, current]) => (current.is !== 'unknown' && findOutage(current, target)) || [],
      ),
      ...mistakes,
      ...(unknown ? [notChecked(`A part of ${target}`, unknown.why)] : []),
    ]
  } catch (error) {
    return [notChecked('The inventory', failureOf(error).message)]
  }
}

/** One `up` repairs many outages, so only the first few are shown. */
const maxShown = 6

function toCauses({ lab }: Run, outages: readonly Outage[]): readonly Cause[] {
  const byPart = new Map(outages.map(outage => [outage.part, outage]))
  const rootOutages = [...byPart.values()]
    .filter(({ within }) => within === undefined || !byPart.has(within))
    .sort((a, b) => Number(a.isHarmless ?? false) - Number(b.isHarmless ?? false))
  const more = rootOutages.length - maxShown
  return rootOutages
    .slice(0, maxShown)
    .map(({ part, state, isHarmless, next: [command, ...args] = ['up'] }, index) => ({
      part,
      message: `${part} ${state}${more > 0 && index === maxShown - 1 ? ` (and ${more} more)` : ''}`,
      next: commandFor(lab, command, ...args),
      severity: errorIf(!isHarmless),
    }))
}
