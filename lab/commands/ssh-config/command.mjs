/** @type {import('../command.ts').Command} */
export default {
  details: 'It has the running hosts, with their keys, host keys and jump hosts.',
  uses: ['inventory'],
  extraOptions: [{ flags: '--ansible', help: 'print an Ansible inventory with the same settings, and the groups' }],
  examples: [
    '> lab.ssh               then: scp -F lab.ssh notes.txt worker1:',
    '--ansible > hosts.yml   then: ansible-playbook -i hosts.yml site.yml',
  ],
  exits: [0, 64, 69, 70, 130],
  async run({ options: { extra }, onLab }) {
    const { sshConfig } = await import('./ssh-config.ts')
    return onLab({ readOnly: true, quiet: true }, () => [sshConfig({ ansible: extra.ansible === true })])
  },
}
