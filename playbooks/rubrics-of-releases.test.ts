// The rubrics are those that a release shipped, and a teacher's own. Its `grade` wrote the results, against a real
// API server, and collected them.
import { readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { expect, test } from 'vitest'
import { collectResults } from '../course/commands/grade/collect.ts'
import { loadRubric } from '../course/commands/grade/rubric.ts'
import { fixtureOf, listReleasesWith } from '../lab/testing/releases.ts'

/** No cell of these files has a comma. Later releases may add columns. */
function readRows(csv: string): readonly object[] {
  const [head = [], ...rows] = csv
    .trim()
    .split(/\r?\n/)
    .map(line => line.split(','))
  return rows.map(row => Object.fromEntries(head.map((column, index) => [column, row[index]])))
}

const rubrics = listReleasesWith('rubrics').flatMap(release =>
  readdirSync(fixtureOf(release, 'rubrics')).map(file => [basename(file, '.yaml'), release] as const),
)

test.each(rubrics)('the rubric %s of %s loads, and its results keep their points', async (name, release) => {
  const fixture = (path: string): string => fixtureOf(release, path)
  const { csv, leftOut } = await collectResults(
    fixture(`results/${name}`),
    await loadRubric(fixture(`rubrics/${name}.yaml`)),
  )
  expect(leftOut).toEqual([])
  expect(readRows(csv)).toMatchObject(readRows(readFileSync(fixture(`results/${name}.csv`), 'utf8')))
})
