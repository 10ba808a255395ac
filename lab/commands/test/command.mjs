/** @type {import('../command.ts').Command} */
export default {
  details: 'Creates the host, checks the role, runs it, compares the two, runs it again, and removes the host.',
  uses: [],
  args: [{ name: 'role', help: 'a file, a folder, a name under roles/, or an npm package' }],
  extraOptions: [
    {
      flags: '--provider <name>',
      help: 'default: docker; local on Linux without Docker or Podman',
      choices: ['docker', 'local'],
    },
    { flags: '--var <name=value>', help: 'set a variable of the role, in YAML (repeatable)', repeats: true },
    { flags: '--keep', help: 'do not remove the host; the next test of this role does' },
  ],
  examples: [
    'roles/web                    exits 0 if --check predicted the run, and a second run changed nothing',
    'roles/web --var port=8080    with another value of a variable',
    'roles/web --keep             keep the host, to look at it',
  ],
  exits: [0, 64, 69, 70, 75, 130],
  run: async ({ options }) => (await import('./test-role.ts')).testRole(options),
}
