/** @type {import('../command.ts').Command} */
export default {
  details: 'It has a configuration file, and a service that restarts when that changes.',
  uses: [],
  args: [
    { name: 'kind', help: 'what to write', choices: ['role'] },
    { name: 'name', help: 'name of the role' },
  ],
  examples: ['role web    write roles/web/role.mjs'],
  exits: [0, 64],
  run: async ({ options }) => (await import('./new-role.ts')).writeRole(options.args.name ?? ''),
}
