// Whether a checkout may be released.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readResults } from '../../test/support/catalog.ts'

export interface Readiness {
  readonly version: string
  readonly commit: string
  readonly blockers: readonly string[]
  /** The blockers that running tests cannot remove. */
  readonly unprepared: readonly string[]
  /** The lines of the gate, without the tests that have passed on this commit. */
  readonly pending: readonly string[]
}

export const fixturesFolder = 'playbooks/fixtures/releases'
export const releasesPage = 'docs/reference/compatibility.md'
const resultsFile = 'docs/test-results.jsonl'

/**
 * Cases that have passed one by one do not make up for a whole run that failed. A trial of a release's files can only be
 * repeated after they have been made again.
 */
const isBinding = (call: string): boolean => !call.includes(' -t ') && !call.startsWith('demonstration ')

export function checkReadiness(checkout: string): Readiness {
  const read = (path: string): string => readFileSync(join(checkout, path), 'utf8')
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: checkout, encoding: 'utf8' }).trimEnd()
  const { version } = JSON.parse(read('package.json'))
  const releases = readdirSync(join(checkout, fixturesFolder))
  // Results are committed after the commit that they name, and nothing else may be.
  const tested = git('log', '-1', '--format=%H', '--', `:!${resultsFile}`)
  const isReleased = (commit: string) =>
    [tested, ...git('rev-list', `${tested}..HEAD`).split('\n')].some(hash => hash.startsWith(commit))
  const results = readResults(checkout)
  const unprepared: string[] = []

  const changes = git('status', '--porcelain', '--', `:!${resultsFile}`)
  if (changes) unprepared.push(`Commit or remove these changes:\n${changes}`)
  if (/^## (.*)/m.exec(read('CHANGELOG.md'))?.[1] !== version)
    unprepared.push(`CHANGELOG.md must begin with a section "## ${version}", the version of package.json.`)
  if (/^Not released yet/m.test(read('CHANGELOG.md'))) unprepared.push('Remove "Not released yet." from CHANGELOG.md.')
  if (!read(releasesPage).includes(`\n| ${version} |`)) unprepared.push(`Add a row for ${version} to ${releasesPage}.`)
  if (releases.some(release => JSON.parse(git('show', `${release}:package.json`)).version === version))
    unprepared.push(`${version} is released already. Raise it: npm version minor --no-git-tag-version`)

  function findFault(call: string): string | undefined {
    const run = results.find(one => one.call === call)
    if (!run) return 'has no result'
    if (!run.isSuccess) return 'has failed'
    return isReleased(run.commit) ? undefined : `ran on ${run.commit}, which is not the commit to release`
  }

  // Tests on one line share a lab.
  const lines = read('scripts/release/tests.txt')
    .trim()
    .split('\n')
    .map(line => line.split(','))
  const failed = results.filter(({ call, isSuccess }) => !isSuccess && isBinding(call)).map(({ call }) => call)
  const unproven = [...new Set([...lines.flat(), ...failed])].filter(findFault)
  const blockers = [
    ...unprepared,
    ...(git('status', '--porcelain', '--', resultsFile) ? [`Commit ${resultsFile}.`] : []),
    ...unproven.map(call => `${call} ${findFault(call)}. Run: npm run e2e -- ${call}`),
  ]
  const pending = lines.map(calls => calls.filter(findFault).join(',')).filter(Boolean)
  return { version, commit: git('rev-parse', '--short=8', 'HEAD'), blockers, unprepared, pending }
}
