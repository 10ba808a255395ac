import { equal, figure, holds, say } from '../proof.ts'
import { changedIds, type PlaybookResult } from '../run-playbook.ts'
import type { SmallLab } from '../small-lab.ts'

const ends = ({ events }: PlaybookResult) => events.filter(event => event.type === 'resource.end')
export const attributes = (result: PlaybookResult): readonly string[] =>
  ends(result).flatMap(({ host, changes }) => changes.map(({ attribute }) => `${host}: ${attribute}`))
export const failures = (result: PlaybookResult): readonly string[] =>
  [...ends(result).map(({ failure }) => failure), result.end?.failure].flatMap(failure => failure?.code ?? []).sort()

/**
 * Runs check, up and up again. Whatever check knows, up must do, and nothing else. `unsure` matches the resources that
 * depend on an address which is known only after its host is created.
 */
export async function converge(lab: SmallLab, what: string, unsure?: RegExp): Promise<PlaybookResult> {
  const check = await lab.up('--check')
  holds(check.exit === 2 || check.exit === 3, `check finds changes (exit ${check.exit})`)
  const unknown = ends(check).flatMap(({ outcome, host, kind, id }) =>
    outcome === 'unknown' ? [`${host} ${kind} ${id}`] : [],
  )
  const up = await lab.up()
  equal(up.exit, 0, 'exit status of up')
  const [predicted, actual] = [changedIds(check), changedIds(up).filter(id => !unknown.includes(id))]
  const differing = [
    ...actual.filter(id => !predicted.includes(id)),
    ...predicted.filter(id => !actual.includes(id) && !unsure?.test(id)),
  ]
  for (const id of differing) say(`  differs: ${id}`)
  say(`${what}: ${predicted.length} predicted, ${unknown.length} unknown, ${Math.round(up.seconds)} s`)
  figure(`${what}: predicted changes that differ from actual ones`, differing.length, { atMost: 0 }, '')
  const second = await lab.up()
  equal(second.exit, 0, 'exit status of the second up')
  figure(`${what}: changes of a second up`, changedIds(second).length, { atMost: 0 }, '')
  return up
}
