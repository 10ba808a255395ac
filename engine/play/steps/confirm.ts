import { spawnSync } from 'node:child_process'
import { type AndamioError, usageError } from '../../errors.ts'
import { labelLab } from '../../report/text.ts'
import { sh } from '../../shell/sh.ts'
import { confirm, decide, requireConsent } from '../consent/consent.ts'
import { hasHosts } from '../context.ts'
import { defineStep, type Step } from '../plays/step.ts'
import { defineFact } from '../roles/fact.ts'
import type { Run } from '../run/run.ts'
import { listStateFiles } from './forget-lab.ts'

/**
 * Asks for the lab's name before anything is removed, unless there is no lab. `--yes` skips the prompt. Throws
 * `hosts-stay` if the provider cannot remove hosts.
 */
export function confirmName(consequence: string): Step {
  return defineStep({
    title: 'Ask before anything is removed',
    async perform(run: Run): Promise<void> {
      if (!(await hasLabToRemove(run))) return
      await promptForLabName(run, [consequence, ...(await describeHosts(run))].join('\n'), 'nothing was removed')
      run.gate.isConfirmed = true
    },
  })
}

/** Prints a notice if there is no lab. Throws `hosts-stay` if the provider cannot remove hosts. */
export async function hasLabToRemove(run: Run): Promise<boolean> {
  if (run.provider.hostsStay) throw hostsStay(run.provider.name)
  if (hasHosts(run.hosts) || (await listStateFiles(run)).length > 0) return true
  run.emit({
    type: 'notice',
    level: 'info',
    text: `There is no ${labelLab(run.lab.name)} on this machine.`,
    data: { noLab: true },
  })
  return false
}

/** Lists the hosts that will be removed and their location, in one line; empty if there are none. */
async function describeHosts(run: Run): Promise<readonly string[]> {
  if (decide(run.options, 'loss') === 'yes') return []
  const hosts = [...run.hosts.found].flatMap(([host, { is }]) =>
    is === 'absent' || (run.hosts.isPartial && !run.hosts.takesPart(host)) ? [] : [host],
  )
  const place = await run.provider.place?.()
  return hosts.length + (place?.length ?? 0) === 0
    ? []
    : [`Hosts: ${hosts.join(', ') || 'no host'}${place === undefined ? '' : `, in ${place}`}.`]
}

/** Asks for the lab's name before a loss. Throws `not-confirmed`, with `outcome` in its message, on another answer. */
export function promptForLabName(run: Run, consequence: string, outcome: string): Promise<void> {
  const { name } = run.lab
  return requireConsent(
    run,
    { about: 'loss', text: consequence, labName: name },
    { message: `The lab's name is ${name}; ${outcome}`, next: 'Run again and type it, or give --yes.' },
  )
}

const hostsStay = (provider: string): AndamioError =>
  usageError({
    code: 'hosts-stay',
    message: `Hosts of the provider ${provider} existed before the lab, and are not removed; nothing was changed`,
    next: 'To remove what up has installed on them and keep exported data, add --uninstall.',
  })

/** Asks about money early in a run, before steps that take long. Without this step, `hosts()` asks. */
export const askToSpend = (): Step => defineStep({ title: 'Ask before money is spent', perform: confirmSpending })

const maySpendFact = defineFact<true>('consent to spend')

/** Asks once, after the preflight, before hosts that cost money are created or started. */
export async function confirmSpending(run: Run): Promise<void> {
  if (decide(run.options, 'money') === 'yes' || run.facts.get(maySpendFact)) return
  const costs = await run.provider.describeNewCosts?.()
  if (!costs) return
  await run.provider.preflight()
  const ways = [costs.howToLimit, 'give --yes, which also accepts losses of data'].filter(Boolean)
  await requireConsent(
    run,
    {
      about: costs.isWithinLimit ? 'harmless' : 'money',
      text: `This will ${costs.what}.`,
      adviceForScripts: `To accept the cost, ${ways.join(', or ')}.`,
    },
    { message: 'No host was created or started', next: 'Run again and answer yes.' },
  )
  run.facts.set(maySpendFact, true)
}

/** Offers to run the provider's setup with sudo. If the offer is not accepted, the run prints the script. */
export function offerSetup(): Step {
  return defineStep({
    title: 'Offer to set up this machine',
    async perform(run: Run): Promise<void> {
      if (decide(run.options, 'offer') === 'no') return
      const setup = await run.provider.findSetup?.()
      if (!setup) return
      const text = `This machine needs a one-time setup as root: ${setup.causes.join('; ')}.
  ${sh`sudo sh -ec ${setup.script}`}`
      if (!(await confirm(run, { about: 'offer', text, prompt: 'Run that now?' }))) return
      // Synchronous, so that no progress is drawn over sudo's prompt.
      spawnSync('sudo', ['sh', '-ec', setup.script], { stdio: [0, 2, 2] })
    },
  })
}
