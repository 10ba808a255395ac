/** @type {import('../../../lab/commands/command.ts').Command} */
export default {
  details: 'Writes a self-reported result to hand in.',
  uses: ['inventory', 'yes'],
  args: [
    { name: 'rubric', help: 'a YAML file, or a shipped rubric: file-manager, kubeadm, etcd-restore', required: false },
  ],
  extraOptions: [
    { flags: '--student <name>', help: 'your name or id, for the result' },
    { flags: '--out <file>', help: 'write the result as JSON; with --collect, the CSV; with --submissions, a folder' },
    { flags: '--html <file>', help: 'write the result as a page' },
    { flags: '--junit <file>', help: 'write the result as a JUnit report' },
    { flags: '--disturb', help: 'include the checks that change the lab; asks first' },
    { flags: '--kubeconfig <file>', help: 'grade the objects of any cluster, without an inventory' },
    { flags: '--context <name>', help: 'with --kubeconfig: another than its current context' },
    { flags: '--namespace <name>', help: "grade this namespace, in place of the rubric's or default" },
    { flags: '--collect <folder>', help: 'join the results in a folder or ZIP into one CSV' },
    { flags: '--submissions <folder>', help: 'run and grade each project in a folder or ZIP, on a new lab' },
    { flags: '--time-limit <minutes>', help: 'with --submissions: for each one (default: 30)' },
    {
      flags: '--roster <file>',
      help: 'with --collect or --submissions: a CSV of the class; each of its students gets a row',
    },
    { flags: '--column <name>', help: 'with --roster: write only the points, into this column, for an import' },
    { flags: '--scale <maximum>', help: "with --column: scale the points to the gradebook's maximum" },
  ],
  examples: [
    'file-manager                                   the points of each check',
    'task.yaml --student Ana --out result.json      a result to hand in',
    'task.yaml --kubeconfig ~/.kube/config          on kind or minikube',
    'task.yaml --collect handed-in --out class.csv  a row for each result',
    'task.yaml --submissions handed-in --inventory single --out marks  a lab for each project',
  ],
  exits: [0, 3, 64, 69, 70, 75, 130],
  run: async call => (await import('./grade.ts')).grade(call),
}
