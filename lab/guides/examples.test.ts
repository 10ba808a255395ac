// Loads the manual's inventories and variables, and plans its roles and playbooks for hosts that do not exist yet.

import { chmodSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parse, stringify } from 'yaml'
import { exitCode } from '../../engine/errors.ts'
import { optionsOf } from '../../engine/play/arguments/options.ts'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import { Sink } from '../../engine/report/samples/sink.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { loadCommand } from '../program/commands.mjs'
import { loadLab } from '../program/load-lab.ts'
import { runInProcess } from '../testing/in-process.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const read = (path: string) => readFileSync(join(project, path), 'utf8')
const pages = readdirSync(join(project, 'docs'), { recursive: true, encoding: 'utf8' })
  // package-guide.test.ts runs that page's project.
  .filter(name => name.endsWith('.md') && name !== 'guides/package.md')
  .map(name => `docs/${name}`)

/** A block is a file. The line before it may give its name, as "`web.mjs`:". */
const blocks = ['README.md', ...pages].flatMap(page =>
  [...read(page).matchAll(/(?:`([\w/-]+\.\w+)`:\n)?^```(\w*)\n(.*?)^```$/gms)].map(
    ([, name, language, text = ''], index) => ({ page, file: name ?? `block-${index + 1}.${language}`, text }),
  ),
)
const findBlocks = (pattern: RegExp) => blocks.filter(({ text }) => pattern.test(text))
const inventories = findBlocks(/^lab: /m)
/** Those with a secret need its encrypted file. */
const variables = findBlocks(/^vars:(?!.*\{ secret: )/s)
const roles = findBlocks(/^export default defineRole\(/m)
const playbooks = findBlocks(/^await playbook\(/m)

const defaultLab = { ...parse(read('inventory/local.yaml')), lab: 'examples' }
const size = { memory: '2G', cpus: 1 }
/** The groups that the examples name. */
const groups = { ...defaultLab.groups, web: { children: ['workers'] } }

/** The package, with a `playbook` that keeps its steps instead of running them. */
const library = `export * from ${JSON.stringify(join(project, 'lab/program/library.ts'))}
export let steps
export const playbook = (_name, _about, given) => { steps = given }`

/** Files that the examples mention without showing them. The project is also the home folder. */
const mentioned = {
  '.ssh/config': 'Host nfs\n  HostName 192.0.2.30\n',
  '.ssh/id_ed25519': '',
  'vms/k8s/Vagrantfile': '',
  'src/index.html': '',
  'roles/users/role.mjs': `import { defineRole } from 'andamio'
export default defineRole({ name: 'users', resources: () => [] })`,
}

/** Writes a page's blocks into a new working folder. */
function writeProject(page: string, inventory: object) {
  const andamio = join(writeFolder({ 'andamio.mjs': library }), 'andamio.mjs')
  const shown = blocks.filter(block => block.page === page).map(({ file, text }) => [file, text] as const)
  const files = [...Object.entries(mentioned), ...shown].map(([file, text]) => [
    file,
    text.replace("'andamio'", JSON.stringify(andamio)),
  ])
  const folder = writeFolder({ ...Object.fromEntries(files), 'lab.yaml': stringify(inventory) })
  chmodSync(join(folder, '.ssh/id_ed25519'), 0o600)
  process.chdir(folder)
  onTestFinished(() => process.chdir(project))
  const env = { XDG_STATE_HOME: folder, XDG_CACHE_HOME: folder, XDG_CONFIG_HOME: folder }
  return { folder, andamio, env, args: ['--check', '--inventory', join(folder, 'lab.yaml')] }
}

/** Validates as `up` does, and contacts no host. */
async function load(page: string, inventory: object) {
  const { folder, args } = writeProject(page, inventory)
  vi.stubEnv('HOME', folder)
  const about = await loadCommand('up')
  const options = optionsOf('up', readOptions('up', args, about), about)
  const io = { argv: [], env: process.env, stdout: new Sink(), stderr: new Sink() }
  const { lab } = await loadLab({ name: 'up', about, mode: {}, options, io }, lab => lab.stepsFor('build')).catch(
    error => expect.unreachable(error.failure?.cause ?? error.message),
  )
  return lab
}

test.each(Object.entries({ inventories, variables, roles, playbooks }))('the manual has %s', (_, found) => {
  expect(found.length).toBeGreaterThan(2)
})

test.each(inventories)('$page: the inventory $file is valid', async ({ page, text }) => {
  expect((await load(page, parse(text))).name).toBe(parse(text).lab)
})

test.each(variables)('$page: the variables of $file fit the default lab', async ({ page, text }) => {
  const { vars, hosts = {} } = parse(text)
  const inventory = { ...structuredClone(defaultLab), source: 'upstream', vars }
  for (const [name, host] of Object.entries<object>(hosts)) inventory.hosts[name] = { ...size, ...host }
  expect((await load(page, inventory)).vars).toMatchObject(vars)
})

test('a misspelled variable is found', () =>
  expect(load('README.md', { ...defaultLab, vars: { search: { dta: 2 } } })).rejects.toThrow('dta'))

const planned = [exitCode.changesFound, exitCode.unknownsFound]

test.each(roles)('$page: the role $file can be planned', async ({ page, file }) => {
  const hosts = { web1: { groups: ['web'], ...size }, lb: size }
  const lab = { lab: 'examples', provider: 'local', hosts, groups: { web: {} } }
  const { args, env } = writeProject(page, { ...lab, roles: [{ role: `./${file}`, on: 'web' }] })
  const { exit, stdout, stderr } = await runInProcess('up', args, env)
  expect(exit, stdout + stderr).toBeOneOf(planned)
})

test("the README's line applies its role from a checkout's inventory, and an error gives that path", async () => {
  const [, line = ''] = /`(roles: .*?)`/.exec(read('README.md')) ?? []
  const { folder, env } = writeProject('README.md', {})
  const role = roles.find(({ page }) => page === 'README.md')?.file ?? ''
  const plan = (added: string) => {
    writeFiles(folder, {
      'roles/web/role.mjs': readFileSync(join(folder, role)),
      'inventory/local.yaml': `${stringify(defaultLab)}${added}`,
    })
    return runInProcess('up', ['--check', '--verbose', '--inventory', 'inventory/local.yaml'], env)
  }
  expect(await plan(line)).toMatchObject({ exit: expect.toBeOneOf(planned), stdout: expect.stringContaining('nginx') })
  expect((await plan(line.replace('../', './'))).stderr).toContain('so write ../roles/web.')
})

test.each(playbooks)('$page: the playbook $file can be planned', async ({ page, file }) => {
  const { folder, andamio, args, env } = writeProject(page, { ...defaultLab, groups })
  await import(join(folder, file))
  const { exit, stdout, stderr } = await runInProcess('example', args, env, (await import(andamio)).steps)
  expect(exit, stdout + stderr).toBeOneOf(planned)
})
