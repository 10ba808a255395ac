/** @type {import('../../../lab/commands/command.ts').Command} */
export default {
  details: 'Also gives hints, judges the repair, or undoes the fault.',
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'execLog'],
  args: [{ name: 'what', help: 'the name of a drill, or list (default), random, hint, judge, undo', required: false }],
  examples: [
    '                   list the drills',
    'kubelet --check    what this drill would break',
    "random             inject one without telling which; asks for the lab's name first",
    'hint               one more hint; the third is the repair',
    'judge              exits 0 and ends the drill if the lab is repaired',
    'undo               remove the fault, also of an interrupted drill',
  ],
  exits: [0, 2, 64, 65, 69, 70, 75, 130],
  async run({ options: { args }, onLab }) {
    const { drill } = await import('./drill.ts')
    return onLab({}, () => [drill(args.what || 'list')])
  },
}
