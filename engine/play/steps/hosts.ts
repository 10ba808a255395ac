import { existsSync } from 'node:fs'
import pLimit from 'p-limit'
import { AndamioError, usageError } from '../../errors.ts'
import { adviseRestore, commandFor } from '../../inventory/command-for.ts'
import type { ProviderPlan } from '../../provider/provider.ts'
import type { HostLoss } from '../../report/events.ts'
import { formatNameRanges, labelLab } from '../../report/text.ts'
import type { AnyResource } from '../../resource/resource.ts'
import { labLayout } from '../../state/layout.ts'
import { hasHosts } from '../context.ts'
import { stopIfFailed } from '../ending/stop.ts'
import { playList } from '../plays/play-roles.ts'
import { defineStep, type Step, withPlay } from '../plays/step.ts'
import type { Run } from '../run/run.ts'
import { confirmSpending } from './confirm.ts'

/** The target name, in summaries, of resources that belong to no single host, such as the lab's network. */
export const sharedTarget = 'lab'

/** Has the inventory's provider create the hosts that are missing and start those that are stopped. */
export function hosts(): Step {
  return defineStep({
    title: 'Create the hosts',
    plays: ['Create the hosts'],
    async perform(run: Run): Promise<void> {
      run.ending.remindIfEndedEarly(() => run.provider.billableLeftovers?.())
      if (!run.options.check) await run.provider.preflight()
      const blockers = (await run.provider.findBlockers?.()) ?? []
      if (blockers[0] && !run.options.check) throw new AndamioError(blockers[0])
      // The plan is valid even if this machine cannot apply it, so only warn. A real run meets these before any other.
      for (const blocker of blockers) run.ending.reportBlocker(blocker, -1)
      refuseUnapplied(run, (await run.provider.unappliedDifferences?.()) ?? [])
      // A disruptive check has its consent, and starts only the host that it has stopped.
      if (!run.gate.isConfirmed) await confirmSpending(run)
      const { shared, hosts } = run.provider.create()
      const hostPlans = filterPlans(hosts, host => run.hosts.takesPart(host))
      await warnOfVanishedHosts(run, [...hostPlans.keys()])
      const startsHosts = [...hostPlans.keys()].some(host => run.hosts.found.get(host)?.is === 'stopped')
      await runProviderPlay(run, this.title, [...hostPlans.keys()], async () => {
        await playShared(run, this.title, shared)
        stopIfFailed(run)
        await playPerHost(run, this.title, hostPlans)
      })
      // Some providers report these settings only of a running host.
      if (startsHosts && !run.options.check) refuseUnapplied(run, (await run.provider.unappliedDifferences?.()) ?? [])
      await applyFirstLogin(run, [...hostPlans.keys()])
    },
  })
}

/**
 * Throws for settings of the inventory that the run cannot apply, also in check mode. A report counts them as
 * differences. A restore only warns, because it must be able to bring the data back.
 */
export function refuseUnapplied(run: Run, differences: readonly string[]): void {
  if (differences.length > 0 && !run.playbook.report && !run.gate.isRestoring)
    throw usageError({
      code: 'setting-not-applied',
      message: 'The inventory has settings that this run cannot apply',
      place: run.lab.file,
      next: [...differences, 'To keep the lab as it is, set the previous values in the inventory.'].join('\n'),
    })
  for (const text of differences) {
    run.ending.remind(text)
    if (run.playbook.report === 'drift') run.results.count(sharedTarget, 'changed')
  }
}

/** The host was deleted outside andamio: its known_hosts file remains, which `down` would have removed. */
export const hasVanished = (run: Run, host: string): boolean =>
  run.hosts.found.get(host)?.is === 'absent' && existsSync(labLayout(run.stateFolder).host(host).knownHosts)

/** Warns without asking for consent, because the data is already lost. */
async function warnOfVanishedHosts(run: Run, hosts: readonly string[]): Promise<void> {
  const vanished = hosts.filter(host => hasVanished(run, host))
  if (vanished.length === 0 || run.gate.isRestoring) return
  const restore = adviseRestore({ ...run.lab, backup: await run.gate.newestBackup() }, 'volumes')
  const advice = hasHosts(run.hosts)
    ? `A restore also replaces the newer data of the other hosts, so check first what would be lost. ${restore} --check`
    : restore
  run.ending.remind(
    `Hosts from an earlier run are missing: ${vanished.join(', ')}. They start with empty disks. ` +
      `Did they have data? ${advice}`,
  )
}

/** Ends the run before it creates shared resources if the hosts cannot be created. Reads only. */
export async function throwIfBlocked(run: Run): Promise<void> {
  const [first] = (await run.provider.findBlockers?.()) ?? []
  if (first) throw new AndamioError(first)
}

/** Applies what the provider needs on each host before any role. */
async function applyFirstLogin(run: Run, hosts: readonly string[]): Promise<void> {
  const { firstLogin } = run.provider
  if (!firstLogin) return
  const title = 'Secure the new hosts'
  const limit = pLimit(run.options.forks)
  const play = (host: string) =>
    limit(() =>
      playList(run, title, host, true, async () =>
        firstLogin(host).map(resource => ({ resource, role: run.provider.name })),
      ),
    )
  await withPlay(run, title, hosts, () => Promise.all(hosts.map(play)))
  stopIfFailed(run)
}

interface StopOptions {
  /** The hosts of this group are stopped after all others. */
  readonly last?: string
  readonly isRestart?: boolean
  /** Skips the shutdown, as a power failure does. */
  readonly cutsPower?: boolean
}

/** Shuts the hosts down and keeps their disks. */
export function stopHosts({ last, isRestart, cutsPower = false }: StopOptions = {}): Step {
  const title = cutsPower ? 'Cut the power' : 'Stop the hosts'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const { provider, lab } = run
      if (!provider.stop) throw cannotStop(run)
      const plans = cutsPower ? provider.cutPower?.() : provider.stop()
      if (!plans) throw cannotCutPower(run)
      run.ending.remindIfEndedEarly(() => provider.billableLeftovers?.())
      const hostPlans = filterPlans(plans, host => !run.hosts.isPartial || run.hosts.takesPart(host))
      const late = new Set(last === undefined ? [] : lab.groups.get(last))
      const batches = [filterPlans(hostPlans, host => !late.has(host)), filterPlans(hostPlans, host => late.has(host))]
      // The watchdog ends a run if a host stops that `found` has as running.
      if (isRestart && !run.options.check)
        run.hosts.found = new Map(
          [...run.hosts.found].map(([host, found]) => [host, found.is === 'running' ? stopping : found]),
        )
      await runProviderPlay(run, title, [...hostPlans.keys()], async () => {
        for (const batch of batches) {
          await playPerHost(run, title, batch)
          stopIfFailed(run)
        }
      })
      if (!isRestart && !run.options.traits?.buildsLab) reportStopped(run, cutsPower)
    },
  })
}

const stopping = { is: 'unknown', why: 'it is shutting down' } as const

function reportStopped(run: Run, cutsPower: boolean): void {
  const { provider, lab, options } = run
  const cost = !options.check && provider.billableLeftovers?.()
  if (cost) run.ending.note(cost.text, cost)
  if (!hasHosts(run.hosts)) {
    run.ending.conclude(`the lab "${lab.name}" has no hosts at ${provider.name}; for another lab, give its --inventory`)
    return
  }
  const subject = run.hosts.isPartial ? formatNameRanges(lab.selected) : `the lab "${lab.name}"`
  const isPlural = run.hosts.isPartial && lab.selected.length > 1
  const verb = options.check ? 'would be' : isPlural ? 'are' : 'is'
  const kept = run.hosts.isPartial || cutsPower ? 'the disks are' : 'all data is'
  run.ending.conclude(`${subject} ${verb} ${cutsPower ? 'powered off' : 'stopped'}; ${kept} kept`)
  if (cutsPower && run.hosts.isPartial && !options.check)
    run.ending.suggest(commandFor(lab, 'status'), 'to see what is affected')
  if (!options.check) run.ending.suggest(commandFor(lab, 'up'), 'to start again')
}

const cannotStop = ({ provider, lab }: Run): AndamioError =>
  usageError({
    code: 'hosts-stay',
    message: `Hosts of the provider ${provider.name} are not stopped; nothing was changed`,
    place: lab.file,
    cause: 'up could not start them again',
    next: `Shut them down yourself, the storage host last: ${commandFor(lab, 'ssh', 'HOST', '--', 'sudo', 'poweroff')}`,
  })

const cannotCutPower = ({ provider, lab }: Run): AndamioError =>
  usageError({
    message: `The provider ${provider.name} cannot cut the power of a host; nothing was changed`,
    place: lab.file,
    next: `Cut it from inside: ${commandFor(lab, 'ssh', 'HOST', '--', 'sudo', 'poweroff', '--force', '--no-sync')}`,
  })

/** Removes the hosts, including those no longer in the inventory, then their shared resources. */
export function noHosts(): Step {
  return defineStep({
    title: 'Remove the hosts',
    plays: ['Remove the hosts'],
    async perform(run: Run): Promise<void> {
      run.ending.remindIfEndedEarly(() => run.provider.billableLeftovers?.())
      await run.gate.consent(hostsToRemove(run).map(diskLoss))
      const { shared, hosts, last } = run.provider.destroy()
      const hostPlans = filterPlans(hosts, host => !run.hosts.isPartial || run.hosts.takesPart(host))
      await runProviderPlay(run, this.title, [...hostPlans.keys()], async () => {
        await removePerHost(run, this.title, hostPlans, last)
        stopIfFailed(run)
        // Shared resources are removed only with the last host.
        if (!run.hosts.isPartial) await playShared(run, this.title, shared)
      })
      if (!run.options.check && !run.hosts.isPartial) await throwIfLeftovers(run)
    },
  })
}

export const diskLoss = (host: string): HostLoss => ({ host, what: 'its disk', consent: 'yes' })

/** The hosts that `noHosts` removes, without those that are known not to exist. */
export const hostsToRemove = (run: Run): readonly string[] =>
  [...run.provider.destroy().hosts.keys()].filter(
    host => (!run.hosts.isPartial || run.hosts.takesPart(host)) && run.hosts.found.get(host)?.is !== 'absent',
  )

/** Throws `lab-remains` if the provider still finds anything of the lab. */
async function throwIfLeftovers(run: Run): Promise<void> {
  const leftovers = await run.provider.findLeftovers?.()
  if (leftovers === undefined) return
  const { ours, others } = leftovers
  if (others.length > 0) run.emit({ type: 'notice', level: 'warning', text: describeForeign(run, others) })
  if (ours.length === 0) {
    run.emit({
      type: 'notice',
      level: 'info',
      text: `Nothing of the ${labelLab(run.lab.name)} is left at ${run.provider.name}.`,
    })
    return
  }
  throw new AndamioError({
    code: 'lab-remains',
    message: `Parts of the ${labelLab(run.lab.name)} are left`,
    place: run.provider.name,
    cause: ours.join('; '),
    next: 'Run the same command again; then remove by hand what is still left.',
  })
}

const describeForeign = ({ lab, provider }: Run, others: readonly string[]): string =>
  `At ${provider.name} there are resources with the name of the ${labelLab(lab.name)} that this lab did not create. They are not removed: ` +
  `${others.join('; ')}.`

/** Hosts that the provider still has but the inventory no longer lists. */
export function retiredHosts(run: Run): readonly string[] {
  const listed = new Set(run.lab.hosts.map(({ name }) => name))
  return [...run.provider.destroy().hosts.keys()].filter(host => !listed.has(host))
}

/** Runs `work` with the retired hosts included in `run.hosts.found`, so that it can connect to them. */
export async function withRetiredHosts<T>(run: Run, work: () => Promise<T>): Promise<T> {
  const retired = retiredHosts(run)
  if (retired.length === 0) return work()
  await run.hosts.find(retired)
  return work().finally(() => run.hosts.find())
}

/** Removes the hosts that are no longer in the inventory. Not for a run under `--limit`. */
export async function removeRetired(run: Run, title: string): Promise<void> {
  const retired = new Set(retiredHosts(run))
  await run.gate.consent([...retired].map(diskLoss))
  const { hosts, last } = run.provider.destroy()
  const hostPlans = filterPlans(hosts, host => retired.has(host))
  await runProviderPlay(run, title, [...retired], () => removePerHost(run, title, hostPlans, last))
}

type HostPlans = ProviderPlan['hosts']

const filterPlans = (plans: HostPlans, takesPart: (host: string) => boolean): HostPlans =>
  new Map([...plans].filter(([host]) => takesPart(host)))

async function runProviderPlay(
  run: Run,
  play: string,
  hosts: readonly string[],
  work: () => Promise<void>,
): Promise<void> {
  await withPlay(run, play, hosts, () => work().then(() => run.hosts.find()))
  stopIfFailed(run)
}

async function playShared(run: Run, play: string, shared: readonly AnyResource[]): Promise<void> {
  await playList(run, play, sharedTarget, false, async () =>
    shared.map(resource => ({ resource, role: run.provider.name })),
  )
}

/**
 * Stops all hosts in parallel (the first step of each list), then removes them one by one, the first of the inventory
 * last. A run that is killed in between leaves the hosts that others depend on: the next run would take workers without
 * their control plane for those of another cluster. `last` are stopped after the others, if none of these failed.
 */
async function removePerHost(run: Run, play: string, plans: HostPlans, last: readonly string[] = []): Promise<void> {
  const slicePlans = (from: number, to?: number): [string, readonly AnyResource[]][] =>
    [...plans].map(([host, list]) => [host, list.slice(from, to)])
  const stops = (late: boolean) => filterPlans(new Map(slicePlans(0, 1)), host => last.includes(host) === late)
  await playPerHost(run, play, stops(false))
  if (last.length > 0) {
    stopIfFailed(run)
    await playPerHost(run, play, stops(true))
  }
  for (const [host, rest] of slicePlans(1).reverse()) {
    if (!run.results.failures.has(host)) await playPerHost(run, play, new Map([[host, rest]]))
  }
}

async function playPerHost(run: Run, play: string, plans: HostPlans): Promise<void> {
  const limit = pLimit(run.options.forks)
  const playHost = ([host, resources]: [string, readonly AnyResource[]]) =>
    limit(() =>
      playList(run, play, host, false, async () => resources.map(resource => ({ resource, role: run.provider.name }))),
    )
  await Promise.all([...plans].map(playHost))
}
