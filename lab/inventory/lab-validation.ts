import { isIPv6 } from 'node:net'
import { AndamioError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import { providedFacts, type Step } from '../../engine/play/plays/step.ts'
import { inventoryVarsOf, inventoryView, type Role, resolveVars } from '../../engine/play/roles/role.ts'
import { counted } from '../../engine/report/text.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { surveyFact } from '../../kube/control-plane/survey.ts'
import { softwareOf } from '../../kube/lab-versions.ts'
import { maxNodesIn, podNetworkOf } from '../../kube/nodes/pod-network.ts'
import { desiredVersion } from '../../kube/source.ts'
import { type AnySystem, systemsFact, type UsedSystem, usedSystems } from '../../kube/systems/system.ts'
import { endOfLifeWarnings } from '../../kube/versions.ts'
import { validateEc2Inventory } from '../../providers/ec2/validate.ts'
import { configOf, loginOf, refuseMissingKeys, validateStaticAddresses } from '../../providers/static/static.ts'
import { validateVagrantInventory } from '../../providers/vagrant/validate.ts'
import { validateControlPlane, validateKubernetesVersion, validateManualCluster } from './control-plane-validation.ts'
import { validateApps } from './lab-apps.ts'
import { validatePorts } from './lab-ports.ts'
import { systems } from './lab-systems.ts'
import { validateNetworks } from './network-validation.ts'
import { recordedView } from './recorded-view.ts'
import * as roles from './roles.ts'

/**
 * Refuses an inventory that lacks what the playbook's roles need. Playbooks that build nothing accept every inventory,
 * so that a lab that can no longer be built can still be inspected and removed.
 */
export function labValidator(
  steps: readonly Step[],
  known = systems,
): (lab: LabHosts, refuse: ReportInventoryProblem) => void {
  const played = new Set(steps.flatMap(step => step.roles).map(({ name }) => name))
  const onHosts = new Set(steps.filter(({ groups }) => groups.length > 0).flatMap(step => step.roles))
  const hasSurveyStep = providedFacts(steps).has(surveyFact)
  return (lab, refuse) => {
    for (const role of onHosts) if (builtInRoles.has(role)) validateValues(role, known, lab, refuse)
    const inGroup = (group: string) => lab.groups.get(group) ?? []
    if (played.has(roles.controlPlane.name)) validateControlPlane(lab, refuse, hasSurveyStep)
    if (played.has(roles.kubernetes.name)) {
      if (lab.manualCluster)
        validateManualCluster(
          lab,
          refuse,
          played.has(roles.controlPlane.name),
          resolveSystems(known, lab, refuse) ?? [],
        )
      const nodes = new Set([...inGroup(controlPlaneGroup), ...inGroup('workers')])
      const outside = [...nodes].filter(node => !inGroup('cluster').includes(node))
      const [node] = outside
      if (node !== undefined)
        refuse(
          node,
          `node packages are installed on the group cluster, which does not contain ${outside.join(', ')}`,
          `add under groups: cluster: { children: [${controlPlaneGroup}, workers] }`,
        )
      const { subnet: podSubnet } = podNetworkOf(inventoryView(lab, ''))
      const maxNodes = maxNodesIn(podSubnet)
      const firstExcessNode = [...nodes][maxNodes]
      if (firstExcessNode !== undefined)
        refuse(
          firstExcessNode,
          `is over the limit: the lab has ${nodes.size} nodes, and the pod network (${podSubnet}) ` +
            `has room for ${maxNodes}`,
          'remove hosts from control-plane and workers that need not be nodes',
        )
      validateNodeAddresses(lab, refuse)
      validateKubernetesVersion(lab, refuse, hasSurveyStep)
    }
    const { names, registry } = { ...roles.images.vars, ...lab.vars[roles.images.name] }
    const pushed = Array.isArray(names) && names.length > 0 && registry === ''
    if (played.has(roles.images.name) && pushed && inGroup('registry').length === 0)
      refuse(
        undefined,
        'no host is in the group registry',
        `give one host { groups: [registry] }: ${counted(names.length, 'image')} of the lab (${names.join(', ')}) would be pushed there`,
      )
    if (!played.has(roles.manifests.name)) return
    const used = resolveSystems(known, lab, refuse)
    if (!used) return
    for (const { system, use } of used) {
      const [has, needs] = [inGroup('workers').length, use.needs?.workers ?? 0]
      if (has >= needs) continue
      const problem =
        has === 0 ? 'no host is in the group workers' : `${system.name} needs ${needs} workers, and there are ${has}`
      refuse(
        undefined,
        problem,
        `give ${counted(needs - has, 'more host')} { groups: [workers] }: ${system.name} runs there`,
      )
    }
    requireIngress(lab, used, refuse)
    const storageSystems = used.filter(({ use }) => use.needs?.storage || (use.storage && 'shared' in use.storage))
    if (storageSystems.length > 0) validateStorage(lab, refuse, storageSystems)
  }
}

const builtInRoles: ReadonlySet<unknown> = new Set(Object.values(roles))

/**
 * Reports a value of the right type that the role cannot use, such as a path with `~`, at its line in the inventory.
 */
function validateValues(role: Role, known: readonly AnySystem[], lab: LabHosts, refuse: ReportInventoryProblem): void {
  for (const { name: host, vars } of lab.hosts) {
    const given = vars[role.name]
    if (given === undefined) continue
    const view = inventoryView(lab, host, { [systemsFact]: known })
    try {
      role.resources(resolveVars(role, given, view), view)
    } catch (error) {
      // Errors with their own message are reported when the role runs.
      if (!(error instanceof TypeError)) continue
      const { message } = error
      const variable = Object.keys(given).find(name => message.includes(JSON.stringify(given[name]).slice(1, -1)))
      const next = `docs/reference/inventory.md has the variables of ${role.name}`
      refuse(host, message, next, { role: role.name, variable: variable ?? Object.keys(given)[0] ?? '' })
    }
  }
}

/**
 * Nodes, their registry and their storage reach each other by IPv4, because the service network is IPv4 only. Each
 * needs an address of its own, even if SSH reaches several hosts through ports of one address.
 */
function validateNodeAddresses(lab: LabHosts, refuse: ReportInventoryProblem): void {
  if (lab.provider !== 'static') return
  const config = configOf(lab)
  const inLab = new Set([controlPlaneGroup, 'cluster', 'workers', 'storage', 'registry'])
  const known = new Map<string, string>()
  for (const host of lab.hosts.filter(({ groups }) => groups.some(group => inLab.has(group)))) {
    if (host.size.internal !== undefined) continue
    const { address } = loginOf(host, lab, config)
    const next = 'give the IPv4 address at which the other hosts reach it as `internal`'
    const other = known.get(address)
    if (isIPv6(address)) refuse(host.name, 'has only an IPv6 address, and the cluster needs IPv4', next, 'address')
    else if (other !== undefined) refuse(host.name, `is also the internal address of ${other}`, next, 'address')
    known.set(address, host.name)
  }
}

/** Reports problems with a system's variables at their line. */
function resolveSystems(
  known: readonly AnySystem[],
  lab: LabHosts,
  refuse: ReportInventoryProblem,
): readonly UsedSystem[] | undefined {
  try {
    return usedSystems(known, inventoryView(lab, 'lab'))
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const { message, place = '', next = '' } = error.failure
    const [, name, variable] = /^vars: \{ ([\w-]+)(?:: \{ (\w+))?/.exec(place) ?? []
    const path = ['vars', name, variable].filter(part => part !== undefined)
    refuse(path.length > 1 ? path : undefined, message, next)
    return undefined
  }
}

/** The load balancer and the name server run on the storage host, and lead to the ingress controller. */
function requireIngress(lab: LabHosts, used: readonly UsedSystem[], refuse: ReportInventoryProblem): void {
  const [storage = ''] = lab.groups.get('storage') ?? []
  for (const { name } of [roles.loadBalancer, roles.nameServer]) {
    if (inventoryVarsOf(lab, storage, name).installed !== true) continue
    const at = { role: name, variable: 'installed' }
    if (storage === '') refuse(undefined, `no host is in the group storage`, `${name} runs there`, at)
    else if (!used.some(({ system }) => system.name === 'ingress'))
      refuse(storage, `${name} has no ingress controller to route to`, 'add ingress: { installed: true }', at)
  }
}

function validateStorage(lab: LabHosts, refuse: ReportInventoryProblem, storageSystems: readonly UsedSystem[]): void {
  const [storage] = lab.groups.get('storage') ?? []
  if (storage === undefined) {
    const next = `give one host { groups: [storage] }: the data of ${storageSystems.map(({ system }) => system.name).join(' and ')} are stored there`
    refuse(undefined, 'no host is in the group storage', next)
    return
  }
  const host = lab.hosts.find(({ name }) => name === storage)
  const exported = host?.vars[roles.nfsServer.name]?.path ?? roles.nfsServer.vars.path
  const mounted = lab.vars[roles.manifests.name]?.storagePath ?? roles.manifests.vars.storagePath
  // Defaults to the exported folder.
  if (mounted === roles.manifests.vars.storagePath || `${mounted}/`.startsWith(`${exported}/`)) return
  refuse(
    storage,
    `exports ${exported}, but pods would mount ${mounted} from it`,
    'remove manifests.storagePath: it defaults to the exported folder',
    { role: roles.nfsServer.name, variable: 'path' },
  )
}

/** End-of-life warnings for the software that this lab runs. */
export function supportWarnings(lab: LabHosts): readonly string[] {
  const hasCluster = (lab.groups.get(controlPlaneGroup) ?? []).length > 0
  const view = recordedView(lab)
  const kubernetes = hasCluster ? desiredVersion(view) : undefined
  const { containerd } = softwareOf(view).createdWith
  return endOfLifeWarnings(new Date(), { provider: lab.provider, source: lab.source, kubernetes, containerd })
}

/** All checks of an inventory beyond its schema. */
export const inventoryValidator =
  (steps: readonly Step[], systems?: readonly AnySystem[]) =>
  (lab: LabHosts, refuse: ReportInventoryProblem): void => {
    refuseMissingKeys(lab, refuse)
    validateEc2Inventory(lab, refuse)
    validatePorts(lab, refuse)
    validateApps(lab, refuse)
    validateNetworks(lab, refuse)
    validateVagrantInventory(lab, refuse)
    validateStaticAddresses(lab, refuse)
    labValidator(steps, systems)(lab, refuse)
  }
