/** @type {import('../command.ts').Command} */
export default {
  details: 'Replaces the cluster and its volumes, and builds what is missing as up does.',
  uses: [
    'inventory',
    'source',
    'check',
    'yes',
    'forks',
    'acceptNewHostKeys',
    'takeOver',
    'verbose',
    'json',
    'junit',
    'html',
    'execLog',
  ],
  args: [{ name: 'file', help: 'a file that backup has written' }],
  extraOptions: [
    { flags: '--key <file>', help: 'its age key; default: ~/.config/andamio/backup.key' },
    { flags: '--no-volumes', help: 'leave the NFS export and the volumes on the nodes as they are' },
    {
      flags: '--snapshot <name>',
      help: 'take etcd from this snapshot on a host, and leave the volumes as they are',
    },
  ],
  examples: [
    'lab.tar.age --check     verify the file, and show what would be lost',
    "lab.tar.age             asks for the lab's name first, if it has hosts",
  ],
  async run({ options: { args, values, extra }, onLab }) {
    const { restoreSteps } = await import('./restore-steps.ts')
    const { key, snapshot } = values
    const choice = { file: args.file ?? '', key, snapshot, volumes: extra.volumes !== false }
    // Repeating an interrupted restore would replace newer data.
    return onLab({ completedBy: 'up' }, lab => restoreSteps(choice, lab))
  },
}
