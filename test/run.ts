/**
 * Lists and runs the end-to-end proofs, test/NAME.e2e.ts.
 * npm run e2e [-- NAME [ARGUMENT...]]
 */
import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { didYouMean } from '../engine/suggest.ts'

const suffix = '.e2e.ts'
const files = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' }).filter(file =>
  file.endsWith(suffix),
)
const names = files.map(file => basename(file, suffix))
const pathOf = (name: string): string => join(import.meta.dirname, files[names.indexOf(name)] ?? '')

/** The first clause of a proof's first comment; a colon between backticks does not end it. */
function summarize(name: string): string {
  const comment = /^\/\*\*[\s\S]*?\*\/|^(\/\/.*\n)+/m.exec(readFileSync(pathOf(name), 'utf8'))?.[0] ?? ''
  const text = comment.replace(/\s*(^\/\*\*|^ \*\/|^ \*|^\/\/|\*\/$)/gm, '').trim()
  return /^(`[^`]*`|.)*?(?=[.:;](\s|$))/.exec(text)?.[0] ?? text
}

const [name, ...args] = process.argv.slice(2)
if (name === undefined) {
  const width = Math.max(...names.map(({ length }) => length))
  console.log('Usage: npm run e2e -- NAME [ARGUMENT...]\n')
  for (const name of names) console.log(`  ${name.padEnd(width)}  ${summarize(name)}`)
} else if (names.includes(name)) {
  process.argv = [process.execPath, pathOf(name), ...args]
  await import(pathToFileURL(pathOf(name)).href)
} else {
  console.error(`There is no proof ${name}: ${didYouMean(name, names, 'there are')}`)
  process.exitCode = 64
}
