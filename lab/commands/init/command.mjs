import { listBuiltinInventories } from '../../../engine/play/arguments/option-list.mjs'

/** @type {import('../command.ts').Command} */
export default {
  details:
    "It finds the project's manifests and Dockerfiles, or converts its Compose file. On a terminal, it asks what they leave open.",
  uses: [],
  args: [{ name: 'folder', help: 'the project', required: false, default: '.' }],
  extraOptions: [
    {
      flags: '--from <inventory>',
      help: 'take the hosts of this inventory; by default as few as the app needs, local or in Docker as `up` chooses',
      // The kubeadm inventory deploys no apps.
      choices: listBuiltinInventories().filter(name => name !== 'kubeadm'),
    },
    { flags: '--compose', help: 'convert the Compose file into k8s/, even if the project has manifests elsewhere' },
    { flags: '--helm <command>', help: "install the project's chart as this `helm install` command does" },
    { flags: '--out <file>', help: 'the file to write, which must not exist yet', default: 'andamio.yaml' },
    { flags: '--json', help: 'print each guess as a line of JSON, and all else on stderr' },
  ],
  examples: [
    '                         for the project in this folder',
    '--from single            with one local host; small: in a Docker of 4 GiB',
    '--from ec2               with hosts on AWS',
    '../shop --out shop.yaml  for another folder',
  ],
  exits: [0, 64, 130],
  run: async ({ options }) => (await import('./init.ts')).init(options),
}
