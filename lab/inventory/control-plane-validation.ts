import { isDeepStrictEqual } from 'node:util'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import { inventoryVarsOf, inventoryView } from '../../engine/play/roles/role.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { externalEtcdHostsOf } from '../../kube/control-plane/etcd.ts'
import { encryptionFlag } from '../../kube/kubeadm/config.ts'
import { kubernetesVars, pinnedVersion } from '../../kube/source.ts'
import type { UsedSystem } from '../../kube/systems/system.ts'
import { kubernetesMinors, minorOf, mirroredPatches } from '../../kube/versions.ts'
import { addons, proxyModes } from '../../roles/addons/role.ts'
import { controlPlane } from '../../roles/control-plane/role.ts'

/** Flags that the lab depends on, or that cannot change in a running cluster, and why. */
const reservedFlags: readonly (readonly [RegExp, string])[] = [
  [/^(service-cluster-ip-range|cluster-cidr|node-cidr-mask-size.*)$/, 'the subnets of a cluster cannot change'],
  [/^(advertise-address|secure-port|(listen|advertise|initial)-.*|name|data-dir)$/, 'it is derived from the hosts'],
  [/^leader-elect$/, 'it is derived from the number of control planes'],
]

const flagVariables = ['apiServerFlags', 'controllerManagerFlags', 'schedulerFlags', 'etcdFlags'] as const

/** Validates the control plane. Several control planes need a playbook with the `surveyControlPlane` step. */
export function validateControlPlane(lab: LabHosts, refuse: ReportInventoryProblem, hasSurveyStep: boolean): void {
  const hosts = lab.groups.get(controlPlaneGroup) ?? []
  const [first, second] = hosts
  if (first === undefined) {
    refuse(
      undefined,
      `no host is in the group ${controlPlaneGroup}`,
      `give one host { groups: [${controlPlaneGroup}] }`,
    )
    return
  }
  if (second !== undefined && !hasSurveyStep)
    refuse(second, `is a second control plane beside ${first}`, 'this playbook supports one: use the plays of up')
  else if (![1, 3, 5].includes(hosts.length))
    refuse(hosts.at(-1), `makes ${hosts.length} control planes`, 'use 1, 3 or 5: etcd needs a majority of its members')
  const etcd = externalEtcdHostsOf(inventoryView(lab, '').lab)
  if (hasSurveyStep && ![0, 1, 3, 5].includes(etcd.length))
    refuse(etcd.at(-1), `makes ${etcd.length} members of etcd`, 'use 1, 3 or 5: etcd needs a majority of its members')
  for (const host of hosts.slice(1))
    for (const variable of Object.keys(controlPlane.vars).filter(name => name !== 'ignorePreflightErrors'))
      if (
        !isDeepStrictEqual(
          inventoryVarsOf(lab, host, controlPlane.name)[variable],
          inventoryVarsOf(lab, first, controlPlane.name)[variable],
        )
      )
        refuse(host, `has another ${variable} than ${first}`, 'control planes share their settings: set it under vars')
  validateVars(lab, first, refuse)
}

/** Refuses what contradicts `manualCluster: true`. */
export function validateManualCluster(
  lab: LabHosts,
  refuse: ReportInventoryProblem,
  runsKubeadm: boolean,
  used: readonly UsedSystem[],
): void {
  const reject = (problem: string, next: string) => refuse(['manualCluster'], problem, next)
  if (runsKubeadm) reject('is set, but this command would run kubeadm', 'use a lab without this key')
  if (lab.apps || lab.systems) reject('is set, so up deploys no apps or systems', 'remove them, and use kubectl')
  const names = used.flatMap(({ system: { name } }) => (name in lab.vars ? name : []))
  if (names.length > 0)
    reject(`is set, so up does not deploy ${names.join(', ')}`, 'remove that from vars, and use kubectl')
  if (!lab.groups.get(controlPlaneGroup)?.length)
    reject(`no host is in the group ${controlPlaneGroup}`, `give one host { groups: [${controlPlaneGroup}] }`)
}

function validateVars(lab: LabHosts, host: string, refuse: ReportInventoryProblem): void {
  const view = inventoryView(lab, host)
  const vars = view.varsOf(controlPlane)
  const reject = (variable: string, problem: string, next: string) =>
    refuse(host, problem, next, { role: controlPlane.name, variable })
  for (const variable of flagVariables)
    for (const [flag, value] of Object.entries(vars[variable])) {
      const [, reason] = reservedFlags.find(([pattern]) => pattern.test(flag)) ?? []
      if (flag.startsWith('-')) reject(variable, `${flag} has leading dashes`, `write ${flag.replace(/^-+/, '')}`)
      else if (reason) reject(variable, `--${flag} cannot be set`, reason)
      else if (typeof value === 'object')
        reject(variable, `--${flag} must be a scalar value`, 'write it as on the command line: a,b')
    }
  for (const path of vars.apiServerMounts.filter(path => !/^(\/[\w.-]+)+$/.test(path)))
    reject('apiServerMounts', `${path} is not the absolute path of a folder`, 'such as /var/log/kubernetes')
  if (vars.encryptSecrets !== null && typeof vars.encryptSecrets !== 'boolean')
    reject('encryptSecrets', `expected true or false, got ${vars.encryptSecrets}`, 'leave it out for the default')
  if (vars.encryptSecrets && encryptionFlag in vars.apiServerFlags)
    reject('encryptSecrets', `--${encryptionFlag} is set too`, 'keep one of the two')
  if (!Number.isInteger(vars.encryptionKey) || vars.encryptionKey < 1)
    reject('encryptionKey', `${vars.encryptionKey} is not a valid key number`, 'use a whole number from 1 up')
  const { proxyMode } = view.varsOf(addons)
  if (proxyMode === 'ipvs' && lab.source === 'mirror')
    refuse(host, "the mirror's kube-proxy lacks ipset, which ipvs needs", 'use nftables', {
      role: addons.name,
      variable: 'proxyMode',
    })
  if (!proxyModes.includes(proxyMode))
    refuse(host, `kube-proxy has no mode ${proxyMode}`, `there are ${proxyModes.join(', ')}`, {
      role: addons.name,
      variable: 'proxyMode',
    })
}

/** Refuses a version of Kubernetes that the lab cannot get. */
export function validateKubernetesVersion(lab: LabHosts, refuse: ReportInventoryProblem, hasSurveyStep: boolean): void {
  const pinned = pinnedVersion(inventoryView(lab, ''))
  const [first] = lab.groups.get(controlPlaneGroup) ?? []
  const reject = (host: string | undefined, problem: string, next: string) =>
    refuse(host, problem, next, { role: kubernetesVars.name, variable: 'version' })
  for (const host of lab.groups.get('cluster') ?? [])
    if (String(inventoryVarsOf(lab, host, kubernetesVars.name).version ?? '') !== (pinned ?? ''))
      reject(host, `has a different version from ${first}`, 'nodes share their version: set it under vars')
  if (pinned === undefined) return
  const known = `this release knows ${mirroredPatches.join(', ')}`
  if (!/^\d+\.\d+\.\d+$/.test(pinned)) reject(first, `${pinned} is not a complete version`, known)
  else if (!(minorOf(pinned) in kubernetesMinors))
    reject(first, `Kubernetes ${minorOf(pinned)} is not supported`, known)
  else if (lab.source === 'mirror' && !mirroredPatches.includes(pinned))
    reject(first, `the mirror cannot build ${pinned}`, `${known}; source: upstream has other patches`)
  else if (lab.manualCluster) reject(first, 'up does not upgrade a cluster that is built by hand', 'remove the version')
  else if (!hasSurveyStep) reject(first, 'this playbook cannot upgrade a lab', 'use the plays of up')
}
