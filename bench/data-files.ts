/**
 * How much longer `init` takes beside 100 MB of JSON data with the keys `kind` and `metadata`. The goal is at most 2.
 *
 *   node bench/data-files.ts
 */
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Files, writeFiles } from '../engine/testing/files.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const cli = join(import.meta.dirname, '../playbooks/lib/cli.mjs')

const project: Files = {
  Dockerfile: 'FROM scratch\nCOPY . /\n',
  'web.yaml': 'apiVersion: v1\nkind: Pod\nmetadata: { name: web }\nspec: { containers: [{ name: web, image: web }] }\n',
}

function makeData(count: number, more: object = {}): Files {
  const item = { id: 1, name: 'n', tags: ['a', 'b'], geo: { x: 1, y: 2 }, text: 'lorem ipsum dolor sit amet' }
  const format = (length: number) =>
    JSON.stringify({ ...more, kind: 'x#list', metadata: { count: 1 }, items: Array(length).fill(item) }, null, 1)
  const text = format(Math.ceil(100e6 / count / (format(2).length - format(1).length)))
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`data/${index}.json`, text]))
}

function timeInit(data: Files): readonly Sample[] {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'andamio-bench-'))
  const cwd = join(scratch.path, 'web')
  writeFiles(cwd, { ...project, ...data })
  const env = { ...process.env, XDG_STATE_HOME: join(scratch.path, 'state') }
  return Array.from({ length: 5 }, () => {
    rmSync(join(cwd, 'andamio.yaml'), { force: true })
    const start = performance.now()
    execFileSync(process.execPath, [cli, 'init', '--from', 'single'], { cwd, env })
    return { seconds: Math.round(performance.now() - start) / 1000 }
  })
}

const samples: Record<string, readonly Sample[]> = { 'no data': timeInit({}) }
const without = medianSeconds(samples['no data'])
console.log(`without data: ${without.toFixed(2)} s`)
for (const [title, count, more] of [
  ['1,000 files', 1000, {}],
  ['105 files', 105, {}],
  ['7 files, with apiVersion too', 7, { apiVersion: 'v1' }],
] as const) {
  samples[title] = timeInit(makeData(count, more))
  const seconds = medianSeconds(samples[title])
  console.log(`100 MB in ${title}: ${seconds.toFixed(2)} s, ratio ${(seconds / without).toFixed(2)}`)
}
await saveResults({
  cells: [{ cell: 'init-data-files', title: '`init` beside 100 MB of JSON', commit: currentCommit(), samples }],
})
