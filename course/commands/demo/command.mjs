/** @type {import('../../../lab/commands/command.ts').Command} */
export default {
  uses: ['inventory', 'yes', 'verbose', 'json', 'junit', 'html'],
  args: [{ name: 'system', help: 'show only this system, such as raft', required: false }],
  extraOptions: [
    { flags: '--keep', help: 'keep test1.txt, test2.txt and demo.txt on the file manager' },
    { flags: '--pause', help: 'wait for Enter before each further scene' },
  ],
  examples: ['         asks before it disturbs anything', '--yes    without asking'],
  exits: [0, 64, 65, 69, 70, 75, 130],
  async run({ options: { args, extra }, onLab }) {
    const { needCluster } = await import('../../../lab/steps/access/login.ts')
    const { confirmDemo, demo } = await import('./demo.ts')
    const show = { pause: extra.pause === true, system: args.system || undefined }
    return onLab({}, () => [confirmDemo(show), needCluster(), demo({ ...show, keep: extra.keep === true })])
  },
}
