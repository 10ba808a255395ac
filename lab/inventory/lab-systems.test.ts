import { readFileSync } from 'node:fs'
import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { defineSystem, systemsOf } from '../../kube/systems/system.ts'
import { viewOf } from '../../roles/testing/role-fixture.ts'
import { runInProcess } from '../testing/in-process.ts'
import { loadSystems } from './lab-systems.ts'

const always = (name: string, requires: readonly string[] = []) =>
  defineSystem({ name, summary: '', vars: {}, requires, use: () => ({}) })
/** Defines a system that is installed only if another one requires it. */
const shared = (name: string) =>
  defineSystem({ name, summary: '', vars: {}, use: (_, { requiredBy }) => (requiredBy.length > 0 ? {} : undefined) })
const used = (...systems: readonly object[]) =>
  systemsOf(viewOf({ host: 'lab', facts: { systems } })).map(({ system }) => system.name)

it('installs required systems, before those that need them', () => {
  expect(used(always('kv', ['volumes']), shared('volumes'), shared('ingress'))).toEqual(['volumes', 'kv'])
})

it('refuses a cycle, and names the system that requires a missing one', () => {
  expect(() => used(always('a', ['b']), shared('b'))).not.toThrow()
  expect(() => used(always('a', ['b']), always('b', ['c']), always('c', ['a']))).toThrow('a -> b -> c -> a')
  expect(() => used(always('a', ['none']))).toThrow('The system a requires none, which does not exist')
  const off = defineSystem({ name: 'off', summary: '', vars: {}, use: () => undefined })
  expect(() => used(always('a', ['off']), off)).toThrow('a requires the system off, which is disabled in vars')
})

// Node caches modules by their path, so each test needs another one.
let folder: string
beforeEach(() => {
  folder = writeFolder()
})

const guide = readFileSync(new URL('../../docs/systems/overview.md', import.meta.url), 'utf8')
/** The files that the guide shows, by path. */
const shown = new Map(
  [...guide.matchAll(/^`(notice\/\S+)`:\n\n```\w+\n(.+?)^```$/gms)].map(([, path = '', text = '']) => [path, text]),
)

async function check(vars: string): Promise<{ exit: number; output: string }> {
  const inventory = `lab: own
provider: local
systems: [./notice]
hosts:
  one: { groups: [control-plane, cluster, workers, storage, registry], memory: 3G, cpus: 1 }
vars: { ${vars} }
`
  await writeFile(join(folder, 'lab.yaml'), inventory)
  const homes = { XDG_STATE_HOME: join(folder, 'state'), XDG_CONFIG_HOME: join(folder, 'config') }
  const args = ['--inventory', join(folder, 'lab.yaml'), '--check', '--verbose']
  const { exit, stdout, stderr } = await runInProcess('up', args, homes)
  return { exit, output: stdout + stderr }
}

it("loads the guide's system from a folder in the inventory, with its own images, manifests and variables", async () => {
  await mkdir(join(folder, 'notice/images/notice'), { recursive: true })
  await mkdir(join(folder, 'notice/manifests/notice'), { recursive: true })
  const image = ['Dockerfile', 'go.mod', 'main.go'].map(name => `notice/images/notice/${name}`)
  expect([...shown.keys()]).toEqual(['notice/system.mjs', ...image, 'notice/manifests/notice/40-notice.yaml'])
  for (const [path, text] of shown) await writeFile(join(folder, path), text)
  const { exit, output } = await check('notice: { replicas: 2 }')
  expect(output).toContain('Deployment default/notice')
  expect(output).toContain('registry.lab.internal/notice')
  expect(exit).toBe(2)
  const slip = await check('notice: { replica: 2 }')
  expect([slip.exit, slip.output]).toEqual([64, expect.stringContaining('replicas')])
})

it.each([
  ['a misspelt field', ['manifests: [', 'manifest: ['], /unknown field manifest .*did you mean manifests/s],
  ['a misspelt field of the system', ['vars: {', 'var: {'], /unknown field var.*did you mean vars/s],
  ['a syntax error, with its line', ["name: 'notice',", "name: 'notice'"], /notice\/system\.mjs:3: Unexpected/],
  ['an image without a Dockerfile', ["images: ['notice']", "images: ['notic']"], /notice\/images\/notic\/Dockerfile/],
])('refuses %s', async (_, [right = '', wrong = ''], message) => {
  await mkdir(join(folder, 'notice/images/notice'), { recursive: true })
  await mkdir(join(folder, 'notice/manifests/notice'), { recursive: true })
  for (const [path, text] of shown) await writeFile(join(folder, path), text.replace(right, wrong))
  const { exit, output } = await check('')
  expect([exit, output]).toEqual([64, expect.stringMatching(message)])
})

it('names the folder that cannot be loaded, and the reason', async () => {
  expect(await check('')).toEqual({
    exit: 64,
    output: expect.stringMatching(/system \.\/notice cannot be loaded[\s\S]*system-invalid/),
  })
  await cp(new URL('./lab-systems.ts', import.meta.url), join(folder, 'notice/system.mjs')).catch(() => undefined)
  await mkdir(join(folder, 'notice'), { recursive: true })
  await writeFile(join(folder, 'notice/system.mjs'), 'export default () => ({ name: 1 })')
  expect((await check('')).output).toContain('exports no system')
})

async function useNamed(name: string, provider: 'local' | 'static', hasTokens = true): Promise<readonly string[]> {
  const use = hasTokens ? "{ credentials: { certificate: [], tokens: ['client'] } }" : '{}'
  const system = writeFolder({ 'system.mjs': `export default { name: '${name}', use: () => (${use}) }` })
  return used(...(await loadSystems({ ...labOf([]), provider, systems: [system] })))
}

it.each(['identity', 'registry', 'network', 'parts', 'backups'])(
  "refuses the name %s if the system's tokens would share a file with the lab's state",
  async name => {
    await expect(useNamed(name, 'local')).rejects.toThrow(`A system with credentials cannot be called ${name}`)
    expect(await useNamed(name, 'local', false)).toEqual([name])
  },
)

it.each([
  ['locker', 'local'],
  ['network', 'static'],
] as const)('accepts the name %s with the provider %s', async (name, provider) => {
  expect(await useNamed(name, provider)).toEqual([name])
})
