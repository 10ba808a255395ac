/** @type {import('../command.ts').Command} */
export default {
  details:
    'First what this lab would cost, then for each lab in the account: per hour, since its last start, and its expiry.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  async run({ onLab }) {
    const { cost, estimate } = await import('./bill.ts')
    return onLab({ readOnly: true, ignoresApps: true }, () => [estimate(), cost()])
  },
}
