// How users' files are loaded. These start the command, because vitest would load the files itself.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { useSharedFolder, writeFolder } from '../../engine/testing/scratch.ts'

const cli = fileURLToPath(new URL('./cli.mjs', import.meta.url))
const home = useSharedFolder()
const env = { ...process.env, XDG_CACHE_HOME: home, XDG_STATE_HOME: home, XDG_CONFIG_HOME: home }

const role = (name: string, declarations: string): string => `import { defineRole, resources } from 'andamio'
${declarations}
export default defineRole({ name: '${name}', resources: () => [resources.file({ path, content: '' })] })
`

function plan(roles: string, files: Record<string, string>) {
  const inventory = `lab: modules\nprovider: local\nhosts: { a: { memory: 1G, cpus: 1 } }\nroles: [${roles}]\n`
  const cwd = writeFolder({ 'andamio.yaml': inventory, 'package.json': '{ "type": "commonjs" }', ...files })
  return runForText(process.execPath, [cli, 'up', '--check', '--verbose', '-i', join(cwd, 'andamio.yaml')], {
    cwd,
    env,
  })
}

test('roles find andamio without a node_modules, and TypeScript loads from any folder', async () => {
  const { exit, stdout, stderr } = await plan('./plain, "./why? #1", packed', {
    'plain/role.mjs': role('plain', "const path = '/etc/plain'"),
    'why? #1/role.ts': role('odd', "import { Path } from './paths.ts'\nconst path: string = Path.Odd"),
    'why? #1/paths.ts': "\uFEFFexport enum Path { Odd = '/etc/odd' }\r\n",
    'node_modules/packed/package.json': '{ "exports": "./role.ts" }',
    'node_modules/packed/role.ts': role('packed', "const path: string = '/etc/packed'"),
  })
  // The plan has unknowns, because the cache has no disk image.
  expect([exit, stderr]).toEqual([3, ''])
  for (const path of ['/etc/plain', '/etc/odd', '/etc/packed']) expect(stdout).toContain(path)
})

test.each([
  ['a syntax error', 'const path: = 1', /role\.ts:2:13/],
  ['an exception', "type Path =\n  | string\n\nconst path: Path = JSON.parse('{')", /role\.ts:5:\d+/],
  [
    'an import without its ending',
    `import { path } from ${JSON.stringify('./paths')}`,
    /whole name, as in '\.\/helper\.ts'/,
  ],
])('%s in TypeScript is explained', async (_, declarations, expected) => {
  const { exit, stderr } = await plan('./typed', { 'typed/role.ts': role('typed', declarations), 'typed/paths.ts': '' })
  expect([exit, stderr]).toEqual([64, expect.stringMatching(expected)])
})
