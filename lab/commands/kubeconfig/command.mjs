/** @type {import('../command.ts').Command} */
export default {
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [
    { flags: '--merge', help: 'add a context to ~/.kube/config or $KUBECONFIG, and make it current' },
    { flags: '--out <file>', help: "where to; never over a kubeconfig that is not this lab's" },
    { flags: '--reset', help: 'reset the contexts, users and namespace of the command kubectl' },
  ],
  examples: [
    '--merge                  for kubectl, Helm and k9s; down removes the context',
    '                         into the folder of the lab',
    '--out ~/lab.kubeconfig   to a file of yours',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { values, extra }, onLab }) {
    const { kubeconfig, resetKubectl } = await import('../../steps/access/login.ts')
    const { merge, reset } = extra
    return onLab({ readOnly: true, ignoresApps: true }, () => [
      ...(reset ? [resetKubectl()] : []),
      ...(!reset || merge || values.out ? [kubeconfig(values.out, { merge: merge === true })] : []),
    ])
  },
}
