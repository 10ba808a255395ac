/** @type {import('../command.ts').Command} */
export default {
  details: 'Exits 0 only if the lab works.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['                      the lab of the default inventory', '--inventory my.yaml   of another inventory'],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ onLab }) {
    const { remindOfDefects } = await import('../../migrations/06-known-defects.ts')
    const { status } = await import('./status.ts')
    return onLab({ readOnly: true, patienceSeconds: 3 }, async lab => {
      // Listed now, so that the secrets of the playbook's roles are decrypted.
      const plays = await lab.stepsFor('health')
      return [remindOfDefects(), status(() => plays)]
    })
  },
}
