/** @type {import('../command.ts').Command} */
export default {
  details: 'Covers all containers of an app or a system, their last run if it crashed, and pods that start later.',
  uses: ['inventory'],
  args: [
    { name: 'app', help: 'an app of the inventory, or a system that the lab runs' },
    { name: 'pod', help: 'only pods whose name starts with this', required: false },
  ],
  extraOptions: [
    { flags: '--tail <lines>', help: 'earlier lines to show of each container (default: 20)' },
    { flags: '--no-follow', help: 'print those lines and end' },
  ],
  examples: [
    'shop                           follow all its pods until Ctrl+C',
    'shop api                       only those of the Deployment api',
    'shop --no-follow --tail 500    the last 500 lines of each container',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { args, values, extra }, onLab }) {
    const { logs } = await import('./logs.ts')
    const choice = { pod: args.pod ?? '', tail: Number(values.tail ?? 20), follow: extra.follow !== false }
    return onLab({ readOnly: true, quiet: true }, () => [logs(args.app ?? '', choice)])
  },
}
