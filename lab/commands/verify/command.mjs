/** @type {import('../command.ts').Command} */
export default {
  details: 'They cover nodes, pods, NodePorts, shared storage, files sent through every node, and the systems.',
  uses: ['inventory', 'yes', 'verbose', 'json', 'junit', 'html'],
  args: [{ name: 'system', help: 'check only this system, such as raft', required: false }],
  extraOptions: [
    {
      flags: '--disturb',
      help: 'include disruptive checks: delete pods, stop a worker, restart all workers; asks first',
    },
    { flags: '--id <ids>', help: 'run only these checks, separated by commas' },
    {
      flags: '--production',
      help: 'report on high availability and hardening instead; each failed line names its inventory values',
    },
  ],
  examples: [
    '                    every check, with what it saw',
    'raft                those of one system',
    'cluster             API, etcd, scheduler, kubelets and network, if that system is switched on',
    '--id S1-A1,S1-A8    single checks',
    '--junit junit.xml   also as a report for a CI',
    '--disturb           include disruptive checks',
    '--production        what the cluster lacks for production',
  ],
  exits: [0, 64, 65, 69, 70, 75, 130],
  async run({ options: { args, extra, values }, onLab }) {
    const { needCluster } = await import('../../steps/access/login.ts')
    const { confirmDisturbing, verifyLab } = await import('./verify.ts')
    const disturb = extra.disturb === true
    const ids = values.id?.split(',').map(id => id.trim())
    const choice = { ids, disturb, production: extra.production === true, system: args.system || undefined }
    return onLab({ readOnly: !disturb }, () => [
      ...(disturb ? [confirmDisturbing(choice)] : []),
      needCluster(),
      verifyLab(choice),
    ])
  },
}
