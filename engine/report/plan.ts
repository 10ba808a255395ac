import type { Change, Event, Failure, HostLoss, Json, Reporter } from './events.ts'
import { writeReport } from './file.ts'

/** One attribute that would change. Texts are not stored, only the hash of their content. */
export interface PlannedChange {
  readonly host: string
  readonly role: string
  readonly kind: string
  readonly id: string
  readonly attribute: string
  readonly before: Json
  readonly after: Change['after']
}
export interface PlannedUnknown {
  readonly host: string
  readonly role: string
  readonly kind: string
  readonly id: string
  readonly why: string
}

/** The result of check mode: everything that a run would change, and everything that is still unknown. */
export interface Plan {
  readonly playbook: string
  readonly lab: string
  readonly hosts: readonly string[]
  readonly changes: readonly PlannedChange[]
  readonly unknown: readonly PlannedUnknown[]
  /** For the plan's reader; missing if there are none. Applying the plan still needs consent for them. */
  readonly losses?: readonly HostLoss[]
}

export interface CollectedPlan {
  readonly plan: Plan
  /** Set once the run has ended. */
  readonly exit: number | undefined
  readonly failure: Failure | undefined
}

/** Collects the events of a run in check mode. */
export class PlanCollector implements Reporter {
  #start: Pick<Plan, 'playbook' | 'lab' | 'hosts'> = { playbook: '', lab: '', hosts: [] }
  readonly #changes: PlannedChange[] = []
  readonly #unknown: PlannedUnknown[] = []
  readonly #losses: HostLoss[] = []
  #exit: number | undefined
  #failure: Failure | undefined

  on(event: Event): void {
    if (event.type === 'run.start') this.#start = { playbook: event.playbook, lab: event.lab, hosts: event.hosts }
    if (event.type === 'run.end') this.#exit = event.exit
    if ('failure' in event && event.failure) this.#failure ??= event.failure
    if (event.type === 'notice' && event.loss) this.#losses.push(event.loss)
    if (event.type !== 'resource.end') return
    const { host, role, kind, id, outcome, changes, why = '' } = event
    if (outcome === 'unknown') this.#unknown.push({ host, role, kind, id, why })
    if (outcome !== 'would-change') return
    for (const { attribute, before, after } of changes)
      this.#changes.push({ host, role, kind, id, attribute, before, after })
  }

  collected(): CollectedPlan {
    const losses = this.#losses.length > 0 && { losses: this.#losses }
    const plan = { ...this.#start, ...losses, changes: this.#changes, unknown: this.#unknown }
    return { plan, exit: this.#exit, failure: this.#failure }
  }

  close(): void {}
}

interface PlanReportOptions {
  say(line: string): void
  readonly stderr: NodeJS.WritableStream
}

/** Format of the file; a file of another format must be created again. */
export const planFormat = 'andamio-plan/1'
/** Beginning of a plan in any format. */
export const planHeader = /^\{\s*"format":\s*"andamio-plan\//

/**
 * Writes the plan when a check has completed. After a failed check there is no plan, and an existing file stays
 * unchanged. `asked`, the options of the run, is part of the plan.
 */
export function planReporter(file: string, asked: Json, { say, stderr }: PlanReportOptions): Reporter {
  const collector = new PlanCollector()
  return {
    on: event => collector.on(event),
    async close() {
      const { plan, exit } = collector.collected()
      if (exit !== 0 && exit !== 2 && exit !== 3) {
        stderr.write(`No plan is written to ${file}: the check did not complete.\n`)
        return
      }
      const saved = { format: planFormat, madeAt: new Date().toISOString(), asked, ...plan }
      await writeReport(file, `${JSON.stringify(saved, null, 1)}\n`)
      say(`Plan: ${file}`)
    },
  }
}
