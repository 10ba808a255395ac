import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { etcdWritable } from '../../kube/control-plane/alarms.ts'
import { initEtcd, joinEtcd, standaloneKubelet } from '../../kube/control-plane/external-etcd.ts'
import { staticPods } from '../../kube/control-plane/static-pods.ts'
import { initialMembersOf, surveyOf } from '../../kube/control-plane/survey.ts'
import type { DesiredSettings } from '../../kube/kubeadm/config.ts'
import { imagesPulled } from '../../kube/kubeadm/images-pulled.ts'
import { desiredVersion } from '../../kube/source.ts'
import { installedVersion, interimEtcdVersion } from '../../kube/upgrade/plan.ts'
import { componentVersionsOf, etcdImage, images } from '../../kube/versions.ts'
import { controlPlane } from '../control-plane/role.ts'
import { nodeSettingsOf } from '../kubelet/role.ts'

export const etcd = defineRole({
  name: 'etcd',
  summary: 'Founds an external etcd, and keeps each member as the inventory says.',
  vars: {},
  resources: (_, view) => {
    const { host } = view
    const { members = [], initHost, holders = {} } = surveyOf(view).etcd ?? {}
    const settings = etcdSettingsOf(view)
    const versions = new Set([settings.etcdVersion ?? [], componentVersionsOf(desiredVersion(view)).etcd].flat())
    const pulled = imagesPulled('of the control plane', [images.pause, ...[...versions].map(etcdImage)])
    if (members.includes(host))
      return [
        pulled,
        standaloneKubelet(host),
        staticPods({ settings, is: 'member', holders }),
        host === members[0] && etcdWritable(members),
      ]
    if (host !== initHost) return [pulled]
    const pods = staticPods({ settings, is: 'first', holders })
    return [pulled, { ...initEtcd(settings), alters: [pods] }, pods]
  },
})

export const etcdJoin = defineRole({
  name: 'etcd-join',
  summary: 'Adds further members to an external etcd, one at a time.',
  vars: {},
  resources: (_, view) => {
    const survey = surveyOf(view).etcd
    if (!survey || initialMembersOf(survey).includes(view.host)) return []
    const settings = etcdSettingsOf(view)
    const pods = staticPods({ settings, is: 'joiner', holders: {} })
    return [{ ...joinEtcd(settings, initialMembersOf(survey), survey.holders), alters: [pods] }, pods]
  },
})

/** Until a member is upgraded, its static pod keeps the version of its installed kubeadm. */
export function etcdSettingsOf(
  view: RoleView,
  version = installedVersion(view, view.host, 'kubeadm'),
): DesiredSettings {
  const [first = ''] = view.lab.hostsOf(controlPlaneGroup)
  return {
    ...nodeSettingsOf(view, version),
    isEtcdHost: true,
    etcdVersion: interimEtcdVersion(view, version),
    // Also for a single member, which must not bootstrap an empty cluster when it has lost its data.
    isHighlyAvailable: true,
    flags: { etcd: view.lab.varsOf(first, controlPlane).etcdFlags },
  }
}
