// The rubrics are those that 0.5.0 shipped, and the example of its guide. Its `grade` wrote the results, against a real
// API server, and collected them.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { collectResults } from '../lab/commands/grade/collect.ts'
import { loadRubric } from '../lab/commands/grade/rubric.ts'

const fixture = (name: string): string => fileURLToPath(new URL(`fixtures/releases/d3028871/${name}`, import.meta.url))

/** No cell of these files has a comma. Later releases may add columns. */
function readRows(csv: string): readonly object[] {
  const [head = [], ...rows] = csv
    .trim()
    .split(/\r?\n/)
    .map(line => line.split(','))
  return rows.map(row => Object.fromEntries(head.map((column, index) => [column, row[index]])))
}

test.each([
  'shop',
  'file-manager',
  'kubeadm',
  'etcd-restore',
])('the rubric %s of 0.5.0 loads, and its results keep their points', async name => {
  const { csv, leftOut } = await collectResults(
    fixture(`results/${name}`),
    await loadRubric(fixture(`rubrics/${name}.yaml`)),
  )
  expect(leftOut).toEqual([])
  expect(readRows(csv)).toMatchObject(readRows(readFileSync(fixture(`results/${name}.csv`), 'utf8')))
})
