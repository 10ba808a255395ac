import { usageError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { calledFrom } from '../../engine/play/playbook-error.ts'
import type { Step } from '../../engine/play/step.ts'
import { didYouMean } from '../../engine/suggest.ts'

export { ageSecrets } from '../../engine/play/age-secrets.ts'
/** All words that a playbook can use. */
export { askToSpend, confirmName } from '../../engine/play/confirm.ts'
export { forgetLab } from '../../engine/play/forget-lab.ts'
export { hosts, noHosts, stopHosts } from '../../engine/play/hosts.ts'
// For a playbook with roles of its own.
export { askSecret, secretFile } from '../../engine/play/operator-secrets.ts'
export { inOrder, parallel, play, readingAhead } from '../../engine/play/play.ts'
export { defineRole } from '../../engine/play/role.ts'
export { resources } from '../../engine/resources/catalogue.ts'
export { Secret } from '../../engine/shell/secret.ts'
export { cluster } from '../../kube/api/cluster.ts'
export { registry } from '../../kube/registry/target.ts'
export { backup } from '../commands/backup/backup.ts'
export { restore } from '../commands/backup/restore.ts'
export { cost, estimate, expired } from '../commands/cost/bill.ts'
export { dashboard } from '../commands/dashboard/dashboard.ts'
export { confirmDemo, demo } from '../commands/demo/demo.ts'
export { diagnose } from '../commands/diagnose/diagnose.ts'
export { doctor } from '../commands/doctor/doctor.ts'
export { confirmDown } from '../commands/down/down.ts'
export { drill } from '../commands/drill/command.ts'
export { exec } from '../commands/exec/exec.ts'
export { forward } from '../commands/forward/forward.ts'
export { kubectl } from '../commands/kubectl/kubectl.ts'
export { logs } from '../commands/logs/logs.ts'
export { deletePods } from '../commands/restart/restart.ts'
export { status } from '../commands/status/status.ts'
export { needLaterVersion, prepareUpgrade, upgradeControlPlanes, upgradeNodes } from '../commands/up/upgrade.ts'
export { confirmDisturbing, verifyLab } from '../commands/verify/verify.ts'
export { ownRoles } from '../inventory/own-roles.ts'
export * as roles from '../inventory/roles.ts'
export { appAddresses, buildAhead, needPlatform, needRunningHosts } from '../steps/apps.ts'
export {
  encryptSecrets,
  joinControlPlanes,
  overlapIfNew,
  overlapIfNewAndSingle,
  prepareEtcdHosts,
  removeApiProxy,
  removeControlPlanes,
  startExternalEtcd,
} from '../steps/control-plane.ts'
export { checkControlPlane } from '../steps/control-plane-health.ts'
export { credentials, noClients, thisMachine } from '../steps/credentials.ts'
export { remindOfDrill } from '../steps/drill-record.ts'
export { needExportedData } from '../steps/export-move.ts'
export { imageBuilder } from '../steps/image-builder.ts'
export { updateKubeconfig } from '../steps/kubeconfig.ts'
export { kubeconfig, login, needCluster } from '../steps/login.ts'
export { mirror } from '../steps/mirror.ts'
export { storeProtection } from '../steps/protect.ts'
export { needNoRestore } from '../steps/restore-marker.ts'
export { askToRetire, retire } from '../steps/retire.ts'
export { noSupply, supply } from '../steps/supply.ts'
export { surveyControlPlane } from '../steps/survey.ts'
export { uninstall } from '../steps/uninstall.ts'
export { needUpstream } from '../steps/upstream.ts'
export { whatNow } from '../steps/what-now.ts'

/** Wraps the words or roles of a playbook: an unknown name is refused with the closest one as a suggestion. */
export function strictWords<T extends object>(playbook: string, what: string, words: T): T {
  return new Proxy(words, {
    get(target, name) {
      if (typeof name === 'symbol' || name in target) return Reflect.get(target, name)
      throw usageError({
        code: 'playbook-word-unknown',
        message: `There is no ${what} ${name}`,
        place: calledFrom() ?? placeOf(playbook),
        next: didYouMean(name, Object.keys(target), 'there are'),
      })
    },
  })
}

/**
 * Refuses a play for an unknown group or host, which would run on no host and succeed. Groups that the lab's own roles
 * use may be empty.
 */
export function refuseUnknownGroups(
  playbook: string,
  steps: readonly Step[],
  { groups, hosts, file }: Pick<LabHosts, 'groups' | 'hosts' | 'file'>,
  labGroups: readonly string[],
): void {
  // The inventory accepts every group that a play names; a typing error shows by the group being empty.
  const peopled = [...groups].filter(([, members]) => members.length > 0).map(([group]) => group)
  const known = [...new Set([...peopled, ...hosts.map(({ name }) => name), ...labGroups])]
  for (const { title, place = placeOf(playbook), groups: named } of steps) {
    const unknown = named.find(group => !known.includes(group))
    if (unknown === undefined) continue
    throw usageError({
      code: 'group-unknown',
      message: `There is no group or host ${unknown} for the play "${title}"`,
      place,
      cause: `it is in neither ${file} nor any role, so the play would run on no host`,
      next: didYouMean(unknown, known, 'there are'),
    })
  }
}

/** Roles named by `--only`; undefined without it. Throws `unknown-role` for a role that no play uses. */
export function onlyRoles(only: string | undefined, played: readonly { readonly name: string }[]) {
  const known = [...new Set(played.map(({ name }) => name))]
  const names = only?.split(',').map(name => name.trim())
  const unknown = names?.find(name => !known.includes(name))
  if (unknown === undefined) return names
  throw usageError({
    code: 'unknown-role',
    message: `--only: this playbook has no role ${unknown}`,
    place: '--only',
    next: didYouMean(unknown, known, 'there are'),
  })
}

/** Refuses `--take-over` of a host that the lab does not have: the intended host would be left unchanged. */
export function refuseUnknownTakeOver(
  takeOver: readonly string[],
  { hosts, file }: Pick<LabHosts, 'hosts' | 'file'>,
): void {
  const names = hosts.map(({ name }) => name)
  for (const host of takeOver) {
    if (names.includes(host)) continue
    throw usageError({
      code: 'unknown-host',
      message: `--take-over: ${file} has no host ${host}`,
      place: '--take-over',
      next: didYouMean(host, names, 'there are'),
    })
  }
}

const placeOf = (playbook: string): string => `the playbook ${playbook}`
