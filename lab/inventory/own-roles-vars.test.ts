import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, it } from 'vitest'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { argvOfPlan, optionsOfPlan, readPlan } from '../program/plan.ts'
import { runInProcess } from '../testing/in-process.ts'

const folder = useSharedFolder()
const inventory = join(folder, 'lab.yaml')
const library = fileURLToPath(new URL('../program/library.ts', import.meta.url))

/** The paths of a plan show the variables that a role has received. */
for (const name of ['web', 'db'])
  writeFileSync(
    join(folder, `${name}.mjs`),
    `import { defineRole, resources } from ${JSON.stringify(library)}
export default defineRole({
  name: '${name}',
  vars: { site: 'default', port: 80, password: '', any: null },
  resources: ({ site, port, password }) => [resources.file({ path: \`/${name}/\${site}-\${port}\`, mode: '0600', content: password })],
})`,
  )

const key = await generateIdentity()
const encrypter = new Encrypter()
encrypter.addRecipient(await identityToRecipient(key))
writeFileSync(join(folder, 'secrets.age'), await encrypter.encrypt('db: correct-horse\n'))

const hosts = 'hosts: { a: { groups: [x, y], memory: 1G, cpus: 1 } }'

async function check(lines: readonly string[], flags: readonly string[] = [], { playbook = 'up', ageKey = key } = {}) {
  const groups = lines.some(line => line.startsWith('groups')) ? [] : ['groups: { x: {}, y: {} }']
  writeFileSync(inventory, ['lab: own-vars', 'provider: local', hosts, ...lines, ...groups].join('\n'))
  const env = { XDG_STATE_HOME: folder, XDG_CACHE_HOME: folder, XDG_CONFIG_HOME: folder, ANDAMIO_AGE_KEY: ageKey }
  const args = [...(playbook === 'drift' ? [] : ['--check']), '--json', '-i', inventory, ...flags]
  const { exit, stdout, stderr } = await runInProcess(playbook, args, env)
  const paths = [...new Set(stdout.match(/(?<="id":")\/(web|db)\/[^"]+/g))]
  return { exit, paths, stdout, output: stdout + stderr }
}

describe('precedence', () => {
  const groups = 'groups: { y: { vars: { web: { site: y } } }, x: { vars: { web: { site: x, port: 81 } } } }'
  const twice = 'roles: [./web.mjs, { role: ./web.mjs, vars: { site: entry } }]'

  it("is the host's last group, then the entry, then --var", async () => {
    expect((await check([groups, twice])).paths).toEqual(['/web/y-81', '/web/entry-81'])
    const flags = ['--var', 'web.site=1.10', '--var', 'web.port=1', '--var', 'web.port=82']
    expect((await check([groups, twice], flags)).paths).toEqual(['/web/1.10-82'])
  })
})

describe('--skip and --var', () => {
  const roles = ['roles: [./db.mjs, ./web.mjs]']
  const flags = ['--skip', 'db', '--var', 'web.port=8']

  it('are saved in a plan', async () => {
    const file = join(folder, 'plan.json')
    expect((await check(roles, [...flags, '--out', file])).paths).toEqual(['/web/default-8'])
    const plan = await readPlan(file, 'up')
    expect(optionsOfPlan({} as never, plan)).toMatchObject({ skip: 'db', var: ['web.port=8'] })
    expect(argvOfPlan(['--plan', file], plan)).toEqual(['--inventory', inventory, ...flags])
  })

  it('work for drift', async () => {
    expect((await check(roles, flags, { playbook: 'drift' })).paths).toEqual(['/web/default-8'])
  })

  it.each([
    ['--var web.port=many', '--var web.port: expected a number such as 80, got \\"many\\"'],
    ['--var web.prot=1', 'did you mean port?'],
    ['--var wbe.port=1', 'did you mean web?'],
    ['--var port=1', '--var takes ROLE.NAME=VALUE'],
    ['--var web.any=[1', 'expected a YAML value'],
    ['--skip wbe', '--skip: this playbook has no role wbe'],
    ['--skip web,db', '--skip leaves no role'],
  ])('refuse %s', async (given, message) => {
    expect(await check(roles, given.split(' '))).toMatchObject({ exit: 64, output: expect.stringContaining(message) })
  })
})

it.each([
  ['{ role: ./web.mjs, serial: 0 }', 'roles.0.serial: expected the number of hosts in a batch'],
  ['{ role: ./web.mjs, vars: { prot: 1 } }', 'roles.0.vars.prot: web has no variable prot'],
  ['{ role: ./web.mjs, vars: { port: x } }', 'roles.0.vars.port: expected a number'],
  ['{ role: ./db.mjs, after: web }, { role: ./web.mjs, after: db }', 'db cannot wait for web'],
  ['{ role: ./db.mjs, after: db }', 'db cannot wait for db'],
  ['./db.mjs, { role: ./web.mjs, after: db, stage: before-cluster }', 'web cannot wait for db'],
  ['./db.mjs, { role: ./web.mjs, after: ./db.mjs }', 'the roles are named: db, web'],
  ['{ role: ./db.mjs, vars: { port: { secret: secrets.age#db } } }', 'got a secret, which is text'],
  ['{ role: ./db.mjs, vars: { password: { secret: db } } }', 'FILE.age#NAME'],
])('refuses roles: [%s] at its line', async (entries, message) => {
  const { exit, output } = await check([`roles: [${entries}]`])
  expect([exit, output]).toEqual([64, expect.stringContaining(message)])
  expect(output).toContain('lab.yaml:4:')
})

it('refuses numbers that YAML has changed', async () => {
  const listed = await check(['roles: [{ role: ./web.mjs, vars: { any: [1.10, 0640, 1.5, "1.10"] } }]'])
  expect(listed.stdout.match(/YAML reads \S+ as the number [\d.]*\d/g)).toEqual([
    'YAML reads 1.10 as the number 1.1',
    'YAML reads 0640 as the number 640',
  ])
  const given = await check(['roles: [./web.mjs]'], ['--var', 'web.port=080'])
  expect(given.output).toContain('--var web.port: YAML reads 080 as the number 80')
  expect([listed.exit, given.exit]).toEqual([64, 64])
})

describe('a variable that names a secret', () => {
  const named = (name = 'db') => [
    'roles: [./web.mjs, ./db.mjs]',
    `vars: { db: { password: { secret: secrets.age#${name} } } }`,
  ]

  it('reaches the role as a secret: a plan has neither it nor its hash', async () => {
    const file = join(folder, 'secret-plan.json')
    const { output } = await check(named(), ['--diff', '--out', file])
    const shown = output + readFileSync(file, 'utf8')
    expect(shown).toContain('hmac-sha256:')
    for (const leak of ['correct-horse', createHash('sha256').update('correct-horse').digest('hex')])
      expect(shown).not.toContain(leak)
  })

  it('needs the right key only if its role is played', async () => {
    const ageKey = await generateIdentity()
    const refused = { exit: 64, paths: [], output: expect.stringContaining('secret-unreadable') }
    expect(await check(named(), [], { ageKey })).toMatchObject(refused)
    expect(await check(named('missing'))).toMatchObject(refused)
    expect((await check(named(), ['--skip', 'db'], { ageKey })).paths).toEqual(['/web/default-80'])
    expect((await check(named(), [], { ageKey, playbook: 'down' })).exit).toBe(0)
  })

  it('cannot be set by --var, whose value is not repeated', async () => {
    const { exit, output } = await check(named(), ['--var', 'db.password=typed-in'])
    expect([exit, output.includes('this variable holds a secret'), output.includes('typed-in')]).toEqual([
      64,
      true,
      false,
    ])
  })

  it('can be named by --var', async () => {
    const { output } = await check(['roles: [./db.mjs]'], ['--var', 'db.password={ secret: secrets.age#db }'])
    expect(output).toContain('hmac-sha256:')
  })

  it('is refused for a built-in role', async () => {
    const { output } = await check(['roles: []', 'vars: { images: { user: { secret: secrets.age#db } } }'])
    expect(output).toContain('images takes no secret')
  })
})
