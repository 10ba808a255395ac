import { beforeAll } from 'vitest'
import type { AnyRole } from '../../../engine/play/roles/role.ts'
import type { ProviderPlan } from '../../../engine/provider/provider.ts'
import { openRegistryIdentity } from '../../../kube/registry/identity.ts'
import { base } from '../../../roles/base/role.ts'
import { containerd } from '../../../roles/containerd/role.ts'
import { kubernetes } from '../../../roles/kubernetes/role.ts'
import { nfsClient } from '../../../roles/nfs-client/role.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { registry } from '../../../roles/registry/role.ts'
import { convergePlan } from '../converge-plan.ts'
import { useHosts } from '../hosts-fixture.ts'
import { killHost } from '../local-lab.ts'
import { runOn } from '../system-ssh.ts'
import { serveRepositories } from './origins.ts'
import { runRoles, twoHosts } from './run-roles.ts'

export type Host = 'nfs' | 'worker1'

const rolesOf = {
  nfs: [base, nfsServer, registry],
  worker1: [base, containerd, kubernetes, nfsClient],
}

export type RoleHosts = ReturnType<typeof useRoleHosts>

/** A storage host and a node without a cluster, and the mirror's repositories. Both get `moreRoles` after their own. */
export function useRoleHosts(moreRoles: readonly AnyRole[] = []) {
  const lab = useHosts('roles', () => ({ nfs: { memory: '1G', cpus: 1 }, worker1: { memory: '2G', cpus: 1 } }))
  const { name, stateFolder, provider } = lab
  const nfsAddress = async () => (await lab.findRunning('nfs')).address
  let facts: Readonly<Record<string, unknown>>

  beforeAll(async () => {
    const { source, close } = await serveRepositories(await nfsAddress())
    facts = { source, registry: await openRegistryIdentity(stateFolder, name, await nfsAddress()) }
    return close
  })

  /** Plays the roles of these hosts, and then the later plays. */
  function play(hosts: readonly Host[], check: boolean, ...later: readonly Record<string, readonly AnyRole[]>[]) {
    const first = Object.fromEntries(hosts.map(host => [host, [...rolesOf[host], ...moreRoles]]))
    return runRoles({ lab: twoHosts(name), provider: provider(), stateFolder, check, facts, plays: [first, ...later] })
  }

  /** Runs a script as root through the system's own ssh. */
  const on = async (host: Host, script: string): Promise<string> =>
    runOn(await lab.find(host), `sudo -n sh -eu <<'end of script'\n${script}\nend of script\n`, 300)

  const only = (host: Host, { hosts }: ProviderPlan) => new Map([[host, hosts.get(host) ?? []]])

  async function create(host: Host): Promise<void> {
    const plan = provider().create()
    // Includes the network, because a removed host has released its address.
    await convergePlan({ ...plan, hosts: only(host, plan) }, 'shared-first')
  }

  /** After a power cut. */
  async function restart(host: Host): Promise<void> {
    await on(host, 'sync')
    await killHost(lab.folder, name, host)
    await create(host)
  }

  /** Replaces a host by a blank one. */
  async function remake(host: Host): Promise<void> {
    await convergePlan({ shared: [], hosts: only(host, provider().destroy()) }, 'hosts-first')
    await create(host)
  }

  return { play, on, restart, remake, nfsAddress }
}
