import { labKey } from '../../../engine/inventory/lab.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { onOperator, operator, present, type Resource } from '../../../engine/resource/resource.ts'
import {
  CredentialsStore,
  certificateDays,
  credentialsFact,
  ingressAddressesFact,
} from '../../../kube/systems/credentials.ts'
import { type AnySystem, systemsFact } from '../../../kube/systems/system.ts'
import { clientAccessAbsent, nodesFact } from '../../../roles/clients/role.ts'
import { loadBalancerHostOf } from '../../../roles/load-balancer/role.ts'
import { removeBackgroundForward } from '../../daemons/background-forward.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { mergedContexts } from './kubeconfig.ts'

/** This machine as a target of plays, reported under the name of the shared target. */
export const thisMachine = { ...operator, name: sharedTarget }

/** Facts that `credentials()` provides to roles. */
export const credentialFacts = (systems: readonly AnySystem[]): readonly string[] => [
  nodesFact,
  ingressAddressesFact,
  ...systems.map(({ name }) => credentialsFact(name)),
]

/**
 * Creates the certificates and tokens of the lab's systems, renews certificates before they expire, and provides both
 * to roles, with the addresses of the nodes. Prints nothing for a lab whose systems have none.
 */
export function credentials(): Step {
  return defineStep({
    title: 'Make credentials',
    plays: ['Make credentials'],
    readAhead(run: Run): void {
      // Setting its facts would discard what was read ahead for later plays.
      if (systemsIn(run).some(({ use }) => use.credentials)) run.ahead.stop()
    },
    async perform(run: Run): Promise<void> {
      const stores = systemsIn(run).flatMap(({ system: { name }, use: { credentials } }) =>
        credentials ? [{ name, store: new CredentialsStore(run.stateFolder, name, credentials), credentials }] : [],
      )
      if (stores.length === 0) return
      await playResources(
        run,
        this.title,
        sharedTarget,
        stores.map(({ name, store, credentials: { tokens } }) => ({
          role: name,
          resource: credentialsResource(run, name, store, tokens),
        })),
      )
      for (const { name, store } of stores) run.facts.set(credentialsFact(name), await store.existing())
      publishAddresses(run)
    },
  })
}

/** Removes the client credentials on this machine, including those of systems that the lab no longer has. */
export function noClients(): Step {
  const title = 'Revoke client access'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const known = run.view(sharedTarget).lab.fact(systemsFact).value ?? []
      const files = known.flatMap(system =>
        clientAccessAbsent(labKey(run.lab), system).map(resource => ({ role: system.name, resource })),
      )
      if (run.hosts.isPartial) return
      if (!run.options.check) await removeBackgroundForward(run)
      await playResources(run, title, sharedTarget, [
        ...files,
        ...mergedContexts(run).map(resource => ({ role: 'clients', resource })),
      ])
    },
  })
}

function credentialsResource(
  run: Run,
  name: string,
  store: CredentialsStore,
  tokens: readonly string[],
): Resource<{ readonly certificate: boolean; readonly tokens: boolean }, undefined> {
  const spec = { certificate: `for ${certificateDays} days`, tokens: tokens.join(', ') }
  return {
    kind: 'credentials',
    id: name,
    probe: onOperator(async () => present(await store.state())),
    diff: current =>
      (['certificate', 'tokens'] as const)
        .filter(part => current.is === 'absent' || !current.state[part])
        .map(attribute => ({ attribute, before: null, after: spec[attribute] })),
    async apply() {
      await store.open(run.lab.name)
    },
  }
}

export function publishAddresses(run: Run): void {
  run.facts.set(nodesFact, addressesOfNodes(run))
  run.facts.set(ingressAddressesFact, ingressAddresses(run))
}

/** Undefined until those that take part run. A host outside `--limit` that does not run is left out. */
function findRunning(run: Run, hosts: readonly string[]) {
  const isRunning = (host: string): boolean => run.hosts.found.get(host)?.is === 'running'
  if (hosts.some(host => run.hosts.takesPart(host) && !isRunning(host))) return undefined
  return hosts.map(host => run.hosts.found.get(host)).filter(found => found?.is === 'running')
}

/** Addresses at which this machine and other nodes reach the nodes. */
function addressesOfNodes(run: Run): readonly string[] | undefined {
  const nodes = findRunning(run, run.lab.groups.get('cluster') ?? [])
  return nodes && [...new Set(nodes.flatMap(({ endpoint, address }) => [endpoint.address, address]))]
}

/** Addresses at which this machine reaches the load balancer, or else the workers. */
function ingressAddresses(run: Run): readonly string[] | undefined {
  const balancer = loadBalancerHostOf(run.view(sharedTarget))
  const hosts = balancer === undefined ? (run.lab.groups.get('workers') ?? []) : [balancer]
  return findRunning(run, hosts)?.map(({ endpoint }) => endpoint.address)
}
