/** @type {import('../command.ts').Command} */
export default {
  details: 'Needs the system monitoring.',
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [{ flags: '--minutes <number>', help: 'how long the token is valid, 10 to 1440 (default: 60)' }],
  examples: ['               a token for an hour', '--minutes 10   for ten minutes'],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { values }, onLab }) {
    const { needCluster } = await import('../../steps/access/login.ts')
    const { dashboard } = await import('./dashboard.ts')
    return onLab({ readOnly: true }, () => [needCluster(), dashboard(values.minutes)])
  },
}
