import type { NewestBackup } from '../report/events.ts'
import { quote } from '../shell/quote.ts'
import { calledAs } from './called-as.mjs'

/** Used unless the command line, the working folder or this machine's platform selects another inventory. */
export const defaultInventory = 'local'

/** Options of a command that select the lab and a part of it. */
export interface LabSelection {
  readonly inventory?: string | undefined
  /** A command that is typed in this folder and this terminal selects the inventory without being told. */
  readonly isImplied?: boolean | undefined
  readonly limit?: string | undefined
  readonly only?: string | undefined
  readonly skip?: string | undefined
  readonly var?: readonly string[] | undefined
  readonly source?: 'mirror' | 'upstream' | undefined
  readonly takeOver?: readonly string[]
  readonly pruneData?: boolean
}

/** Converts the options to arguments: `['--inventory', 'my.yaml', '--limit', 'workers']`. */
export function flagsOf(options: LabSelection): string[] {
  const { inventory, limit, only, skip, var: variables = [], source, takeOver = [], pruneData } = options
  return [
    ...(inventory === undefined || options.isImplied ? [] : ['--inventory', inventory]),
    ...(limit === undefined ? [] : ['--limit', limit]),
    ...(only === undefined ? [] : ['--only', only]),
    ...(skip === undefined ? [] : ['--skip', skip]),
    ...variables.flatMap(variable => ['--var', variable]),
    ...(source === undefined ? [] : ['--source', source]),
    ...takeOver.flatMap(host => ['--take-over', host]),
    ...(pruneData ? ['--prune-data'] : []),
  ]
}

const commandFlags = new Map<string, readonly string[]>()

/** Adds flags to every suggestion of a command, so that it does not depend on settings that the user has stored. */
export function setCommandFlags(playbook: string, flags: readonly string[]): void {
  commandFlags.set(playbook, flags)
}

/**
 * Returns a command for this lab, to be copied into a shell: `npx zx playbooks/up.mjs --inventory my.yaml`. Without the
 * inventory it would work on another lab. Every command that andamio suggests for a lab comes from here.
 */
export function commandFor(
  { asked = {} }: { readonly asked?: LabSelection },
  playbook: string,
  ...extraArgs: readonly string[]
): string {
  const { source, ...withoutSource } = asked
  // Only `up` has `--source`.
  const args = flagsOf(playbook === 'up' ? asked : withoutSource)
  return [calledAs(playbook), ...[...args, ...(commandFlags.get(playbook) ?? []), ...extraArgs].map(quote)].join(' ')
}

/** A line of advice with the command that restores what is lost. Volumes that are intact are newer than any backup. */
export function adviseRestore(
  lab: { readonly asked?: LabSelection; readonly backup?: NewestBackup | undefined },
  lost: 'objects' | 'volumes',
): string {
  const backup = (lost === 'volumes' && lab.backup?.withVolumes) || lab.backup
  const flags = [...(backup?.key ? ['--key', backup.key] : []), ...(lost === 'objects' ? ['--no-volumes'] : [])]
  const command = commandFor(
    { asked: { inventory: lab.asked?.inventory, isImplied: lab.asked?.isImplied } },
    'restore',
    backup?.file ?? 'FILE',
    ...flags,
  )
  return `Restore a backup${backup?.file ? ` (newest: ${backup.summary})` : ''}: ${command}`
}
