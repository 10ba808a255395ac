const changingVerbs =
  `annotate apply autoscale certificate cordon cp create debug delete drain edit exec expose label patch
  pause replace restart resume run scale set taint uncordon undo`.split(/\s+/)

/** @type {import('../command.ts').Command} */
export default {
  details: 'Contexts, users and the namespace are kept for each lab; kubeconfig --reset resets them.',
  uses: ['inventory'],
  rest: { name: 'argument', help: 'passed to kubectl, including flags', flags: true },
  examples: [
    'get pods -A                  exits with the status of kubectl',
    'apply -f web.yaml            a file of this machine',
    'exec -it deploy/web -- sh    a shell in a pod',
    '--inventory ec2 get nodes    another lab',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { rest }, selectLab, onLab }) {
    const mode = { readOnly: true, quiet: true, ignoresApps: true }
    const options = await selectLab({ changesLab: rest.some(arg => changingVerbs.includes(arg)) })
    const { tryShortcut } = await import('./shortcut.ts')
    const status = await tryShortcut(options)
    if (status !== undefined) return status
    const { kubectl } = await import('./kubectl.ts')
    return onLab(mode, () => [kubectl(rest)], { options })
  },
}
