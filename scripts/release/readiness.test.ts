import { execFileSync } from 'node:child_process'
import { beforeEach, expect, test } from 'vitest'
import { type Files, writeFiles } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { checkReadiness, fixturesFolder, releasesPage } from './readiness.ts'

suiteNeeds('git')
const cwd = useEmptyFolder()

function commit(files: Files): string {
  writeFiles(cwd, files)
  const script =
    'git init -qb main; git add .; git -c user.name=test -c user.email= commit -qm test; git rev-parse HEAD'
  return execFileSync('sh', ['-ec', script], { cwd, env: { PATH: process.env.PATH }, stdio: 'pipe' })
    .toString()
    .slice(0, 8)
}
const versioned = (version: string) => ({
  'package.json': JSON.stringify({ version }),
  'CHANGELOG.md': `## ${version}`,
  [releasesPage]: `| release |\n| ${version} |`,
})
const result = (differing = {}) => ({
  'docs/test-results.jsonl': JSON.stringify({ call: 'lab root', commit: tested, isSuccess: true, ...differing }),
})

const commitAndTest = (files: Files) => commit(result({ commit: commit(files) }))

let [released, tested] = ['', '']
beforeEach(() => {
  released = commit({ ...versioned('1.0.0'), 'scripts/release/tests.txt': 'lab root\n' })
  tested = commit({ ...versioned('1.1.0'), [`${fixturesFolder}/${released}/surface.json`]: '{}' })
  commit(result())
})

test('accepts the tested commit with its results', () => {
  expect(checkReadiness(cwd)).toMatchObject({ version: '1.1.0', blockers: [] })
})

test('refuses a test outside the gate whose last whole run failed', () => {
  const runs = [
    {},
    { call: 'stacks', isSuccess: false },
    { call: 'stacks -t a' },
    { call: 'site -t b', isSuccess: false },
    { call: 'demonstration dist/1.1.0', isSuccess: false },
  ]
  commit({ 'docs/test-results.jsonl': runs.flatMap(run => Object.values(result(run))).join('\n') })
  expect(checkReadiness(cwd).blockers).toEqual(['stacks has failed. Run: npm run e2e -- stacks'])
})

test('the gate resumes with the tests that have not passed, also before their results are committed', () => {
  const gated = commit({ 'scripts/release/tests.txt': 'ec2 20\nbackup,drains,logs\nqemu\n' })
  const runs = [{ call: 'ec2 20' }, { call: 'backup', isSuccess: false }, { call: 'drains' }]
  const lines = runs.flatMap(run => Object.values(result({ commit: gated, ...run })))
  writeFiles(cwd, { 'docs/test-results.jsonl': lines.join('\n') })
  expect(checkReadiness(cwd)).toMatchObject({ unprepared: [], pending: ['backup,logs', 'qemu'] })
  expect(checkReadiness(cwd).blockers).toContain('Commit docs/test-results.jsonl.')
  commit({ 'README.md': 'Tests type the commands of the manual.' })
  expect(checkReadiness(cwd).pending).toEqual(['ec2 20', 'backup,drains,logs', 'qemu'])
})

test.each<[string, () => unknown]>([
  ['?? new.ts', () => writeFiles(cwd, { 'new.ts': '' })],
  ['a section "## 1.1.0"', () => commitAndTest({ 'CHANGELOG.md': '## Unreleased\n## 1.0.0' })],
  ['Not released yet', () => commitAndTest({ 'CHANGELOG.md': '## 1.1.0\nNot released yet. To do' })],
  ['Add a row for 1.1.0', () => commitAndTest({ [releasesPage]: '| release |\n| 1.0.0 |' })],
  ['1.0.0 is released already', () => commitAndTest(versioned('1.0.0'))],
  ['has failed', () => commit(result({ isSuccess: false }))],
  ['has no result', () => commit(result({ call: 'lab root -t one' }))],
  ['quick has no result', () => commitAndTest({ 'scripts/release/tests.txt': 'lab root,quick' })],
  ['not the commit to release', () => commit(result({ commit: released }))],
  ['not the commit to release', () => commit({ 'engine/fix.ts': '' })],
  ['with edits', () => commit(result({ commit: `${tested} with edits` }))],
])('refuses: %s', (reason, spoil) => {
  spoil()
  expect(checkReadiness(cwd).blockers).toEqual([expect.stringContaining(reason)])
})
