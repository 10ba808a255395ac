#!/usr/bin/env zx
// Builds the lab, or brings it back to what the inventory says.   npx zx playbooks/up.mjs [--check] [--inventory static]
import { labPlays } from './lib/lab-plays.mjs'
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Builds the lab: creates hosts, makes them a Kubernetes cluster, pushes images, applies manifests.',
  extraOptions: [
    { flags: '--app <name>', help: 'on a lab that runs: build, apply and prune only this app' },
    { flags: '--watch', help: "with --app: do it again whenever one of the app's files changes" },
  ],
  editLoop: true,
  examples: [
    '                       build the lab of the default inventory',
    '--check --diff         what would change, and nothing is changed',
    '--check --out FILE     save the plan; apply it later with --plan FILE',
    "--limit workers        these hosts alone; manifests only with the control plane, images with the registry's host",
    '--app shop --watch     rebuild and redeploy one app at every edit',
    '--inventory my.yaml    another inventory',
  ],
}

/** @type {import('../lab/program/steps.ts').Steps} */
const appPlays = ({
  needNoRestore,
  needRunningHosts,
  imageBuilder,
  mirror,
  parallel,
  needPlatform,
  buildAhead,
  credentials,
  play,
  registry,
  cluster,
  roles,
}) => [
  needNoRestore(),
  needRunningHosts(),
  imageBuilder(),
  mirror(),
  parallel(needPlatform(), buildAhead()),
  play('Push images', { on: registry, roles: [roles.images] }),
  credentials(),
  play('Apply manifests in order', { on: cluster, roles: [roles.manifests] }),
]

await playbook('up', about, async (words, options) =>
  options.values.app === undefined
    ? [words.remindOfDrill(), ...(await labPlays(words, options)), words.whatNow(), words.appAddresses()]
    : [...(await appPlays(words, options)), words.appAddresses()],
)
