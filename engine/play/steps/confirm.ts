import { spawnSync } from 'node:child_process'
import { type AndamioError, usageError } from '../../errors.ts'
import { labelLab } from '../../report/text.ts'
import { sh } from '../../shell/sh.ts'
import { isYes, promptUser } from '../consent/prompt.ts'
import { hasHosts } from '../context.ts'
import { defineStep, type Step } from '../plays/step.ts'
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
      if (!run.options.check)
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
  if (run.options.yes) return []
  const hosts = [...run.hosts.found].flatMap(([host, { is }]) =>
    is === 'absent' || (run.hosts.isPartial && !run.hosts.takesPart(host)) ? [] : [host],
  )
  const place = await run.provider.place?.()
  return hosts.length + (place?.length ?? 0) === 0
    ? []
    : [`Hosts: ${hosts.join(', ') || 'no host'}${place === undefined ? '' : `, in ${place}`}.`]
}

/**
 * Asks for the lab's name, unless `--yes` is given. Throws `not-confirmed`, with `outcome` in the message, on any other
 * answer.
 */
export async function promptForLabName(run: Run, consequence: string, outcome: string): Promise<void> {
  if (run.options.yes) return
  const { name } = run.lab
  const answer = await promptUser(`${consequence}\nType the lab's name, ${name}, to go on: `, run.signal)
  if (answer.trim() === name) return
  throw usageError({
    code: 'not-confirmed',
    message: `The lab's name is ${name}; ${outcome}`,
    next: 'Run again and type it, or give --yes.',
  })
}

/** Asks a yes/no question and returns whether the answer is yes. Throws as `promptUser` does. */
export const promptYesNo = async (question: string, signal: AbortSignal): Promise<boolean> =>
  isYes(await promptUser(question, signal))

const hostsStay = (provider: string): AndamioError =>
  usageError({
    code: 'hosts-stay',
    message: `Hosts of the provider ${provider} existed before the lab, and are not removed; nothing was changed`,
    next: 'To remove what up has installed on them and keep exported data, add --uninstall.',
  })

/**
 * Asks before creating or starting hosts that cost money, after the preflight. Asks only on a terminal: the author
 * of a script has already decided. Throws `not-confirmed`.
 */
export function askToSpend(): Step {
  return defineStep({
    title: 'Ask before money is spent',
    async perform(run: Run): Promise<void> {
      if (run.options.check || run.options.yes || !run.provider.describeNewCosts || !process.stdin.isTTY) return
      const what = await run.provider.describeNewCosts()
      if (what === undefined) return
      await run.provider.preflight()
      if (await promptYesNo(`This will ${what}. Continue? (yes/no) `, run.signal)) return
      throw usageError({
        code: 'not-confirmed',
        message: 'No host was created or started',
        next: 'Run up again and answer yes, or give --yes.',
      })
    },
  })
}

/** Offers to run the provider's setup with sudo. Without a terminal, or if declined, the run prints the script. */
export function offerSetup(): Step {
  return defineStep({
    title: 'Offer to set up this machine',
    async perform(run: Run): Promise<void> {
      if (run.options.check || run.options.yes || !process.stdin.isTTY) return
      const setup = await run.provider.findSetup?.()
      if (!setup) return
      const question = `This machine needs a one-time setup as root: ${setup.causes.join('; ')}.
  ${sh`sudo sh -ec ${setup.script}`}
Run that now? (yes/no) `
      // Synchronous, so that no progress is drawn over sudo's prompt.
      if (await promptYesNo(question, run.signal)) spawnSync('sudo', ['sh', '-ec', setup.script], { stdio: [0, 2, 2] })
    },
  })
}
