/**
 * Compares `andamio kubectl get nodes` with a release's, in alternating runs. Needs an idle machine with a running lab;
 * half a minute. Run it as the lab's owner, with `npm ci` done in the release's folder. Both use the kubectl on the PATH,
 * if there is one. `npm run e2e -- practice COMMIT` runs it without one.
 *
 *   npx tsx bench/kubectl.ts RELEASE_FOLDER INVENTORY
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { project } from '../test/support/run-playbook.ts'
import { median } from './results.ts'

const [release, inventory] = process.argv.slice(2)
assert(release && inventory, 'Give the folder of a release, and an inventory.')
const args = ['kubectl', '--inventory', inventory, 'get', 'nodes']

function measure(checkout: string): number {
  const began = performance.now()
  execFileSync(process.execPath, [join(checkout, 'playbooks/lib/cli.mjs'), ...args])
  return Math.round(performance.now() - began) / 1000
}

// The first runs bundle the sources, and fill the caches.
const seconds = Array.from({ length: 9 }, () => ({ andamio: measure(project), release: measure(release) })).slice(2)
const ratio = median(seconds.map(run => run.andamio)) / median(seconds.map(run => run.release))
console.log(
  JSON.stringify(
    { cpus: `${cpus().length} × ${cpus()[0]?.model}`, node: process.version, seconds, ratio },
    undefined,
    2,
  ),
)
