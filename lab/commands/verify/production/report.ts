import { dirname, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stringify } from 'yaml'
import { defineStep, type Step } from '../../../../engine/play/plays/step.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, checks, expect } from '../../../../engine/play/steps/checks.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { availability } from './availability.ts'
import { hardening } from './hardening.ts'
import { type Inventory, type InventoryValues, mergeValues, type Requirement } from './requirement.ts'
import { type ClusterState, readState } from './state.ts'

export const requirements: readonly Requirement[] = [...availability, ...hardening]

const roleFolder = fileURLToPath(new URL('../../../../playbooks/hardening', import.meta.url))

/** An inventory names a role by its path from the inventory's folder. */
export const pathOfRole = (inventory: string): string =>
  relative(dirname(inventory), roleFolder).replace(/^(?!\.\.\/)/, './')

export interface ReportLine extends Check {
  /** The inventory values that would make this check pass. */
  readonly fix?: InventoryValues
  readonly caution?: string | undefined
}

/** A requirement that no inventory value or command can fix is reported as skipped, with the observed state. */
export function lineOf(
  { id, title, evaluate, fix, caution }: Requirement,
  state: ClusterState,
  inventory: Inventory,
): ReportLine {
  const { isMet, saw, next: advice, isNotApplicable } = evaluate(state)
  const values = isMet || advice ? undefined : fix?.(inventory, state)
  const next = values ? `Set ${oneLine(values)}` : (advice ?? (fix && 'The inventory is already correct: run up.'))
  return {
    id,
    title,
    ...(values && { fix: values, caution }),
    ...(!isMet && !next && { skip: isNotApplicable ? saw : `NOT MET, and no inventory value changes that: ${saw}` }),
    async look() {
      expect(isMet, saw, next)
      return saw
    },
  }
}

const oneLine = (values: InventoryValues): string =>
  stringify(values, { collectionStyle: 'flow', lineWidth: 0, aliasDuplicateObjects: false })
    .replace(/\s+/g, ' ')
    .slice(2, -3)

/** Checks the running cluster, then prints the inventory values that fix the failed checks. Changes nothing. */
export function productionReport(select: (lines: readonly ReportLine[]) => readonly ReportLine[]): Step {
  const title = 'Judge the cluster for production'
  return defineStep({
    title,
    async perform(run: Run): Promise<void> {
      const state = await readState(await clusterOf(run), run.reach())
      const inventory = { hosts: run.lab.hosts, role: pathOfRole(run.lab.file) }
      const lines = select(requirements.map(each => lineOf(each, state, inventory)))
      try {
        await checks(title, lines).perform(run)
      } finally {
        printValues(run, lines)
      }
    },
  })
}

function printValues(run: Run, lines: readonly ReportLine[]): void {
  const fixes = lines.flatMap(({ fix }) => (fix ? [fix] : []))
  if (fixes.length === 0) return
  const values = mergeValues(fixes)
  const text = [
    `\nMerge these values into ${run.lab.file}, then run up:\n`,
    stringify(values, { aliasDuplicateObjects: false }),
    ...lines.flatMap(({ id, caution }) => (caution ? `Caution, ${id}: ${caution}` : [])),
  ].join('\n')
  run.emit({ type: 'notice', level: 'info', shown: true, text, data: { values } })
}
