import { calledAs } from '../../../engine/inventory/called-as.mjs'

/** @type {import('../command.ts').Command} */
export default {
  details: 'It reads files in INI or YAML, and folders of them, and writes one for `provider: static`.',
  uses: [],
  rest: { name: 'files', help: 'files or folders, later ones win', required: true },
  extraOptions: [
    { flags: '--lab <name>', help: 'name of the lab', default: 'own' },
    { flags: '--group <from=to>', help: "rename a group of Ansible's; repeat for more", repeats: true },
    { flags: '--out <file>', help: 'write it to this file, which must not exist yet' },
  ],
  examples: [
    'hosts.ini                                        show the inventory that it makes',
    `hosts.ini --out my.yaml                          write it; then: ${calledAs('up')} --inventory my.yaml --check`,
    'site/ --group masters=control-plane --group nodes=workers    a folder, whose groups get the names of the lab',
  ],
  exits: [0, 64],
  run: async ({ options }) => (await import('./import.ts')).importAnsible(options),
}
