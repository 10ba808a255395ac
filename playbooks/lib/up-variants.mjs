// @ts-check
// What `up` does in place of building a cluster: with only `roles:`, with `manualCluster`, and with `--app`.

/** @import { CommandPlaybook, Plays, Words } from '../../lab/program/words.ts' */

/**
 * @param {Plays} buildLab
 * @returns {CommandPlaybook<'up'>['steps']}
 */
export const upSteps = buildLab => (words, options) => {
  const { requestUpdate, remindOfDefects, remindOfDrill, whatNow, checkApps } = words.internal
  const update = options.extra.update ? [requestUpdate(options)] : []
  return options.values.app === undefined
    ? [remindOfDrill(), ...update, ...labSteps(buildLab, words), remindOfDefects(), whatNow(options), checkApps()]
    : [...updateApp(words, Boolean(options.extra.watch)).flat(), whatNow(options), checkApps()]
}

/**
 * @param {Plays} buildLab
 * @param {Words} words
 */
export function labSteps(buildLab, words) {
  if (words.ownRoles.isClusterManual) return words.internal.prepareForKubeadm(words.ownRoles)
  return (words.ownRoles.hasCluster ? buildLab : configureHosts)(words).flat()
}

/** @type {Plays} */
const configureHosts = ({ hosts, ownRoles, internal }) => [
  internal.storeProtection(),
  internal.askToRetire(),
  internal.askToSpend(),
  internal.offerSetup(),
  internal.mirror(),
  hosts(),
  ownRoles.plays('Apply your roles', 'before-cluster', 'after-cluster'),
  internal.retire(),
]

/**
 * @param {Words} words
 * @param {boolean} watches Under `--watch`, each saved file would become public, and an edit must not wait for the names or the cleanup.
 */
const updateApp = ({ play, parallel, roles, registry, cluster, internal }, watches) => [
  internal.needNoRestore(),
  internal.needRunningHosts(),
  internal.imageBuilder(),
  watches ? [] : internal.checkPublications(),
  internal.mirror(),
  parallel(internal.needPlatform(), internal.buildAhead(), internal.prepareRegistry()),
  play('Push images', { on: registry, roles: [roles.images] }),
  watches ? [] : internal.publishImages(),
  internal.nameBuiltImages({ onlyIfNeeded: watches }),
  watches ? [] : internal.removeOldBuilds(),
  internal.credentials(),
  internal.askToAdopt(),
  internal.prepareAppVolumes(),
  internal.locateHostPaths(),
  play('Apply manifests in order', { on: cluster, roles: [roles.manifests] }),
  watches ? [internal.nameBuiltImages(), internal.removeOldBuilds()] : [],
]
