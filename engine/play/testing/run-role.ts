import type { Connection } from '../../connection/connection.ts'
import { sshEndpoint } from '../../connection/testing/endpoint.ts'
import type { Event, ResourceEnd } from '../../report/events.ts'
import type { ResourceList } from '../../resource/resource.ts'
import { play } from '../play.ts'
import { perform } from '../playbook.ts'
import { defineRole, type RoleView } from '../role.ts'
import type { RunOptions } from '../run-parts.ts'
import { labOf, strictProvider } from './lab.ts'

// biome-ignore lint/suspicious/noExplicitAny: roles in plain JavaScript can read any variable.
export type Declare = (vars: any, view: RoleView) => ResourceList

/** Plays one role on one host, as a playbook would. */
export async function runRole(
  connection: Connection,
  declare: Declare,
  options: Partial<RunOptions> = {},
  plays = ['Set up'],
) {
  const events: Event[] = []
  const role = defineRole({ name: 'own', summary: '', vars: { tls: { port: 443 } }, resources: declare })
  const before = connection.roundTrips
  const exit = await perform(
    { name: 'site', steps: plays.map(title => play(title, { on: 'all', roles: [role] })), exclusive: false },
    {
      lab: labOf(['a']),
      options: { playbook: 'site', check: false, forks: 1, yes: true, ...options },
      reporters: [{ on: event => events.push(event), close: () => undefined }],
      warnings: [],
      command: '',
      provider: async () => strictProvider({ a: { is: 'running', endpoint: sshEndpoint(), address: '127.0.0.1' } }),
      connect: () => async () => connection,
    },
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
