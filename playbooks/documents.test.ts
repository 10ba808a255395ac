import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

const project = new URL('../', import.meta.url)
const list = (folder: string, recursive = false) =>
  readdirSync(new URL(folder, project), { recursive, encoding: 'utf8' })
const pages = [...list('.'), ...list('docs/', true).map(name => `docs/${name}`)].filter(name => name.endsWith('.md'))
const read = (page: string | URL) => readFileSync(new URL(page, project), 'utf8')

test('every link between pages leads to a file and a heading that exist', () => {
  const anchorsOf = (page: URL) =>
    (read(page).match(/(?<=^#+ ).*/gm) ?? []).map(
      heading =>
        `#${heading
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-')}`,
    )
  const broken = pages.flatMap(page =>
    (read(page).match(/(?<=\]\()[\w./#-]+(?=\))/g) ?? []).flatMap(link => {
      const target = new URL(link, new URL(page, project))
      return existsSync(target) && (!target.hash || anchorsOf(target).includes(target.hash)) ? [] : `${page}: ${link}`
    }),
  )
  expect(broken).toEqual([])
})
