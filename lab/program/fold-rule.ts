// Detail goes where a decision is: nothing can surprise on a host or a cluster that the run itself creates.

import { hasHosts } from '../../engine/play/context.ts'
import type { FoldRule } from '../../engine/play/roles/folds.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { cluster } from '../../kube/api/cluster.ts'
import { surveyOf } from '../../kube/control-plane/survey.ts'
import { systemOf } from '../../kube/manifest/pipeline.ts'
import { controlPlaneJoin } from '../../roles/control-plane/role.ts'
import { etcd, etcdJoin } from '../../roles/etcd/role.ts'
import { manifests } from '../../roles/manifests/role.ts'
import { nodeTools } from '../../roles/node-tools/role.ts'
import { systems } from '../inventory/lab-systems.ts'
import { builtInNames } from '../inventory/own-roles.ts'

const bundledRoles = new Set([
  ...builtInNames,
  ...[controlPlaneJoin, etcd, etcdJoin, nodeTools].map(({ name }) => name),
])

/** These change the operator's machine beyond the lab. */
const listedKinds = new Set(['machine-setting', 'vagrant-box', 'docker-image'])

/** Folds bundled roles on new hosts, and bundled systems on a new cluster. Call it before any host is created. */
export function foldNewParts(run: Run): FoldRule {
  const { name: provider } = run.provider
  const newHosts = new Set([...run.hosts.found].flatMap(([host, { is }]) => (is === 'absent' ? host : [])))
  const isNewLab = !hasHosts(run.hosts)
  const view = run.view(cluster.name)

  function foldOfProvider(target: string, { kind, probe }: AnyResource): ReturnType<FoldRule> {
    if (probe.of !== 'api' || listedKinds.has(kind)) return undefined
    if (newHosts.has(target)) return { name: provider, summary: 'Creates the host with its disk, and starts it.' }
    const isShared = target === sharedTarget && isNewLab
    return isShared ? { name: provider, summary: "Sets up the lab's network and login." } : undefined
  }

  return (target, role, resource) => {
    if (resource.site) return undefined
    if (typeof role === 'string') return role === provider ? foldOfProvider(target, resource) : undefined
    const isNew = newHosts.has(target) || (target === cluster.name && surveyOf(view).isNew)
    if (!isNew || !bundledRoles.has(role.name) || !role.summary) return undefined
    return role.name === manifests.name ? systems.find(({ name }) => name === systemOf(resource)) : role
  }
}
