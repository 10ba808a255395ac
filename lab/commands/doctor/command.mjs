/** @type {import('../command.ts').Command} */
export default {
  details: 'Checks this machine, the inventory, the hosts and the network between them. Changes nothing.',
  uses: ['inventory', 'source', 'forks', 'acceptNewHostKeys', 'verbose', 'json', 'junit', 'execLog'],
  examples: [
    '                      list problems with their fixes; exits 0 if there are none',
    '--inventory my.yaml   another inventory; its hosts need not exist yet',
  ],
  exits: [0, 64, 70, 130],
  async run({ onLab }) {
    const { doctor } = await import('./doctor.ts')
    return onLab({ readOnly: true, report: 'findings', patienceSeconds: 3 }, async ({ deployment, stepsFor }) => [
      deployment.prepare(),
      doctor(await stepsFor('survey')),
    ])
  },
}
