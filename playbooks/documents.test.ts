import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

const project = new URL('../', import.meta.url)
const list = (folder: string, recursive = false) =>
  readdirSync(new URL(folder, project), { recursive, encoding: 'utf8' }).map(name => folder + name)
const pages = [
  ...['', 'rubrics/', 'systems/', 'test/support/conformance/'].flatMap(folder => list(folder)),
  ...list('docs/', true),
].filter(name => name.endsWith('.md'))
const read = (page: string | URL) => readFileSync(new URL(page, project), 'utf8')

const anchorsOf = (page: URL) =>
  (read(page).match(/(?<=^#+ ).*/gm) ?? []).map(
    heading =>
      `#${heading
        .toLowerCase()
        .replace(/[^\w -]/g, '')
        .replaceAll(' ', '-')}`,
  )
const exists = (target: URL) => existsSync(target) && (!target.hash || anchorsOf(target).includes(target.hash))
const linksOf = (page: string): readonly string[] => read(page).match(/(?<=\]\()[\w./#-]+(?=\))/g) ?? []

test('every link between pages leads to a file and a heading that exist', () => {
  const broken = pages.flatMap(page =>
    linksOf(page).flatMap(link => (exists(new URL(link, new URL(page, project))) ? [] : `${page}: ${link}`)),
  )
  expect(broken).toEqual([])
})

test('every page that a message, a comment or an inventory names exists', () => {
  const folders = [
    'course',
    'engine',
    'inventory',
    'kube',
    'lab',
    'mirror',
    'playbooks',
    'providers',
    'roles',
    'scripts',
    'systems',
  ]
  const named = folders
    .flatMap(folder => list(`${folder}/`, true))
    // Tests invent pages.
    .filter(name => /\.(ts|mjs|yaml)$/.test(name) && !/\.test\.ts$|\/fixtures\//.test(name))
    .flatMap(file => (read(file).match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? []).map(path => ({ file, path })))
  expect(named.length).toBeGreaterThan(50)
  expect(named.filter(({ path }) => !exists(new URL(path, project)))).toEqual([])
})

test('the README links every page of the manual', () => {
  const linked = linksOf('README.md').map(link => link.replace(/#.*/, ''))
  expect(pages.filter(page => /^docs\/(?!adr\/)/.test(page) && !linked.includes(page))).toEqual([])
})

test.each(['playbooks/up.mjs', 'inventory/local.yaml'])("the README's excerpt of %s is in that file", file => {
  const [, block = ''] = new RegExp(`\\(${file}\\).*\\n\`\`\`\\w+\\n([^\`]*)`).exec(read('README.md')) ?? []
  const shown = block.split('\n').filter(line => line && !line.endsWith(' ...'))
  expect(shown.length).toBeGreaterThan(2)
  expect(shown.filter(line => !read(file).includes(line.trim()))).toEqual([])
})
