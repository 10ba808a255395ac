import type { Connection, SshEndpoint } from '../../../engine/connection/connection.ts'
import { connectWithReconnect, ReadOnlyConnection } from '../../../engine/connection/reconnect.ts'
import { connectSsh } from '../../../engine/connection/ssh.ts'
import { KeyRing } from '../../../engine/connection/ssh-keys.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { playRoles } from '../../../engine/play/plays/play-roles.ts'
import type { AnyRole } from '../../../engine/play/roles/role.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Provider } from '../../../engine/provider/provider.ts'
import type { Event } from '../../../engine/report/events.ts'

export interface RoleRun {
  readonly lab: LabHosts
  readonly provider: Provider
  readonly stateFolder: string
  readonly check: boolean
  /** Facts that steps of a playbook would provide, by name. */
  readonly facts: Readonly<Record<string, unknown>>
  /** Played one after the other, each on its hosts in parallel; none after a failure. */
  readonly plays: readonly Readonly<Record<string, readonly AnyRole[]>>[]
}

/** Two hosts with the groups for the roles of storage and of a node. */
export const twoHosts = (name: string): LabHosts => ({
  ...labOf(['nfs', 'worker1'], { storage: ['nfs'], registry: ['nfs'], cluster: ['worker1'], workers: ['worker1'] }),
  name,
  file: 'none',
  provider: 'local',
  source: 'mirror',
})

/**
 * Connects to a host whose key its provider has created: nothing is prompted, and a host that has just started is
 * awaited.
 */
const connectTo = (host: string, endpoint: SshEndpoint): Promise<Connection> =>
  connectSsh(host, endpoint, {
    keys: new KeyRing(async () => undefined),
    acceptNewHostKeys: false,
    retrySeconds: 30,
    onRetry: () => undefined,
  })

/** Plays roles in this process, with the connections of a playbook. Returns all events. */
export async function runRoles({ lab, provider, stateFolder, check, facts, plays }: RoleRun) {
  const events: Event[] = []
  const run = createRun({
    options: { playbook: 'roles', check, yes: true },
    lab,
    provider,
    stateFolder,
    emit: event => {
      const whole = { ...event, at: '' } as Event
      events.push(whole)
    },
    connect: async (host, { endpoint }) => {
      const connection = await connectWithReconnect(() => connectTo(host, endpoint))
      // The same write protection in check mode as in playbooks.
      return check ? new ReadOnlyConnection(connection) : connection
    },
  })
  await run.hosts.find()
  for (const [name, value] of Object.entries(facts)) run.facts.set(name, value)
  for (const [at, play] of plays.entries()) {
    if (run.results.failures.size > 0) break
    const hosts = Object.entries(play)
    await Promise.all(hosts.map(([host, roles]) => playRoles(run, `play ${at + 1}`, host, true, roles)))
  }
  const roundTrips = run.hosts.roundTrips()
  await run.close()
  return { events: events as readonly Event[], roundTrips }
}
