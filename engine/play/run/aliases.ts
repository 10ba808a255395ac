// The names under which the steps of released playbooks reach the parts of a run.
import type { LabHosts } from '../../inventory/lab.ts'
import type { LossGate } from '../consent/loss-gate.ts'
import type { Ending } from '../ending/ending.ts'
import { inventoryVarsOf } from '../roles/role.ts'
import type { Facts } from './facts.ts'
import type { Hosts } from './hosts.ts'
import type { LocalFiles } from './local-files.ts'
import type { Results } from './results.ts'

interface Parts {
  readonly hosts: Hosts
  readonly facts: Facts
  readonly gate: LossGate
  readonly ending: Ending
  readonly results: Results
  readonly localFiles: LocalFiles
}

const aliases = {
  // Up to 0.4.0.
  limited: ['hosts', 'isPartial'],
  tell: ['facts', 'set'],
  // Up to 0.8.0.
  api: ['hosts', 'api'],
  apis: ['hosts', 'apis'],
  apiWriter: ['hosts', 'apiWriter'],
  closeApi: ['hosts', 'closeApi'],
  disconnect: ['hosts', 'disconnect'],
  find: ['hosts', 'find'],
  found: ['hosts', 'found'],
  hostsIn: ['hosts', 'inGroup'],
  hostWriter: ['hosts', 'writer'],
  inTurn: ['hosts', 'inTurn'],
  isPartial: ['hosts', 'isPartial'],
  refreshFacts: ['hosts', 'refreshFacts'],
  refuseNameConflict: ['hosts', 'refuseNameConflict'],
  roundTrips: ['hosts', 'roundTrips'],
  session: ['hosts', 'session'],
  takesPart: ['hosts', 'takesPart'],
  setFact: ['facts', 'set'],
  consent: ['gate', 'consent'],
  earlyExitReminders: ['ending', 'earlyExitReminders'],
  isRepeatable: ['ending', 'isRepeatable'],
  remind: ['ending', 'remind'],
  reminders: ['ending', 'reminders'],
  reportedFailures: ['ending', 'reportedFailures'],
  changedOn: ['results', 'changedOn'],
  count: ['results', 'count'],
  counts: ['results', 'counts'],
  failures: ['results', 'failures'],
  acceptLocalResults: ['localFiles', 'acceptLocalResults'],
  fetchedFrom: ['localFiles', 'fetchedFrom'],
  skippedFetch: ['localFiles', 'skippedFetch'],
  skippedLocal: ['localFiles', 'skippedLocal'],
} as const satisfies Record<string, { [Part in keyof Parts]: readonly [Part, keyof Parts[Part]] }[keyof Parts]>

type Table = typeof aliases
type Member<Part, Name> = Part[Name & keyof Part]

export type Aliases = { -readonly [Alias in keyof Table]: Member<Parts[Table[Alias][0]], Table[Alias][1]> }

/** Each alias reads and writes the member of its part. */
export function defineAliases(run: Parts & { readonly lab: LabHosts }): void {
  for (const [alias, [part, name]] of Object.entries(aliases))
    Object.defineProperty(run, alias, {
      configurable: true,
      get() {
        const member: unknown = Reflect.get(run[part], name)
        const isMethod = typeof member === 'function' && !Object.hasOwn(run[part], name)
        return isMethod ? member.bind(run[part]) : member
      },
      set: value => Reflect.set(run[part], name, value),
    })
  Object.assign(run, { varsOf: (host: string, role: string) => inventoryVarsOf(run.lab, host, role) })
}
