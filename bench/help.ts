/**
 * Compares the time of `--help` with a release's, in alternating runs. Needs an idle machine; half a minute.
 *
 *   npx tsx bench/help.ts RELEASE_FOLDER     a checkout after `npm ci`
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { project } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const [release = assert.fail('Give the folder of a release.')] = process.argv.slice(2)
const pairs = 21

function measure(checkout: string, args: readonly string[]): Sample {
  const began = performance.now()
  execFileSync(process.execPath, ['playbooks/lib/cli.mjs', ...args], { cwd: checkout })
  return { seconds: (performance.now() - began) / 1000 }
}

const cells = Object.entries({ 'help-all': ['--help'], 'help-up': ['up', '--help'] }).map(([cell, args]) => {
  const measurePair = () => ({ andamio: measure(project, args), release: measure(release, args) })
  // The first runs bundle the sources, and fill V8's cache.
  const runs = Array.from({ length: 2 + pairs }, measurePair).slice(2)
  const samples = { andamio: runs.map(run => run.andamio), release: runs.map(run => run.release) }
  const title = `\`andamio ${args.join(' ')}\``
  const ratio = medianSeconds(samples.andamio) / medianSeconds(samples.release)
  console.log(`${title}: ${ratio.toFixed(2)} times the release`)
  return { cell, title, commit: currentCommit(), samples }
})
await saveResults({ cells })
await writePerformancePage()
