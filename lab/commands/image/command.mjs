/** @type {import('../command.ts').Command} */
export default {
  details: 'Pods use it under its name, on every node and with every pull policy. A build needs no Docker.',
  uses: ['inventory', 'yes', 'verbose', 'json', 'execLog'],
  args: [{ name: 'action', help: 'list (default), build, load or remove', required: false }],
  rest: { name: 'what', help: 'the folder to build, or the images or archives to load, or the images to remove' },
  extraOptions: [
    { flags: '-t, --tag <name>', help: 'build, load: the name for pods, such as hola or ana/broker:v1', repeats: true },
    { flags: '-f, --file <path>', help: 'build: the Dockerfile (default: the one in the folder)' },
    { flags: '--build-arg <name=value>', help: 'build: the value of an ARG (repeatable)', repeats: true },
    { flags: '--target <stage>', help: 'build: the stage to build' },
    { flags: '--no-cache', help: 'build: run every instruction again' },
  ],
  examples: [
    'build -t hola .         then: kubectl create deployment hola --image=hola',
    'load ana/broker:v1      from Docker or Podman on this machine',
    'load broker.tar         from docker save, or in the OCI layout',
    'list                    with digest, size and age',
    'remove hola             from the registry and the nodes',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
  async run({ options: { args }, onLab }) {
    const { manageImages } = await import('./image.ts')
    const readOnly = ['list', 'ls'].includes(args.action || 'list')
    return onLab({ readOnly, ignoresApps: true }, ({ options }) => manageImages(options))
  },
}
