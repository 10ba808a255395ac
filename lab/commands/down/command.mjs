/** @type {import('../command.ts').Command} */
export default {
  details: 'That is hosts, disks, network, and everything on them. Backups and the mirror are kept.',
  uses: ['inventory', 'limit', 'check', 'yes', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  extraOptions: [
    { flags: '--uninstall', help: 'on existing hosts: remove what up has installed, and keep exported data' },
    { flags: '--orphans', help: 'remove the hosts of a lab of this name whose state folder is lost' },
  ],
  examples: [
    '              asks for the name of the lab first',
    '--yes         does not ask',
    '--check       what would be removed',
    '--uninstall   with provider: static',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
  async run({ options: { extra }, onLab }) {
    const { downSteps } = await import('./down.ts')
    const { recoverOrphans } = await import('./orphans.ts')
    const recover = recoverOrphans(extra.orphans === true)
    return onLab({ ignoresApps: true, recap: true, recover }, () => downSteps({ hostsStay: extra.uninstall === true }))
  },
}
