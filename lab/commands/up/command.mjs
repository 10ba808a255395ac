/** @type {import('../command.ts').Command} */
export default {
  details: 'Creates hosts, makes them a Kubernetes cluster, pushes images, and applies manifests.',
  extraOptions: [
    { flags: '--app <name>', help: 'on a lab that runs: build, apply and prune only this app' },
    { flags: '--watch', help: "with --app: do it again whenever one of the app's files changes" },
    {
      flags: '--update',
      help: "give an existing lab this release's kernel and images; Kubernetes keeps its version",
    },
  ],
  examples: [
    '                       build the lab of the default inventory',
    '--check --diff         what would change, and nothing is changed',
    '--check --out FILE     save the plan; apply it later with --plan FILE',
    "--limit workers        these hosts alone; manifests only with the control plane, images with the registry's host",
    '--app shop --watch     rebuild and redeploy one app at every edit',
    '--inventory my.yaml    another inventory',
  ],
  run: async call => (await import('./up.ts')).up(call),
}
