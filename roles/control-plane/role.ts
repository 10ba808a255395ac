import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent, flatResources, type ResourceList } from '../../engine/resource/resource.ts'
import { controlPlaneGroup, isHighlyAvailable } from '../../kube/api/cluster.ts'
import { etcdRestoredFact, suspendWebhooks } from '../../kube/backup/webhooks.ts'
import { etcdWritable } from '../../kube/control-plane/alarms.ts'
import { etcdClient, filesOf } from '../../kube/control-plane/certificates.ts'
import { clusterSettings } from '../../kube/control-plane/cluster-settings.ts'
import { secretsEncrypted } from '../../kube/control-plane/encryption.ts'
import { installEtcdClientCert } from '../../kube/control-plane/external-etcd.ts'
import { etcdMembersPruned, joinControlPlane } from '../../kube/control-plane/members.ts'
import { sharedFiles } from '../../kube/control-plane/shared-files.ts'
import { staticPods } from '../../kube/control-plane/static-pods.ts'
import { initialMembersOf, surveyOf } from '../../kube/control-plane/survey.ts'
import { nodePaths } from '../../kube/kubeadm/config.ts'
import { imagesPulled } from '../../kube/kubeadm/images-pulled.ts'
import { kubeadmInit } from '../../kube/kubeadm/init.ts'
import { kubeadmReset } from '../../kube/kubeadm/wipe.ts'
import { nodeReported } from '../../kube/nodes/node-reported.ts'
import { desiredVersion, kubernetesImage, ownAddressesOf } from '../../kube/source.ts'
import { installedVersion, interimEtcdVersion, oldestControlPlaneVersion } from '../../kube/upgrade/plan.ts'
import { componentVersionsOf, corednsImage, etcdImage } from '../../kube/versions.ts'
import { addons } from '../addons/role.ts'
import { kubeletResources, labelsAndTaintsOf } from '../kubelet/role.ts'
import { joinOptionsOf, joinResources } from '../worker/role.ts'
import { encryptionKeyOf, name, settingsOf, type Vars, vars } from './vars.ts'

export const controlPlane = defineRole({
  name,
  summary: 'Creates the cluster with kubeadm init, and maintains its settings.',
  vars,
  resources: (given, view) => {
    const resources = listResources(given, view)
    return surveyOf(view).resets?.includes(view.host) ? afterReset(view.host, resources) : resources
  },
})

function listResources(given: Vars, view: RoleView): ResourceList {
  const { host } = view
  const survey = surveyOf(view)
  const { members, holders, managesSettings } = survey
  const { etcd, coredns } = componentVersionsOf(desiredVersion(view))
  const interim = interimEtcdVersion(view, installedVersion(view, host, 'kubeadm'))
  // Images of kubeadm's static pods and CoreDNS.
  const pulled = imagesPulled('of the control plane', [
    ...(['apiServer', 'controllerManager', 'scheduler'] as const).map(name => kubernetesImage(view, name)),
    ...(survey.etcd ? [] : [...(interim ? [interim] : []), etcd].map(etcdImage)),
    corednsImage(coredns),
  ])
  const prerequisites = [pulled, kubeletResources(view)]
  if (!initialMembersOf(survey).includes(host)) return prerequisites

  const isMember = members.includes(host)
  const settings = settingsOf(given, view)
  const init = kubeadmInit({
    ...settings,
    own: ownAddressesOf(view),
    hasPeers: isMember && isHighlyAvailable(view.lab),
    takeOver: view.asked.takeOver,
    prepareApi: view.lab.fact(etcdRestoredFact).value ? suspendWebhooks : undefined,
    prepare: survey.etcd && (on => installEtcdClientCert(on, settings, survey.etcd?.holders ?? {})),
  })
  const pods = managesSettings ? [staticPods({ settings, is: isMember ? 'member' : 'first', holders })] : []
  const isLead = managesSettings && host === initialMembersOf(survey)[0]
  const afterInit = [
    nodeReported(host),
    labelsAndTaintsOf(view, init),
    ...(isLead ? [clusterSettings(settingsOf(given, view, oldestControlPlaneVersion(view)), view.varsOf(addons))] : []),
  ]
  const writable = host === members[0] && !survey.etcd ? [etcdWritable(members)] : []
  // The API of a member may be down until its static pods are repaired.
  if (isMember) return [prerequisites, pods, writable, { ...init, alters: afterInit }, afterInit]
  return [prerequisites, { ...init, alters: [...pods, ...afterInit] }, pods, afterInit]
}

/** Treats the resources as absent after kubeadm reset, because their earlier probe results are stale. */
function afterReset(host: string, list: ResourceList): ResourceList {
  const reset = kubeadmReset(host)
  const alters = flatResources(list, name).map((resource): AnyResource => {
    if (!['kubeadm-init', 'static-pods'].includes(resource.kind)) return resource
    return {
      ...resource,
      diff: (current, will) => resource.diff(will.change(reset) ? absent : current, will),
      refuse: (current, will) => resource.refuse?.(will.change(reset) ? absent : current, will),
    }
  })
  return [{ ...reset, alters }, alters]
}

export const controlPlaneJoin = defineRole({
  name: 'control-plane-join',
  summary: 'Joins further control planes to the cluster, one at a time.',
  vars: {},
  resources: (_, view) => {
    const initialMembers = initialMembersOf(surveyOf(view))
    if (initialMembers.includes(view.host)) return []
    const settings = settingsOf(view.varsOf(controlPlane), view)
    const { kubernetes, encryption } = nodePaths()
    const join = joinControlPlane({
      ...joinOptionsOf(view),
      memberHosts: initialMembers,
      settings,
      holder: surveyOf(view).holders[`${kubernetes}/pki/ca.key`] ?? initialMembers[0] ?? '',
      sharedFiles: [
        ...sharedFiles.filter(path => settings.encryption || path !== encryption),
        ...(settings.etcdServers ? filesOf(etcdClient).map(file => `${kubernetes}/${file}`) : []),
      ],
    })
    return joinResources(view, join, [staticPods({ settings, is: 'joiner', holders: {} })])
  },
})

export const controlPlaneLeave = defineRole({
  name: 'control-plane-leave',
  summary: 'Removes the members of etcd whose hosts have left their group, or have lost their data.',
  vars: {},
  resources: (_, view) => [etcdMembersPruned(view.lab.name, surveyOf(view))],
})

export const secretsEncryption = defineRole({
  name: 'secrets-encryption',
  summary: 'Switches the encryption of Secrets on or off, and rotates its key.',
  vars: {},
  resources: (_, view) => {
    const key = desiredEncryptionKey(view)
    return [key !== undefined && secretsEncrypted(key, view.lab.hostsOf(controlPlaneGroup))]
  },
})

export function desiredEncryptionKey(view: Pick<RoleView, 'lab'>): string | undefined {
  const [first = ''] = view.lab.hostsOf(controlPlaneGroup)
  return encryptionKeyOf(view.lab.varsOf(first, controlPlane), view)
}
