import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, test } from 'vitest'
import { findAccess } from './access.ts'
import { openIdentity } from './program.ts'

const scratch = mkdtempSync(join(tmpdir(), 'file-manager-access-'))
afterAll(() => rmSync(scratch, { recursive: true }))

/** Creates a configuration for these labs and their nodes. */
function labs(all: Readonly<Record<string, readonly string[]>>): NodeJS.ProcessEnv {
  const home = mkdtempSync(join(scratch, 'home-'))
  for (const [lab, nodes] of Object.entries(all)) {
    const folder = join(home, 'andamio', lab)
    mkdirSync(folder, { recursive: true })
    const access = { lab, name: 'unused', nodes, ca: `CA of ${lab}`, token: `token of ${lab}`, plainText: false }
    writeFileSync(join(folder, 'file-manager.json'), JSON.stringify(access), { mode: 0o600 })
  }
  return { XDG_CONFIG_HOME: home, XDG_STATE_HOME: home }
}

const two = { a: ['10.1.0.2'], b: ['10.2.0.2', '10.2.0.3'] }
const silent = (line: string): void => expect.fail(line)

test.each([
  ['the lab that has the address', two, '10.2.0.3', {}, 'b'],
  ['the only lab, whatever the address', { a: ['10.1.0.2'] }, 'host.example', {}, 'a'],
  ['the lab that --lab names', two, '10.2.0.3', { lab: 'a' }, 'a'],
])('uses the credentials of %s', (_, there, host, options, lab) => {
  expect(findAccess(host, options, labs(there), silent)).toEqual({
    authority: `CA of ${lab}`,
    token: `token of ${lab}`,
  })
})

test('in plain text, verifies no server and needs no credentials', () => {
  expect(findAccess('10.1.0.2', { plainText: true }, labs(two), silent)).toEqual({
    authority: undefined,
    token: 'token of a',
  })
  expect(findAccess('x', { plainText: true }, labs({}), silent)).toEqual({ authority: undefined, token: undefined })
})

test.each([
  ['no lab', {}, {}, 'there are no credentials for any lab', 70],
  ['several labs, none with this address', two, {}, 'x is not a node of any known lab', 64],
  ['a lab that does not exist', two, { lab: 'c' }, 'cannot be read', 70],
  ['a name that is a path', two, { lab: '../a' }, 'is not a valid lab name', 64],
])('reports a missing or ambiguous lab: %s', (_, there, options, message, exit) => {
  const find = () => findAccess('x', options, labs(there), silent)
  expect(find).toThrow(message)
  expect(find).toThrow(expect.objectContaining({ exit }))
})

test('lists the labs to choose from, and warns about a file that others can read', () => {
  expect(() => findAccess('x', {}, labs(two), silent)).toThrow(
    expect.objectContaining({ next: 'Select the lab: --lab a or --lab b.' }),
  )
  const env = labs({ a: [] })
  const file = join(env.XDG_CONFIG_HOME ?? '', 'andamio', 'a', 'file-manager.json')
  chmodSync(file, 0o644)
  const warnings: string[] = []
  findAccess('x', { config: file }, env, line => warnings.push(line))
  expect(warnings).toEqual([expect.stringContaining('others can read')])
  writeFileSync(file, '{"token":')
  chmodSync(file, 0o600)
  expect(() => findAccess('x', {}, env, silent)).toThrow('does not hold credentials')
})

test('the client id stays the same on a machine, and does not reveal the nonce', () => {
  const env = labs({})
  const first = openIdentity(env)
  expect(openIdentity(env)).toEqual(first)
  expect(openIdentity(labs({}))).not.toEqual(first)
  expect(first.client).toMatch(/^[0-9a-f]{32}$/)
  expect(first.nonce).not.toContain(first.client)
  writeFileSync(join(env.XDG_STATE_HOME ?? '', 'andamio-file-manager', 'identity'), 'rubbish')
  const second = openIdentity(env)
  expect(second).not.toEqual(first)
  expect(openIdentity(env)).toEqual(second)
  expect(openIdentity({ XDG_STATE_HOME: fileURLToPath(import.meta.url) }).client).toMatch(/^[0-9a-f]{32}$/)
})
