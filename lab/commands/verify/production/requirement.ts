import type { InventoryHost } from '../../../../engine/inventory/lab.ts'
import type { Json } from '../../../../engine/report/events.ts'
import { formatNameRanges } from '../../../../engine/report/text.ts'
import type { Pod } from '../../../../kube/api/objects.ts'
import type { Component } from '../../../../kube/kubeadm/config.ts'
import type { ClusterState } from './state.ts'

/** A part of an inventory. */
export type InventoryValues = { readonly [key: string]: Json }

export interface Verdict {
  readonly isMet: boolean
  /** The observed state, as the report prints it. */
  readonly saw: string
  /** There is nothing to evaluate, so the line is skipped. */
  readonly isNotApplicable?: boolean
  /** What to do if the inventory's values are not the cause. */
  readonly next?: string
}

/** The parts of the inventory that fixes are computed from. */
export interface Inventory {
  readonly hosts: readonly InventoryHost[]
  /** The path from the inventory's folder to playbooks/hardening. */
  readonly role: string
}

/** One line of the production report. */
export interface Requirement {
  readonly id: string
  readonly title: string
  evaluate(state: ClusterState): Verdict
  /** Inventory values that meet the requirement; undefined if they are already set. Omitted if no value can. */
  fix?(inventory: Inventory, state: ClusterState): InventoryValues | undefined
  /** A warning to read before applying the values from `fix`. */
  readonly caution?: string
}

export const statusHint = 'Find the cause with status.'

/** Met if every host passes `evaluate`. Reports the failing hosts, or all if none fails, grouped by observed state. */
export function evaluateEach<T>(hosts: ReadonlyMap<string, T | Error>, evaluate: (found: T) => Verdict): Verdict {
  const verdicts = [...hosts].map(([host, found]) => ({
    host,
    ...(found instanceof Error
      ? { isMet: false, saw: `no answer (${found.message})`, next: statusHint }
      : evaluate(found)),
  }))
  if (verdicts.length === 0) return { isMet: false, saw: 'no host runs this component', next: statusHint }
  const unmet = verdicts.filter(({ isMet }) => !isMet)
  const shown = unmet.length > 0 ? unmet : verdicts
  const groups = [...new Set(shown.map(({ saw }) => saw))].map(
    seen => `${seen} on ${formatNameRanges(shown.filter(({ saw }) => saw === seen).map(({ host }) => host))}`,
  )
  const next = unmet.every(({ next }) => next) ? unmet[0]?.next : undefined
  return { isMet: unmet.length === 0, saw: groups.join('; '), ...(next && { next }) }
}

export const staticPodsOf = ({ pods }: ClusterState, component: Component): readonly Pod[] =>
  pods.filter(({ metadata }) => metadata.namespace === 'kube-system' && metadata.labels?.component === component)

/** Merges mappings, joins lists without duplicates, and otherwise takes the later value. */
export function mergeValues(all: readonly InventoryValues[]): InventoryValues {
  const isMapping = (value: Json | undefined): value is InventoryValues =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
  function merge(earlier: Json | undefined, later: Json): Json {
    if (isMapping(earlier) && isMapping(later)) return mergeValues([earlier, later])
    if (!Array.isArray(earlier) || !Array.isArray(later)) return later
    return [...new Map([...earlier, ...later].map(item => [JSON.stringify(item), item])).values()]
  }
  const merged: Record<string, Json> = {}
  for (const [key, value] of all.flatMap(Object.entries)) merged[key] = merge(merged[key], value)
  return merged
}
