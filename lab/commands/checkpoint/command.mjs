/** @type {import('../command.ts').Command} */
export default {
  details: 'Both restart the hosts. A revert repairs nothing, and does not apply the inventory.',
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'execLog'],
  args: [
    { name: 'action', help: 'list (default), save, revert or delete', required: false },
    { name: 'name', help: 'of the checkpoint', required: false },
  ],
  examples: [
    '                        list them, with age and size',
    'save fresh              stop the hosts, copy their disks, and start them again',
    'revert fresh --check    what would be lost',
    'revert fresh            asks first; the checkpoint stays',
    'delete fresh            free its space',
  ],
  exits: [0, 2, 64, 65, 69, 70, 75, 130],
  async run({ options: { args }, onLab }) {
    const { checkpoint } = await import('./checkpoint.ts')
    const action = args.action || 'list'
    return onLab({ readOnly: action === 'list', ignoresApps: true }, () => checkpoint(action, args.name))
  },
}
