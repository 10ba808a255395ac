/**
 * Times everyday commands on a small lab, alternating this checkout and a release. Needs root and an idle machine.
 * With `KEEP_LAB=FOLDER`, it uses the small lab that the end-to-end tests have kept there, and keeps it.
 *
 *   npx tsx bench/everyday.ts RELEASE_FOLDER [--rounds 5] [--restarts 3]     a checkout after `npm ci`; 15 minutes
 */
import assert from 'node:assert'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { TestLab } from '../test/support/lab.ts'
import { changedIds, type PlaybookResult, project, startCommand } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, type ScenarioResult, saveResults } from './results.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '5' }, restarts: { type: 'string', default: '3' } },
})
const [release] = positionals
assert(release, 'Missing argument: RELEASE_FOLDER')
const checkouts = { release: resolve(release), andamio: project }
type Version = keyof typeof checkouts

const { KEEP_LAB } = process.env
const lab = new TestLab({ name: 'small', folder: KEEP_LAB && resolve(KEEP_LAB, 'small') })
const commit = currentCommit()

const defineRow = (name: string, title: string) =>
  ({
    cell: `everyday-${name}`,
    title,
    commit,
    samples: { andamio: [] as Sample[], release: [] as Sample[] },
  }) satisfies ScenarioResult
const rows = {
  up: defineRow('up', 'converged `up`'),
  check: defineRow('check', 'converged `up --check`'),
  flag: defineRow('flag', '`up` with a changed flag of the API server'),
  outage: defineRow('outage', '`up --check` with the API server down'),
}

async function up(version: Version, flag: '--yes' | '--check', exit = 0): Promise<PlaybookResult> {
  const command = ['env', '-C', checkouts[version], 'node', 'playbooks/up.mjs', '--json', '--inventory', lab.inventory]
  const result = await startCommand(version, [...command, flag], lab.env).done
  assert.equal(result.exit, exit, `exit status of up ${flag} by ${version}`)
  return result
}

function record(row: keyof typeof rows, version: Version, { seconds }: PlaybookResult): void {
  rows[row].samples[version].push({ seconds })
}

async function measureConverged(version: Version): Promise<void> {
  let converged = await up(version, '--yes')
  // The first run after switching versions may change a few resources.
  if (changedIds(converged).length > 0) converged = await up(version, '--yes')
  assert.deepEqual(changedIds(converged), [])
  record('up', version, converged)
  record('check', version, await up(version, '--check'))
}

let eventMinutes = 60

async function measureFlag(version: Version): Promise<void> {
  // After an outage of the API, the kubelet's watches back off for up to a minute, which would delay the next run.
  await lab.on('cp', 'systemctl restart kubelet')
  for (const settling of ['andamio', version] as const) await up(settling, '--yes')
  await lab.extend({ vars: { 'control-plane': { apiServerFlags: { 'event-ttl': `${++eventMinutes}m` } } } })
  const changed = await up(version, '--yes')
  assert(changedIds(changed).includes('cp static-pods cp'), 'the API server has restarted')
  record('flag', version, changed)
}

async function measureOutage(): Promise<void> {
  await lab.on('cp', 'systemctl stop kubelet; kill -9 $(pidof kube-apiserver)')
  try {
    for (let run = 0; run < minRounds; run++) record('outage', 'andamio', await up('andamio', '--check', 3))
  } finally {
    await lab.on('cp', 'systemctl start kubelet')
  }
}

const alternate = (rounds: string): readonly Version[] =>
  Array.from({ length: Number(rounds) }, () => ['release', 'andamio'] as const).flat()
try {
  await up('andamio', '--yes')
  // A restart keeps the hosts busy for a while, so the converged runs come first.
  for (const version of alternate(values.rounds)) await measureConverged(version)
  for (const version of alternate(values.restarts)) await measureFlag(version)
  await measureOutage()
} finally {
  await lab.rewrite()
  await lab.end()
}

const cells = Object.values(rows).filter(({ samples }) => samples.andamio.length > 0)
for (const row of cells) {
  const [other, runs] =
    row === rows.outage ? ['a converged check', rows.check.samples.andamio] : ['the release', row.samples.release]
  const seconds = medianSeconds(row.samples.andamio)
  process.stdout.write(
    `${row.title}: ${seconds.toFixed(1)} s, ${(seconds / medianSeconds(runs)).toFixed(2)} times ${other}\n`,
  )
}
await saveResults({ cells })
await writePerformancePage()
