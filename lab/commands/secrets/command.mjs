/** @type {import('../command.ts').Command} */
export default {
  details: 'Opens it in $VISUAL or $EDITOR, and keeps it encrypted with age.',
  uses: [],
  args: [
    { name: 'action', help: 'what to do', choices: ['edit'] },
    { name: 'file', help: 'a file that ends in .age; it is created if need be, and so is your key' },
  ],
  examples: ['edit secrets.age    in an inventory, a variable then is { secret: secrets.age#NAME }'],
  exits: [0, 64, 70],
  async run({ options: { args }, io }) {
    const { editSecrets } = await import('./edit.ts')
    io.stdout.write(`${await editSecrets(args.file ?? '')}\n`)
    return 0
  },
}
