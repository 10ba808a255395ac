/** @type {import('../command.ts').Command} */
export default {
  details:
    'Runs the plan, up, verify, a second up, stop, up and down, and writes a report. The hosts are removed after a failure too.',
  uses: [],
  extraOptions: [
    { flags: '-i, --inventory <name|path>', help: 'the inventory to copy; its own lab is left alone', required: true },
    { flags: '--out <file>', help: "the report, in Markdown, which must not exist yet; default: the test lab's name" },
    { flags: '-y, --yes', help: 'do not ask before hosts are created' },
  ],
  examples: [
    '--inventory ec2                          names the price, and asks first',
    '--inventory docker --yes --out smoke.md  in a CI',
  ],
  exits: [0, 64, 70, 130],
  run: async ({ options }) => (await import('./smoke.ts')).smoke(options),
}
