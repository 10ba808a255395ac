const building = ['source', 'check', 'prune']

/** @type {import('../command.ts').Command} */
export default {
  details: 'Also the kernel and the host image; each is built once.',
  uses: [],
  extraOptions: [
    {
      flags: '--source <source>',
      help: 'source of the packages and images',
      choices: ['mirror', 'upstream'],
      default: 'mirror',
    },
    { flags: '-C, --check', help: 'list what is missing (with --prune, what would be removed), and change nothing' },
    { flags: '--prune', help: "remove Go's caches and the earlier parts that no lab uses, instead of building" },
    { flags: '--refresh', help: "build the parts that contain Debian's packages again", conflicts: building },
    {
      flags: '--export <file>',
      help: 'write the mirror and the built images to an archive',
      conflicts: [...building, 'refresh', 'import'],
    },
    {
      flags: '--import <file>',
      help: 'add the contents of such an archive to the cache',
      conflicts: [...building, 'refresh'],
    },
    {
      flags: '-i, --inventory <name|file>',
      help: 'the lab that the archive is for (default: $ANDAMIO_INVENTORY, else local)',
    },
  ],
  examples: [
    '                  build what is missing; a second call does nothing',
    '--check           list what is missing',
    '--export lab.tar  build all that the lab needs, images too, and write it to one file',
    '--import lab.tar  take it from that file, without Go or a compiler',
    "--refresh         take Debian's updates, for hosts and images that are made afterwards",
    '--prune --check   list what earlier versions have left, and its size',
  ],
  exits: [0, 2, 64, 70, 130],
  run: async call => (await import('./mirror.ts')).manageMirror(call),
}
