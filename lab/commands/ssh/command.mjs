/** @type {import('../command.ts').Command} */
export default {
  details: "Logs in with the lab's own key, and verifies the host's; sudo gives root.",
  uses: ['inventory'],
  args: [{ name: 'host', help: 'a host of the inventory' }],
  rest: {
    name: 'command',
    help: 'command to run instead of a shell; as with ssh, the remote shell parses it as one line',
  },
  examples: [
    'worker1                       open a shell on worker1; exits with the status of the shell',
    'worker1 -- uptime             run one command; exits with its status, or 69 if ssh itself failed',
    'worker1 -- sudo dmesg         run one as root; the user of local hosts is debian',
    'worker1 --inventory my.yaml   a host of another lab',
  ],
  exits: [0, 64, 69, 70, 130],
  async run({ options: { args, rest }, onLab }) {
    const { login } = await import('../../steps/access/login.ts')
    const mode = { readOnly: true, passesChange: rest.length > 0, quiet: true, ignoresApps: true }
    return onLab(mode, () => [login(args.host ?? '', rest)])
  },
}
