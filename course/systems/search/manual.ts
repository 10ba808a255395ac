import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Part of a page of the manual, with its heading. */
export interface Section {
  /** `docs/systems/platform.md` */
  readonly page: string
  /** `Platform systems: volumes` */
  readonly title: string
  readonly text: string
}

const folder = fileURLToPath(new URL('../../../docs', import.meta.url))
/** All sections of this project's manual. */
export const readManual = (): readonly Section[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.md'))
    .sort()
    .flatMap(name => sectionsOf(`docs/${name}`, readFileSync(join(folder, name), 'utf8')))

/** Splits a page at its headings, and drops sections without text. */
export function sectionsOf(page: string, markdown: string): readonly Section[] {
  const sections: { page: string; title: string; text: string }[] = []
  let pageTitle = ''
  let inCodeBlock = false
  for (const line of markdown.split('\n')) {
    if (line.startsWith('```')) inCodeBlock = !inCodeBlock
    const [, level, heading = ''] = (!inCodeBlock && /^(#+) (.+)/.exec(line)) || []
    const last = sections.at(-1)
    if (level === '#') pageTitle = heading
    if (level !== undefined)
      sections.push({ page, title: level === '#' ? pageTitle : `${pageTitle}: ${heading}`, text: '' })
    else if (last) last.text += `${inCodeBlock ? line : plain(line)}\n`
  }
  return sections.map(section => ({ ...section, text: section.text.trim() })).filter(({ text }) => text !== '')
}

/** Links and rows of tables as ordinary text. */
const plain = (line: string): string =>
  line
    .replaceAll('**', '')
    .replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')
    .replace(/^\|(.*)\|$/, (_, row: string) => {
      const cells = row.split(/(?<!\\)\|/).map(cell => cell.trim())
      const filled = cells.filter(cell => !/^-*$/.test(cell))
      return filled.length === 0 ? '' : `- ${filled.join(': ')}`
    })
