/** @type {import('../command.ts').Command} */
export default {
  details: 'Shows their provider, state and inventory.',
  uses: [],
  extraOptions: [{ flags: '--json', help: 'print one JSON object for each lab' }],
  examples: ['          a table', '--json    one object for each lab'],
  exits: [0, 64, 70],
  async run({ options: { extra }, io }) {
    const { formatLabs, surveyLabs } = await import('./list.ts')
    const labs = await surveyLabs()
    const lines = extra.json ? labs.map(lab => JSON.stringify(lab)) : formatLabs(labs)
    for (const line of lines) io.stdout.write(`${line}\n`)
    return 0
  },
}
