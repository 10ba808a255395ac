/** @type {import('../command.ts').Command} */
export default {
  details: 'Exits 0 only if the account has none.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  async run({ onLab }) {
    const { expired } = await import('../cost/bill.ts')
    return onLab({ readOnly: true, ignoresApps: true }, () => [expired()])
  },
}
