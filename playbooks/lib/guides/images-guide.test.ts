import { readFileSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { inProcess } from '../testing/in-process.ts'

const guide = readFileSync(new URL('../../../docs/guides/images.md', import.meta.url), 'utf8')
/** The files that the guide shows, by their paths. */
const shown = [...guide.matchAll(/^`(guestbook\/\S+)`:\n\n```\w+\n(.+?)^```$/gms)]

let folder: string
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'guestbook-'))
})
afterEach(() => rm(folder, { recursive: true }))

/** `up --check` for a new lab with the guide's system, whose texts may be changed. */
async function check(change: (text: string) => string = text => text): Promise<{ exit: number; output: string }> {
  for (const [, path = '', text = ''] of shown) {
    await mkdir(dirname(join(folder, path)), { recursive: true })
    await writeFile(join(folder, path), change(text))
  }
  const inventory = `lab: own
provider: local
systems: [./guestbook]
hosts:
  one: { groups: [control-plane, cluster, workers, storage, registry], memory: 3G, cpus: 1 }
`
  await writeFile(join(folder, 'lab.yaml'), inventory)
  const homes = Object.fromEntries(['STATE', 'CONFIG', 'CACHE'].map(name => [`XDG_${name}_HOME`, join(folder, name)]))
  const args = ['--inventory', join(folder, 'lab.yaml'), '--check', '--verbose']
  const { exit, stdout, stderr } = await inProcess('up', args, homes)
  return { exit, output: stdout + stderr }
}

it('predicts the base images that Dockerfiles name, and the images that are built on them', async () => {
  expect(shown.length).toBe(5)
  const { exit, output } = await check()
  for (const part of ['base-debian-13', 'base-python-3-13-slim', 'registry.lab.internal/guestbook'])
    expect(output).toContain(part)
  expect(output).not.toMatch(/base-(debian-12|node|golang)/)
  expect(exit).toBe(2)
})

it('refuses a base image that the mirror cannot make, with its line', async () => {
  const { exit, output } = await check(text => text.replace('python:3.13-slim', 'python:3.13-alpine'))
  expect(output).toMatch(/cannot make the base image python:3\.13-alpine[\s\S]*guestbook\/Dockerfile:1/)
  expect(exit).toBe(64)
})
