/** @type {import('../command.ts').Command} */
export default {
  details: 'All at once, with the same images. Claims stay; emptyDir volumes are lost.',
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'html'],
  args: [{ name: 'system', help: 'a system that the lab runs: file-manager, raft, or one of yours' }],
  examples: [
    'raft                     new pods for the key/value store',
    'raft --check             which pods and data would go',
    'raft --inventory raft    in another lab',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
  async run({ options: { args }, onLab }) {
    const { restartSteps } = await import('./restart.ts')
    return onLab({}, lab => restartSteps(args.system ?? '', lab))
  },
}
