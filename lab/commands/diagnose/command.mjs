/** @type {import('../command.ts').Command} */
export default {
  details: 'They are those of hosts, nodes and pods. Secrets are masked.',
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [{ flags: '--out <file>', help: 'default: andamio-LAB-diagnose.tar.gz in this folder' }],
  examples: ['                     into this folder', '--out /tmp/lab.tgz   to a file of yours, 0600'],
  exits: [0, 64, 69, 70, 130],
  async run({ options: { values }, onLab }) {
    const { diagnose } = await import('./diagnose.ts')
    return onLab({ readOnly: true, patienceSeconds: 10 }, () => [diagnose(values.out)])
  },
}
