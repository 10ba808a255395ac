/** @type {import('../command.ts').Command} */
export default {
  details: 'Changes nothing; exits 0 if nothing differs, else 2.',
  uses: [
    'inventory',
    'limit',
    'only',
    'skip',
    'var',
    'source',
    'diff',
    'forks',
    'verbose',
    'json',
    'junit',
    'html',
    'execLog',
  ],
  extraOptions: [{ flags: '-q, --quiet', help: 'print nothing if nothing differs, so that cron sends no mail' }],
  examples: [
    '                                 one line per difference, with its host',
    '--inventory my.yaml --quiet      for cron: output only if something differs or cannot be checked',
    '--junit drift.xml                for CI: each difference is a failed test, and an annotation on GitHub',
  ],
  exits: [0, 2, 64, 65, 69, 70, 130],
  run: ({ onLab }) => onLab({ readOnly: true, report: 'drift', patienceSeconds: 10 }, lab => lab.stepsFor('survey')),
}
