import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { clusterSettings } from '../../kube/control-plane/cluster-settings.ts'
import { staticPods } from '../../kube/control-plane/static-pods.ts'
import { surveyOf } from '../../kube/control-plane/survey.ts'
import { componentsOf } from '../../kube/kubeadm/config.ts'
import { installedVersion, interimEtcdVersion, oldestControlPlaneVersion, upgradeOf } from '../../kube/upgrade/plan.ts'
import { addonsUpgrade, controlPlaneUpgrade, etcdUpgrade, nodeUpgrade } from '../../kube/upgrade/resources.ts'
import { addons } from '../addons/role.ts'
import { controlPlane } from '../control-plane/role.ts'
import { settingsOf } from '../control-plane/vars.ts'
import { etcdSettingsOf } from '../etcd/role.ts'
import { kubeletResources } from '../kubelet/role.ts'

/**
 * The view of another host. Each upgrade role is a single list for all hosts, so that they are upgraded one at a time
 * and a failure leaves the rest untouched.
 */
const viewOf = (view: RoleView, host: string): RoleView => ({
  ...view,
  host,
  groups: [controlPlaneGroup, 'workers'].filter(group => view.lab.hostsOf(group).includes(host)),
  varsOf: role => view.lab.varsOf(host, role),
})

export const controlPlanesUpgrade = defineRole({
  name: 'control-plane-upgrade',
  summary: 'Upgrades an external etcd and the control planes, one host after the other, then kube-proxy and CoreDNS.',
  vars: {},
  resources: (_, view) => {
    const [upgrade, from] = [upgradeOf(view), oldestControlPlaneVersion(view)]
    if (!upgrade) return []
    const { version } = upgrade
    const { members, holders, etcd } = surveyOf(view)
    const etcdUpgrades = etcd?.members.map(host => {
      const installed = upgrade.outdated[host]
      const settings = staticPods({
        settings: etcdSettingsOf(viewOf(view, host), version),
        is: 'member',
        holders: etcd.holders,
      })
      return (
        installed && etcdUpgrade({ host, version, settings }, installed, interimEtcdVersion(view, installed.kubeadm))
      )
    })
    const settingsOn = (host: string) => settingsOf(view.lab.varsOf(host, controlPlane), viewOf(view, host), version)
    const controlPlaneUpgrades = members.map(host => {
      const running = installedVersion(view, host, 'kubeadm')
      const settings = staticPods({ settings: settingsOn(host), is: 'member', holders })
      return running === undefined
        ? []
        : controlPlaneUpgrade(
            { host, version, settings },
            componentsOf(settingsOn(host)),
            running,
            interimEtcdVersion(view, running),
          )
    })
    const [lead = ''] = members
    const settings = clusterSettings(settingsOn(lead), view.lab.varsOf(lead, addons))
    return [etcdUpgrades, controlPlaneUpgrades, from !== undefined && addonsUpgrade({ version, settings }, from)]
  },
})

/** The only worker is not drained, because no other node could run its pods. */
export const shouldDrain = ({ lab }: Pick<RoleView, 'lab'>, host: string): boolean =>
  lab.hostsOf('workers').some(other => other !== host)

export const nodesUpgrade = defineRole({
  name: 'node-upgrade',
  summary: 'Drains one node after the other, and upgrades its kubelet.',
  vars: {},
  resources: (_, view) => {
    const { version = '', outdated = {} } = upgradeOf(view) ?? {}
    return Object.keys(outdated)
      .filter(host => view.lab.hostsOf('cluster').includes(host))
      .flatMap(host =>
        kubeletResources(viewOf(view, host), version).map(settings =>
          nodeUpgrade({ host, version, settings }, shouldDrain(view, host)),
        ),
      )
  },
})
