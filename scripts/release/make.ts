/** Makes a release of the current commit: `npm run release`. Needs root and `source .ci/install`. Publishes nothing. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { installRelease } from '../../test/support/release.ts'
import { project } from '../../test/support/run-playbook.ts'
import { writeFixtures } from './fixtures.ts'
import { checkReadiness, fixturesFolder, releasesPage } from './readiness.ts'

const command = new Command('npm run release --')
  .description('Write the package, the mirror archive and their checksums to dist/, and the compatibility fixtures.')
  .option('--check', 'only say whether this commit may be released')
  .option('--pending', "only list the gate's tests that have yet to pass on this commit")
  .addOption(new Option('--fixtures-of <commit>', 'only write the fixtures, for an earlier release').conflicts('check'))
  .parse()
const { check, pending, fixturesOf } = command.opts<{ check?: boolean; pending?: boolean; fixturesOf?: string }>()

/** Works in a clean copy of the commit, so that no ignored file enters the release. The mirror comes from the cache. */
async function makeRelease(commit: string, version?: string): Promise<void> {
  const scratch = mkdtempSync(join(tmpdir(), 'andamio-release-'))
  const [checkout, fixtures] = [join(scratch, 'andamio'), join(scratch, 'fixtures')]
  try {
    console.log(`Installing ${commit}`)
    await installRelease(commit, checkout)
    await writeFixtures(checkout, fixtures)
    if (version) writeArtifacts(checkout, version)
    // Last, because a commit with fixtures counts as released.
    cpSync(fixtures, join(project, fixturesFolder, commit), { recursive: true })
    console.log(`Commit ${fixturesFolder}/${commit}, and name it in the release's row of ${releasesPage}.`)
    console.log("It replaces the previous release's folder, as CONTRIBUTING.md describes.")
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

function writeArtifacts(checkout: string, version: string): void {
  const out = join(project, 'dist', version)
  rmSync(out, { recursive: true, force: true })
  mkdirSync(out, { recursive: true })
  const options = { cwd: checkout, stdio: 'inherit' } as const
  execFileSync('npm', ['pack', '--silent', '--pack-destination', out], options)
  execFileSync(
    process.execPath,
    [
      'playbooks/lib/cli.mjs',
      'mirror',
      '--export',
      join(out, `andamio-mirror-${version}.tar`),
      '--inventory',
      'scripts/release/archive.yaml',
    ],
    options,
  )
  const sums = execFileSync('sha256sum', readdirSync(out), { cwd: out })
  writeFileSync(join(out, 'SHA256SUMS'), sums)
  console.log(`dist/${version}/SHA256SUMS:\n${sums}`)
}

/** A folder of fixtures is named by a commit's hash, and never changes. */
function resolveUnrecorded(revision: string): string {
  const args = ['rev-parse', '--quiet', '--verify', '--short=8', `${revision}^{commit}`]
  const commit = spawnSync('git', args, { cwd: project, encoding: 'utf8' }).stdout.trim()
  if (!commit) command.error(`${revision} is no commit.`)
  const recorded = readdirSync(join(project, fixturesFolder)).find(release => commit.startsWith(release))
  if (recorded) command.error(`${fixturesFolder}/${recorded} exists already.`)
  return commit
}

if (fixturesOf) await makeRelease(resolveUnrecorded(fixturesOf))
else {
  const readiness = checkReadiness(project)
  const { version, commit } = readiness
  const blockers = pending ? readiness.unprepared : readiness.blockers
  if (blockers.length > 0) command.error([`${commit} cannot be released:`, ...blockers].join('\n- '))
  if (pending) for (const line of readiness.pending) console.log(line)
  else if (check) console.log(`${commit} may be released as ${version}.`)
  else await makeRelease(commit, version)
}
