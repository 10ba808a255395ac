// Identifies the lab of a run, and updates that lab's record.
import { usageError } from '../../engine/errors.ts'
import {
  commandFor,
  defaultInventory,
  flagsOf,
  type LabSelection,
  setCommandFlags,
} from '../../engine/inventory/command-for.ts'
import { decide } from '../../engine/play/consent/consent.ts'
import type { Build } from '../../engine/play/ending/unfinished-run.ts'
import type { LocateContext, LocatedLab } from '../../engine/play/playbook.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import { quote } from '../../engine/shell/quote.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { KubectlSettings } from '../../kube/kubectl-settings.ts'
import { claimFolder, confirmLab, type Identity, identifyLab, wrongLabWarnings } from './identity.ts'
import { findOtherProject, recordInventory, recordProject } from './project.ts'

/** For a lab whose state folder is lost: returns a temporary state folder. */
export type Recover = (
  providerAt: (stateFolder: string) => Promise<Provider>,
  identity: Identity,
) => Promise<string | undefined>

export interface LocateOptions {
  readonly buildsLab?: boolean
  /** `--yes` */
  readonly yes: boolean
  /** `--inventory` or `--plan` names the inventory. Only then may a run change the lab of another project. */
  readonly isNamed: boolean
  readonly recover?: Recover | undefined
}

export const createsHosts = (steps: readonly Step[]): boolean =>
  steps.some(({ plays }) => plays?.includes(hosts().title))

interface PlaybookInvocation {
  readonly playbook: string
  readonly buildsLab?: boolean
  /** The playbook to run if this playbook ends early. */
  readonly completedBy?: string
  readonly steps: readonly Step[]
  readonly command: string
  readonly asked: LabSelection
  readonly skipsRoles: boolean
}

export function buildOf({
  playbook,
  steps,
  command,
  asked,
  skipsRoles,
  ...traits
}: PlaybookInvocation): Build | undefined {
  const { buildsLab, completedBy = playbook } = traits
  if (!buildsLab) return undefined
  const advice = commandFor(
    { asked: { inventory: asked.inventory } },
    completedBy,
    ...flagsOf({ source: asked.source }),
  )
  return { advice, command, isWhole: createsHosts(steps) && !skipsRoles }
}

export async function locateLab(search: LocateContext, purpose: LocateOptions): Promise<LocatedLab> {
  const { lab, emit, signal, locks, needsLab, providerAt } = search
  const { buildsLab, yes, isNamed, recover } = purpose
  const identity = await identifyLab({
    lab,
    emit,
    providerAt,
    dockerAt: folder => search.providerOf({ ...lab, provider: 'docker', settings: {} }, folder),
    mode: locks ? 'exact' : needsLab ? 'tolerant' : 'offline',
  })
  const kubectl = new KubectlSettings(lab.name, stateFolder(identity.key))
  setCommandFlags('kubectl', (await kubectl.readState()) === 'default' ? [] : kubectl.adminFlags)
  const other = needsLab ? await findOtherProject(identity, lab) : undefined
  if (other && locks && !isNamed) {
    const takeOver = `To change that lab with this project, give --inventory ${quote(lab.asked?.inventory ?? defaultInventory)}`
    const message = 'Another project built this lab, so nothing was changed'
    throw usageError({ code: 'not-confirmed', message, cause: other.cause, next: `${other.next}\n${takeOver}` })
  }
  const doubts = needsLab ? wrongLabWarnings(identity, lab) : []
  const asks = doubts.length > 0 && locks && decide({ yes }, 'harmless') === 'ask'
  const warnings = other ? [`${other.cause}\n${other.next}`] : doubts
  return {
    key: identity.key,
    warnings,
    confirm: asks ? () => confirmLab(identity, lab, warnings, signal) : undefined,
    recover: async () => recover?.(providerAt, identity),
    async claim(provider) {
      if (needsLab) await claimFolder(identity, provider)
      if (buildsLab && identity.isNew) recordInventory(identity, lab)
    },
    // The inventory is recorded only on success, not after a refused or declined run.
    succeeded() {
      if (buildsLab) recordProject(identity, lab)
    },
  }
}
