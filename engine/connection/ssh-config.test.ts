import { execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { type Keyword, SshConfig } from './ssh-config.ts'

suiteNeeds('ssh')

const folder = useSharedFolder()

/** Returns the values of OpenSSH's own client by keyword, in its order. */
function askSsh(file: string, host: string): Map<string, string[]> {
  const output = execFileSync('ssh', ['-G', '-F', file, host], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
  const values = new Map<string, string[]>()
  for (const line of output.split('\n')) {
    const [, keyword = '', value = ''] = line.match(/^(\S+) (.*)$/) ?? []
    values.set(keyword, [...(values.get(keyword) ?? []), value])
  }
  return values
}

const compared: readonly Keyword[] = ['user', 'port', 'identityfile', 'identitiesonly', 'proxyjump', 'hostkeyalias']

function write(text: string, name = 'config'): string {
  const file = join(folder, name)
  writeFileSync(file, text)
  return file
}

/** Returns the values of both for a file. If a keyword is not set, ssh's default is used. */
function bothOf(text: string, host: string) {
  const file = write(text)
  const theirs = askSsh(file, host)
  const found = new SshConfig(file).valuesFor(host, { fallback: userInfo().username })
  const ours = (keyword: Keyword) => {
    const words = found.get(keyword)?.map(value => value.words.join(' '))
    // Without a jump host, ssh prints nothing.
    return keyword === 'proxyjump' && words?.[0] === 'none' ? undefined : words
  }
  const host0 = ours('hostname')?.[0]?.replace(/%([%h])/g, (_, token) => (token === '%' ? '%' : host)) ?? host
  const pairs = compared.map(keyword => [keyword, ours(keyword) ?? theirs.get(keyword), theirs.get(keyword)] as const)
  return [['hostname', [host0], theirs.get('hostname')], ...pairs] as const
}

const host = fc.constantFrom('web', 'db1', 'db2', 'gw.example', '192.0.2.7')
const pattern = fc.constantFrom('*', 'web', 'db?', '!db2', '*.example', '!web', '192.0.2.*', 'db*', 'gw', '?*')
const list = fc.array(pattern, { minLength: 1, maxLength: 3 })
const setting = fc.constantFrom(
  ...['HostName %h.lan', 'HostName gw.example', 'User ann', 'User=bob', 'Port 2222', 'port = 2200'],
  ...['IdentityFile ~/.ssh/a', 'IdentityFile "/keys/b c"', 'IdentityFile /keys/%h', 'IdentitiesOnly yes'],
  ...['ProxyJump gate', 'ProxyJump ann@gw:22,gate', 'ProxyJump none', 'HostKeyAlias one', 'ProxyCommand none'],
  ...['# Port 1', '  Port 3 # 4', 'ServerAliveInterval 5', '', 'IdentityFile /x\\ y', "User 'c d'"],
)
const criterion = fc.oneof(
  list.map(all => `host ${all.join(',')}`),
  list.map(all => `!host ${all.join(',')}`),
  list.map(all => `originalhost ${all.join(',')}`),
  fc.constantFrom('user ann', 'user root,bob', '!user ann', 'localuser root', 'final', '!final', 'canonical'),
)
const block = fc.tuple(
  fc.oneof(
    { weight: 3, arbitrary: list.map(all => `Host ${all.join(' ')}`) },
    { weight: 2, arbitrary: fc.array(criterion, { minLength: 1, maxLength: 2 }).map(all => `Match ${all.join(' ')}`) },
    { weight: 1, arbitrary: fc.constantFrom('Match all', 'Match final all', 'Include %more%', 'Host "web"') },
  ),
  fc.array(setting, { maxLength: 3 }),
)
const text = fc.array(block, { maxLength: 5 }).map(blocks => blocks.flatMap(([head, lines]) => [head, ...lines]))

it('reads a file as ssh does', async () => {
  const property = fc.property(text, text, host, (main, included, name) => {
    const more = write(included.join('\n').replaceAll('Include %more%', ''), 'more')
    for (const [keyword, ours, theirs] of bothOf(main.join('\n').replaceAll('%more%', more), name))
      expect([keyword, ours]).toEqual([keyword, theirs])
  })
  await fc.assert(property, { numRuns: 60 })
})

const fileNames = ['a', 'b1', 'b2', 'c-d', '10-x.conf', '2y.conf', '.hidden', 'Z', 'x y', 'q*', 'é', 'a]b']
const piece = fc.constantFrom(
  ...['*', '?', 'a', 'b', '1', '.conf', '-', '[0-9]', '[!0-9]', '[^a]', '[[:digit:]]', '[[:alpha:]_]', '[a-c1]'],
  ...['[]a]', '[', '\\*', '.', 'Z', '[]-b]', '{a,b1}'],
)

it('includes the files that ssh includes, in its order', async () => {
  const confs = join(folder, 'conf.d')
  mkdirSync(join(confs, 'folder'), { recursive: true })
  for (const name of fileNames) writeFileSync(join(confs, name), `IdentityFile "/${name}"\n`)
  const property = fc.property(fc.array(piece, { minLength: 1, maxLength: 4 }), fc.boolean(), (pieces, above) => {
    const file = write(`Include "${above ? `${folder}/con?.d` : confs}/${pieces.join('')}"\nIdentityFile /last\n`)
    const ours = new SshConfig(file).valuesFor('web', { fallback: 'root' }).get('identityfile')
    expect(ours?.map(({ words }) => words[0])).toEqual(askSsh(file, 'web').get('identityfile'))
  })
  await fc.assert(property, { numRuns: 150 })
})

it('makes a second pass even if the request is in a file that a block for other hosts includes', () => {
  const more = write('Match final\n  User ann\n', 'more')
  const text = `Host other\n  Include ${more}\nHost web\n  HostName db.lan\nHost db.lan\n  Port 2200\n`
  for (const [keyword, ours, theirs] of bothOf(text, 'web')) expect([keyword, ours]).toEqual([keyword, theirs])
})

// OpenSSH expands tokens and variables here since 9.9; before, it did not.
it('includes files by the name of the host and by a variable', () => {
  vi.stubEnv('CONFIGS', folder)
  write('Port 2201\n', 'for-db.lan-ann')
  const file = write(`Host web\n  HostName db.lan\n  User ann\n  Include \${CONFIGS}/for-%h-%r\n`)
  expect(new SshConfig(file).valuesFor('web', { fallback: 'root' }).get('port')?.[0]?.words).toEqual(['2201'])
  vi.unstubAllEnvs()
  expect(() => new SshConfig(file).valuesFor('web', { fallback: 'root' })).toThrow('CONFIGS is not set')
  expect(new SshConfig(file).valuesFor('other', { fallback: 'root' }).size).toBe(0)
})

it('refuses a file that others may write to, as ssh does, unless the user has named it', () => {
  const more = write('Port 2201\n', 'open')
  chmodSync(more, 0o666)
  const file = write(`Include ${more}\n`)
  expect(() => new SshConfig(file).valuesFor('web', { fallback: 'root' })).toThrow('others may write to this file')
  expect(() => askSsh(file, 'web')).toThrow('Bad owner or permissions')
  expect(new SshConfig(more).valuesFor('web', { fallback: 'root' }).size).toBe(1)
})

it('takes 100 key files for a host, as ssh does, and no more', () => {
  const keys = (count: number) => write(Array.from({ length: count }, (_, i) => `IdentityFile /key${i}\n`).join(''))
  const ours = (file: string) => new SshConfig(file).valuesFor('a', { fallback: 'ann' }).get('identityfile')
  expect([askSsh(keys(100), 'a').get('identityfile')?.length, ours(keys(100))?.length]).toEqual([100, 100])
  expect(() => askSsh(keys(101), 'a')).toThrow('Too many identity files')
  expect(() => ours(keys(101))).toThrow('more than 100 key files')
})

it('refuses a file of more than 16 MiB', () => {
  const file = write('#'.repeat(17 * 2 ** 20))
  expect(() => new SshConfig(file).valuesFor('a', { fallback: 'ann' })).toThrow('more than 16 MiB')
})

it('reads a line with a million spaces', () => {
  const file = write(`Host b${' '.repeat(1e6)}a\nPort 2\n`)
  expect(new SshConfig(file).valuesFor('a', { fallback: 'ann' }).get('port')?.[0]?.words).toEqual(['2'])
})
