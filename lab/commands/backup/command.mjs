/** @type {import('../command.ts').Command} */
export default {
  details: "It has etcd and the lab's state too, and opens with age and tar.",
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'execLog'],
  extraOptions: [
    { flags: '--out <file>', help: 'default: a new file in ~/.local/share/andamio/backups' },
    { flags: '--key <file>', help: 'an age key; default: ~/.config/andamio/backup.key, which is created' },
    { flags: '--no-volumes', help: 'leave out the NFS export, the volumes on the nodes, and loaded images' },
  ],
  examples: [
    '                      everything; the lab keeps running',
    '--check               what would be in it, and its size',
    '--out lab.tar.age     choose the file',
  ],
  exits: [0, 2, 64, 65, 69, 70, 75, 130],
  async run({ options: { values, extra }, onLab }) {
    const { backup } = await import('./backup.ts')
    return onLab({}, () => [
      backup({ out: values.out, key: values.key, volumes: extra.volumes !== false, concludes: true }),
    ])
  },
}
