import { writeSync } from 'node:fs'

/** @type {import('../command.ts').Command} */
export default {
  // If this help is evaluated by mistake, the first parenthesis stops the shell.
  details: 'Type (in bash or zsh) `eval "$(andamio env)"`, with npx unless andamio is on your PATH.',
  uses: ['inventory'],
  extraOptions: [
    { flags: '-u, --unset', help: 'undo it' },
    { flags: '-q, --quiet', help: 'name the lab only if something is wrong' },
  ],
  examples: [
    '                        the lab that up would build or repair',
    '--inventory practice    another lab',
    '--unset                 your own PATH and KUBECONFIG again',
  ],
  exits: [0, 64, 69, 70, 130],
  run: async call => (await import('./shell-commands.ts')).printShellCommands(call),
  // `eval ''` would succeed, and the next command would address the lab that the terminal had before.
  onExit(status) {
    try {
      if (status !== 0 && !process.stdout.isTTY) writeSync(process.stdout.fd, `(exit ${status})\n`)
    } catch {
      // The reader has closed stdout.
    }
  },
}
