import type { Connection } from '../../connection/connection.ts'
import type { ResourceEnd } from '../../report/events.ts'
import type { ResourceList } from '../../resource/resource.ts'
import type { RunOptions } from '../context.ts'
import { play } from '../plays/play.ts'
import { defineRole, type RoleView } from '../roles/role.ts'
import { performSteps } from './runs.ts'

// biome-ignore lint/suspicious/noExplicitAny: roles in plain JavaScript can read any variable.
export type Declare = (vars: any, view: RoleView) => ResourceList

/** Plays one role on one host, as a playbook would. */
export async function runRole(
  connection: Connection,
  declare: Declare,
  options: Partial<RunOptions> = {},
  plays = ['Set up'],
) {
  const role = defineRole({ name: 'own', summary: '', vars: { tls: { port: 443 } }, resources: declare })
  const before = connection.roundTrips
  const { exit, events } = await performSteps(
    plays.map(title => play(title, { on: 'all', roles: [role] })),
    { options: { playbook: 'site', forks: 1, yes: true, ...options }, connect: () => async () => connection },
  )
  const ends = events.filter((event): event is ResourceEnd => event.type === 'resource.end')
  return {
    exit,
    events,
    outcomes: ends.map(({ outcome }) => outcome).join(' '),
    failure: ends.find(({ failure }) => failure)?.failure,
    warnings: events.flatMap(event => (event.type === 'notice' && event.level === 'warning' ? event.text : [])),
    roundTrips: connection.roundTrips - before,
  }
}
