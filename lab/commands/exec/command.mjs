/** @type {import('../command.ts').Command} */
export default {
  details: 'It runs as root, and equal outputs are printed once.',
  uses: ['inventory', 'forks', 'acceptNewHostKeys', 'json', 'execLog'],
  args: [{ name: 'hosts', help: 'a group, a host, or a pattern such as workers,!worker3' }],
  rest: { name: 'command', help: 'a program with its arguments, or a shell script as one argument' },
  extraOptions: [
    { flags: '-u, --user <name>', help: 'run it as this user' },
    { flags: '--timeout <seconds>', help: 'end it after this time (default: 120)' },
  ],
  examples: [
    'all -- uname -r                     exits 0 if it succeeds on every host',
    "workers -- 'df -h / | tail -n 1'    one argument is a shell script",
    'db --user postgres -- psql -l       as another user',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { args, rest, values }, onLab }) {
    const { exec } = await import('./exec.ts')
    return onLab({ readOnly: true, passesChange: true, patienceSeconds: 3 }, () => [
      exec(args.hosts ?? '', rest, values),
    ])
  },
}
