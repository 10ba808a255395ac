/** @type {import('../command.ts').Command} */
export default {
  uses: ['inventory', 'limit', 'check', 'yes', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  extraOptions: [{ flags: '--cut-power', help: 'skip the shutdown, as in a power failure; unsynced writes are lost' }],
  examples: [
    '--inventory ec2               pay only for the disks until the next up',
    '--limit worker2               stop one host',
    '--limit worker2 --cut-power   show what Kubernetes does when a node fails',
    '--check                       what would be stopped',
  ],
  exits: [0, 2, 3, 64, 70, 75, 130],
  async run({ options: { extra }, onLab }) {
    const { stopSteps } = await import('./stop.ts')
    return onLab({ ignoresApps: true }, () => stopSteps({ cutsPower: extra.cutPower === true }))
  },
}
