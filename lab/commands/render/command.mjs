/** @type {import('../command.ts').Command} */
export default {
  details: 'They have your image names, the addresses of this lab, and no Secrets. Notes go to stderr.',
  uses: ['inventory'],
  args: [{ name: 'app', help: 'an app of the inventory (default: all)', required: false }],
  extraOptions: [{ flags: '--out <folder>', help: 'write files there, with the notes in NOTES.txt' }],
  examples: ['shop | kubectl apply -f -   apply them by hand', 'shop --out handin           files to hand in'],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { args, values }, onLab }) {
    const { render } = await import('./render.ts')
    // It reads the apps itself, because it needs their entries and mistakes too.
    return onLab({ readOnly: true, quiet: true, ignoresApps: true }, () => render(args.app || undefined, values.out))
  },
}
