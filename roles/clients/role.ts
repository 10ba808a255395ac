import { join } from 'node:path'
import { labKey } from '../../engine/inventory/lab.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import type { Json } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { type AnyResource, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { removal } from '../../engine/resources/content.ts'
import { operatorFile, operatorFileAbsent } from '../../engine/resources/operator-file.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { configFolder, configsFolder } from '../../engine/state/folders.ts'
import { credentialsFact } from '../../kube/systems/credentials.ts'
import { type AnySystem, type CredentialsSpec, systemsFact, systemsOf } from '../../kube/systems/system.ts'

/** Fact with every node address that a client may use, provided by the lab's credentials step. */
export const nodesFact = defineFact<readonly string[]>('addresses of nodes')

/** Path of a system's client credentials on this machine. */
export const clientFile = (lab: string, system: string): string => join(configFolder(lab), `${system}.json`)

/** Removes client credentials from this machine, and their folder. */
export const clientFileAbsent = (lab: string, system: string) =>
  operatorFileAbsent(clientFile(lab, system), [configsFolder()])

/** Removes a system's client credentials and settings from this machine. */
export const clientAccessAbsent = (lab: string, { name, access }: AnySystem): readonly AnyResource[] => [
  clientFileAbsent(lab, name),
  ...(access?.revoke(lab) ?? []),
]

/** `clientAccessAbsent` for several systems as one resource, because most systems are not installed in a lab. */
function combinedAccessAbsent(lab: string, systems: readonly AnySystem[]): Resource<true, undefined> {
  const parts = systems.flatMap(system => clientAccessAbsent(lab, system))
  const remaining = async () => {
    const found = parts.map(async part => ({ part, current: await (part.probe as ApiProbe<Json>).read(undefined) }))
    return (await Promise.all(found)).flatMap(({ part, current }) =>
      current.is !== 'unknown' && part.diff(current, { change: () => false }).length > 0 ? [{ part, current }] : [],
    )
  }
  return {
    kind: 'operator-file',
    id: 'those of systems that are not installed',
    probe: onOperator(async () => ((await remaining()).length > 0 ? present(true) : absent)),
    diff: current => (current.is === 'present' ? removal() : []),
    async apply() {
      for (const { part, current } of await remaining()) await part.apply(undefined, current)
    },
  }
}

export const clients = defineRole({
  name: 'clients',
  summary: "Writes what clients and browsers on this machine need for the lab's systems.",
  vars: {},
  resources: (_, view) => {
    const used = systemsOf(view)
    const known = view.lab.fact(systemsFact).value ?? []
    const granted = used.flatMap(({ system: { name, access }, use: { credentials } }) => [
      ...(credentials?.tokens.includes('client') ? [clientAccess(view, name, credentials)] : []),
      ...(access?.grant(view) ?? []),
    ])
    // With --limit, nothing is removed.
    const others = view.asked.limited
      ? []
      : known.filter(({ name }) => !used.some(({ system }) => system.name === name))
    return [...granted, ...(others.length === 0 ? [] : [combinedAccessAbsent(labKey(view.lab), others)])]
  },
})

/** Credentials file of one system, if it has a client. */
export function clientAccess({ lab }: RoleView, system: string, { certificate: [name] }: CredentialsSpec) {
  const fact = credentialsFact(system)
  const credentials = lab.fact(fact)
  const nodes = lab.fact(nodesFact)
  const content = new Late(`${fact}, ${nodesFact}`, () => {
    const [systemCredentials, addresses] = [credentials.value, nodes.value]
    if (systemCredentials?.clientToken === undefined || addresses === undefined) return undefined
    const token = systemCredentials.clientToken.reveal()
    const access = { lab: lab.name, name, nodes: addresses, ca: systemCredentials.ca, token, plainText: false }
    return new Secret(`${JSON.stringify(access, undefined, 2)}\n`)
  })
  return operatorFile(clientFile(labKey(lab), system), content)
}
