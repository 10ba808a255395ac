import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, skipUnless } from '../../../engine/play/steps/checks.ts'
import { drills } from './catalog.ts'
import { requireHealthyLab, startDrill, undoDrill } from './lifecycle.ts'

/** One drill for each runbook that needs no restart of the control plane. */
const quick = ['cordon', 'kubelet', 'service-selector', 'dns-service']

/** Runs each possible drill: injects its fault, waits until `status` reports the cause, and undoes it. */
export function drillCheck(lab: Run, names: readonly string[] = quick): Check {
  const chosen = drills.filter(
    ({ name, findMissingRequirement }) => names.includes(name) && findMissingRequirement?.(lab) === undefined,
  )
  return skipUnless(chosen.length > 0, 'the lab has too few hosts for these drills', {
    id: 'S4-33',
    title: 'Fault drills: status finds the cause of each',
    async look(run: Run): Promise<string> {
      const found: string[] = []
      for (const drill of chosen) {
        const faults = await drill.plan(run, await requireHealthyLab(run))
        try {
          const [cause] = await startDrill(run, drill, faults)
          found.push(`${drill.name}: ${cause?.message}`)
        } finally {
          await undoDrill(run, { faults })
        }
      }
      return found.join('; ')
    },
  })
}
