import { type Check, skipUnless } from '../../../engine/play/checks.ts'
import type { Run } from '../../../engine/play/run.ts'
import { drills } from './catalog.ts'
import { begin, needHealthyLab, undo } from './lifecycle.ts'

/** One for each runbook that needs no restart of the control plane. */
const quick = ['cordon', 'kubelet', 'service-selector', 'dns-service']

/** Runs each possible drill: injects its fault, waits until `status` reports the cause, and undoes it. */
export function drillCheck(lab: Run, names: readonly string[] = quick): Check {
  const chosen = drills.filter(({ name, lacks }) => names.includes(name) && lacks?.(lab) === undefined)
  return skipUnless(chosen.length > 0, 'the lab has too few hosts for these drills', {
    id: 'S4-33',
    title: 'Fault drills: status finds the cause of each',
    async look(run: Run): Promise<string> {
      const found: string[] = []
      for (const drill of chosen) {
        const faults = await drill.plan(run, await needHealthyLab(run))
        try {
          const [cause] = await begin(run, drill, faults)
          found.push(`${drill.name}: ${cause?.message}`)
        } finally {
          await undo(run, { faults })
        }
      }
      return found.join('; ')
    },
  })
}
