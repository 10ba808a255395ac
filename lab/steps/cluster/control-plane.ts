import { inOrder, type PlayOptions, parallel, play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { RoleView } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { controlPlaneGroup, isHighlyAvailable } from '../../../kube/api/cluster.ts'
import { usesOnlyKey } from '../../../kube/control-plane/encryption.ts'
import { etcdGroup, hasExternalEtcd } from '../../../kube/control-plane/etcd.ts'
import { initialMembersOf, type Survey, surveyOf } from '../../../kube/control-plane/survey.ts'
import { nodes } from '../../../kube/nodes/target.ts'
import { apiProxyAbsent } from '../../../roles/api-proxy/role.ts'
import { containerd } from '../../../roles/containerd/role.ts'
import {
  controlPlaneJoin,
  controlPlaneLeave,
  desiredEncryptionKey,
  secretsEncryption,
} from '../../../roles/control-plane/role.ts'
import { etcd, etcdJoin } from '../../../roles/etcd/role.ts'
import { etcdSnapshots } from '../../../roles/etcd-snapshots/role.ts'
import { kubernetes } from '../../../roles/kubernetes/role.ts'
import { nfsClient } from '../../../roles/nfs-client/role.ts'

/** Skips a step, and saves its round trip, unless the survey has found work for it. */
export const ifSurveyFindsWork = (
  hasWork: (survey: Survey, view: RoleView, run: Run) => boolean,
  step: Step,
): Step => ({
  ...step,
  plays: [],
  rolesOn: undefined,
  readAhead: undefined,
  async perform(run: Run): Promise<void> {
    const view = run.view(sharedTarget)
    if (hasWork(surveyOf(view), view, run)) await step.perform(run)
  },
})

/** Performs `first`, then the other steps; in a new cluster for which `isSafe` holds, they overlap. */
const overlapIf =
  (isSafe: (run: Run) => boolean) =>
  (first: Step, ...steps: readonly Step[]): Step => {
    const ordered = inOrder(first, ...steps)
    return {
      ...ordered,
      perform(run: Run): Promise<void> {
        const { isNew, etcd, resets } = surveyOf(run.view(sharedTarget))
        const overlaps = isNew && !etcd && !resets && !run.options.check && isSafe(run)
        return (overlaps ? parallel(first, inOrder(...steps)) : ordered).perform(run)
      },
    }
  }

/** `kubeadm init` needs only its own host. A later change may need the workers' API proxy, or the hosts of etcd. */
export const overlapIfNew = overlapIf(() => true)

/** Overlaps only with a single control plane, because joining another one interrupts the API. */
export const overlapIfNewAndSingle = overlapIf(run => !isHighlyAvailable(run.view(sharedTarget).lab))

/** Runs before settings change, because leader election may be turned off only when one control plane is left. */
export const removeControlPlanes = (): Step =>
  ifSurveyFindsWork(
    (survey, _, run) => (survey.etcd ?? survey).leavers.length > 0 && !run.hosts.isPartial,
    inOrder(play('Remove members of the control plane', { on: nodes, roles: [controlPlaneLeave] }), remindOfKeys()),
  )

/** Warns of keys left on former members. A deleted host keeps nothing, and one that becomes a worker is reset. */
export const remindOfKeys = (): Step =>
  defineStep({
    title: 'Name the keys that former members keep',
    async perform(run: Run): Promise<void> {
      const view = run.view(sharedTarget)
      const survey = surveyOf(view)
      const keeps = run.options.check ? 'would keep' : 'keeps'
      const keys = survey.etcd ? "the key of etcd's CA" : "the keys of the cluster's CAs, admin.conf, the Secrets' key"
      for (const { name } of (survey.etcd ?? survey).leavers) {
        if (name === '' || view.lab.hostsOf(survey.etcd ? etcdGroup : controlPlaneGroup).includes(name)) continue
        if (view.lab.hostsOf('workers').includes(name))
          run.ending.remind(
            `${name} ${keeps} any snapshots of etcd in /var/backups/andamio, with the Secrets' key. A worker needs none: delete that folder.`,
          )
        else if (run.provider.hostsStay || run.lab.hosts.some(host => host.name === name))
          run.ending.remind(
            `${name} ${keeps} ${keys} and etcd's data. ` +
              'After its removal, run on that host: kubeadm reset; rm -r /etc/kubernetes /var/backups/andamio',
          )
      }
    },
  })

/** Declares no group, so that an inventory without the etcd group stays valid. */
const onEtcdHosts = (title: string, roles: PlayOptions['roles']): Step => ({
  ...play(title, { on: etcdGroup, roles }),
  groups: [],
})

/**
 * Takes the roles from the play for the nodes, where a playbook may have replaced them. Before a restore there is no
 * survey, and the inventory alone says where etcd runs.
 */
export const prepareEtcdHosts = (prepareNodes: Step, { isRestore = false } = {}): Step =>
  ifSurveyFindsWork(
    (survey, { lab }) => (isRestore ? hasExternalEtcd(lab) : survey.etcd !== undefined),
    onEtcdHosts(
      'Prepare the hosts of etcd',
      [containerd, kubernetes, nfsClient, etcdSnapshots].map(
        role => prepareNodes.roles.find(({ name }) => name === role.name) ?? role,
      ),
    ),
  )

export const startExternalEtcd = (): Step =>
  inOrder(
    ifSurveyFindsWork(survey => survey.etcd !== undefined, onEtcdHosts('Start etcd', [etcd])),
    ifSurveyFindsWork(
      (survey, { lab }) =>
        survey.etcd !== undefined && initialMembersOf(survey.etcd).length < lab.hostsOf(etcdGroup).length,
      onEtcdHosts('Join the members of etcd', [etcdJoin]),
    ),
  )

export const joinControlPlanes = (): Step =>
  ifSurveyFindsWork(
    (survey, { lab }) => initialMembersOf(survey).length < lab.hostsOf(controlPlaneGroup).length,
    play('Join the control planes', { on: controlPlaneGroup, roles: [controlPlaneJoin] }),
  )

export const encryptSecrets = (): Step =>
  ifSurveyFindsWork(
    ({ isNew, keys, managesSettings }, view, { lab }) => {
      const key = desiredEncryptionKey(view)
      const includesAllHosts = lab.selected.length === lab.hosts.length
      return includesAllHosts && managesSettings && !isNew && key !== undefined && !usesOnlyKey(key, keys)
    },
    play('Encrypt the Secrets', { on: nodes, roles: [secretsEncryption] }),
  )

/** Runs once all clients use the remaining control plane. That host comes last: the survey detects the proxy there. */
export const removeApiProxy = (): Step =>
  ifSurveyFindsWork(
    ({ hasProxy }, { lab }, run) => hasProxy && !isHighlyAvailable(lab) && !run.hosts.isPartial,
    inOrder(
      play('Remove the API proxy from the workers', { on: 'workers', roles: [apiProxyAbsent] }),
      play('Remove the API proxy from the control plane', { on: controlPlaneGroup, roles: [apiProxyAbsent] }),
    ),
  )
