/** Makes a release of the current commit: `npm run release`. Needs root and `source .ci/install`. Publishes nothing. */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { installRelease } from '../test/support/release.ts'
import { project } from '../test/support/run-playbook.ts'
import { writeFixtures } from './fixtures.ts'
import { checkReadiness, fixturesFolder } from './readiness.ts'

const command = new Command('npm run release --')
  .description('Write the package, the mirror archive and their checksums to dist/, and the compatibility fixtures.')
  .option('--check', 'only say whether this commit may be released')
  .option('--fixtures-of <commit>', 'only write the fixtures, for an earlier release')
  .parse()
const { check, fixturesOf } = command.opts<{ check?: boolean; fixturesOf?: string }>()

/** Works in a clean copy of the commit, so that no ignored file of this checkout enters the release. */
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
    console.log(`Commit ${fixturesFolder}/${commit}, with its row in docs/reference/compatibility.md.`)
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
    ['scripts/mirror.mjs', '--export', join(out, `andamio-mirror-${version}.tar`)],
    options,
  )
  const sums = execFileSync('sha256sum', readdirSync(out), { cwd: out })
  writeFileSync(join(out, 'SHA256SUMS'), sums)
  console.log(`dist/${version}/SHA256SUMS:\n${sums}`)
}

if (fixturesOf) await makeRelease(fixturesOf)
else {
  const { version, commit, blockers, earlier } = checkReadiness(project)
  if (blockers.length > 0) command.error([`${commit} cannot be released:`, ...blockers].join('\n- '))
  if (check) console.log(`${commit} may be released as ${version}.`)
  else await makeRelease(commit, version)
  for (const run of earlier) console.log(`The product has changed since ${run.call} passed on ${run.commit}.`)
}
