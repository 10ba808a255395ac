import { expect, test } from 'vitest'
import { readManual, sectionsOf } from './manual.ts'

test('cuts a page at its headings, but not at comments in examples', () => {
  const page = '# Storage\n## volumes\nA claim.\n```\n# makes a volume\n| cat |\n```\n## nfs\nSee [this](that.md).\n'
  expect(sectionsOf('docs/storage.md', page)).toEqual([
    { page: 'docs/storage.md', title: 'Storage: volumes', text: 'A claim.\n```\n# makes a volume\n| cat |\n```' },
    { page: 'docs/storage.md', title: 'Storage: nfs', text: 'See this.' },
  ])
})

test('makes lists of tables', () => {
  const [section] = sectionsOf('docs/x.md', '# X\n| | |\n|---|---|\n| `a \\| b` | either |\n| c | |\n')
  expect(section?.text).toBe('- `a \\| b`: either\n- c')
})

test('the manual fits into a ConfigMap', () => {
  const manual = readManual()
  expect(manual.length).toBeGreaterThan(200)
  expect(JSON.stringify(manual).length).toBeLessThan(900_000)
})
