import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import type { TimedPhase } from '../report/events.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { measureStartup } from './startup.ts'

suiteNeeds('linux')

const source = new URL('./startup.ts', import.meta.url).href
const project = fileURLToPath(new URL('../..', import.meta.url))

const program = `
performance.mark('andamio called')
performance.mark('andamio loaded')
const { measureStartup } = await import(${JSON.stringify(source)})
process.stdout.write(JSON.stringify([await measureStartup(), await measureStartup(), performance.now() / 1000]))
`

/** Starts it as npx does: under its own name, through a shell. */
const asNpx = (name: string): string => `
process.title = ${JSON.stringify(name)}
const { spawnSync } = await import('node:child_process')
const args = [process.execPath, '--input-type=module', '--eval', ${JSON.stringify(program)}]
spawnSync('sh', ['-c', '"$@"; exit $?', 'sh', ...args], { stdio: 'inherit' })
`

function stretchesOf(name: string): readonly [readonly TimedPhase[], readonly TimedPhase[], number] {
  const script = ['--input-type=module', '--eval', asNpx(name)]
  return JSON.parse(execFileSync(process.execPath, script, { cwd: project, encoding: 'utf8' }))
}

it("returns the parts of a program's start, npx included, only once", () => {
  const [first, second, lived] = stretchesOf('npm exec zx playbooks/up.mjs')
  expect(first.map(({ what }) => what)).toEqual(['npx', 'Node and zx', 'loading the program', 'reading the inventory'])
  const [npx, ...own] = first.map(({ seconds }) => seconds)
  // Node alone takes longer to start than a clock tick.
  expect(npx).toBeGreaterThan(0)
  const sum = own.reduce((all, one) => all + one, 0)
  expect(sum).toBeGreaterThan(0.01)
  expect(sum).toBeLessThan(lived)
  expect(second).toEqual([])
})

it('returns no npx if it was not used, and nothing outside a program', async () => {
  expect(stretchesOf('make')[0].map(({ what }) => what)).not.toContain('npx')
  expect(await measureStartup()).toEqual([])
})
