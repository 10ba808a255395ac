// @ts-check
// What `up` does in place of building a cluster: with only `roles:`, with `manualCluster`, and with `--app`.

/** @typedef {import('../../lab/program/steps.ts').Steps} Steps */
/** @typedef {import('../../lab/program/steps.ts').NestedSteps} NestedSteps */

/**
 * @param {NestedSteps} buildLab
 * @returns {Steps}
 */
export const upSteps = buildLab => (words, options) =>
  options.values.app === undefined
    ? [words.remindOfDrill(), ...labSteps(buildLab, words), words.whatNow(), words.appAddresses()]
    : [...updateApp(words).flat(), words.appAddresses()]

/**
 * @param {NestedSteps} buildLab
 * @param {Parameters<Steps>[0]} words
 */
export function labSteps(buildLab, words) {
  if (words.ownRoles.isClusterManual) return words.internal.prepareForKubeadm(words.ownRoles)
  return (words.ownRoles.hasCluster ? buildLab : configureHosts)(words).flat()
}

/** @type {NestedSteps} */
const configureHosts = ({ storeProtection, askToRetire, askToSpend, mirror, hosts, ownRoles, retire }) => [
  storeProtection(),
  askToRetire(),
  askToSpend(),
  mirror(),
  hosts(),
  ownRoles.plays('Apply your roles', 'before-cluster', 'after-cluster'),
  retire(),
]

/** @type {NestedSteps} */
const updateApp = ({ play, parallel, roles, registry, cluster, ...steps }) => [
  steps.needNoRestore(),
  steps.needRunningHosts(),
  steps.imageBuilder(),
  steps.mirror(),
  parallel(steps.needPlatform(), steps.buildAhead()),
  play('Push images', { on: registry, roles: [roles.images] }),
  steps.credentials(),
  play('Apply manifests in order', { on: cluster, roles: [roles.manifests] }),
]
