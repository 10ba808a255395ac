import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, test, vi } from 'vitest'
import { Secret } from '../shell/secret.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { fingerprint } from './host-key.ts'
import { knownHostLine } from './known-hosts.ts'
import { connectSsh } from './ssh.ts'
import { SshConfig } from './ssh-config.ts'
import { endpointOf } from './ssh-config-endpoint.ts'
import { KeyRing, makeKeyPair } from './ssh-keys.ts'
import { type SshAgent, startAgent } from './testing/agent.ts'
import { type KeyPair, makeKey } from './testing/keys.ts'
import { type Sshd, startSshd } from './testing/sshd.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const folder = useSharedFolder()
const path = (name: string): string => join(folder, name)
const names = ['agent1', 'agent2', 'agent3', 'agent4', 'agent5', 'agent6', 'both', 'file', 'rsa', 'locked', 'bare']
const keys = new Map<string, KeyPair>()
const key = (name: string): KeyPair => keys.get(name) as KeyPair
let hostKey: KeyPair
let agent: SshAgent
/** Accepts `both`, after three keys at most. */
let strict: Sshd
/** Accepts no key, but logs every one. */
let deaf: Sshd

beforeAll(async () => {
  for (const name of names) {
    const options = {
      ...(name === 'rsa' ? { type: 'rsa' } : {}),
      ...(name === 'locked' || name === 'bare' ? { passphrase: 'right' } : {}),
    }
    keys.set(name, makeKey(folder, name, options))
  }
  rmSync(path('bare.pub'))
  hostKey = makeKey(folder, 'host')
  agent = await startAgent(path('agent'))
  agent.add(...names.slice(0, 7).map(path))
  strict = await startSshd(folder, { host: [hostKey], user: key('both') }, ['MaxAuthTries 3', 'LogLevel VERBOSE'])
  const elsewhere = mkdtempSync(path('deaf-'))
  deaf = await startSshd(elsewhere, { host: [hostKey], user: makeKey(elsewhere, 'unseen') }, [
    'MaxAuthTries 30',
    'LogLevel VERBOSE',
  ])
  writeFileSync(
    path('known'),
    [strict, deaf].map(({ port }) => knownHostLine(`[127.0.0.1]:${port}`, hostKey.publicKey)).join(''),
  )
})
afterAll(() => Promise.all([agent.close(), strict.close(), deaf.close()]))

function configure(sshd: Sshd, lines: readonly string[]): string {
  const file = path('config')
  const all = ['HostName 127.0.0.1', 'User root', `Port ${sshd.port}`, `UserKnownHostsFile ${path('known')}`, ...lines]
  writeFileSync(file, `Host w1\n${all.join('\n')}\n`)
  return file
}

const named = (name: string) => [`IdentityAgent ${agent.socket}`, `IdentityFile ${path(name)}`]
const endpoint = (file: string) => endpointOf({ host: 'w1' }, new SshConfig(file), 'root')

/** Returns the fingerprints of the keys that were offered to `deaf` meanwhile, in order. */
async function shownTo(logIn: () => unknown): Promise<readonly string[]> {
  const before = deaf.log.length
  await logIn()
  await vi.waitUntil(
    () => /(Connection (closed|reset) by|Disconnected from) authenticating/.test(deaf.log.slice(before)),
    {
      timeout: 30_000,
      interval: 20,
    },
  )
  return [...deaf.log.slice(before).matchAll(/Failed publickey for .* (SHA256:\S+)/g)].map(([, shown = '']) => shown)
}

it.each([
  ['keys of the agent alone', ['IdentityFile none']],
  ['a file that the agent has, too', [`IdentityFile ${path('both')}`]],
  ['a file that the agent does not have', [`IdentityFile ${path('file')}`]],
  ['several of both kinds', ['rsa', 'agent5', 'file', 'both', 'agent2'].map(name => `IdentityFile ${path(name)}`)],
  ['a public half whose private one is with the agent', [`IdentityFile ${path('both.pub')}`]],
  ['encrypted files', ['locked', 'file', 'bare'].map(name => `IdentityFile ${path(name)}`)],
  [
    'only the configured keys',
    ['IdentitiesOnly yes', ...['file', 'agent5', 'both'].map(name => `IdentityFile ${path(name)}`)],
  ],
  ['none of the agent', ['IdentityAgent none', ...['file', 'both'].map(name => `IdentityFile ${path(name)}`)]],
])('offers keys in the order of ssh: %s', async (_, lines) => {
  const file = configure(
    deaf,
    [`IdentityAgent ${agent.socket}`, ...lines].slice(lines[0] === 'IdentityAgent none' ? 1 : 0),
  )
  const theirs = await shownTo(() => spawnSync('ssh', ['-F', file, '-o', 'BatchMode=yes', 'w1', 'true']))
  const ours = await shownTo(() =>
    expect(connectSsh('w1', endpoint(file))).rejects.toMatchObject({ failure: { code: 'login-refused' } }),
  )
  expect(theirs.length).toBeGreaterThan(0)
  expect(ours).toEqual(theirs)
})

it('logs in with the configured key, even if the agent has many others', async () => {
  const connection = await connectSsh('w1', endpoint(configure(strict, named('both'))))
  await connection.close()
})

it('names the encoding of a key that PowerShell has saved', async () => {
  writeFileSync(path('wide'), `\uFEFF${makeKeyPair('wide').private}`, { encoding: 'utf16le', mode: 0o600 })
  const lines = ['IdentityAgent none', `IdentityFile ${path('wide')}`]
  await expect(connectSsh('w1', endpoint(configure(strict, lines)))).rejects.toMatchObject({
    failure: { code: 'login-refused', cause: expect.stringContaining('saved as UTF-16') },
  })
})

it('does not retry if the host closes the connection before the right key, and says how to configure it', async () => {
  const before = strict.log.length
  const lines = [`IdentityAgent ${agent.socket}`, 'IdentityFile none']
  await expect(connectSsh('w1', endpoint(configure(strict, lines)))).rejects.toMatchObject({
    exit: 69,
    failure: {
      code: 'login-refused',
      cause: expect.stringMatching(/^it allows 3 keys per login \(MaxAuthTries\).*tried: keys of the agent: 7$/),
      next: expect.stringContaining('IdentitiesOnly yes'),
    },
  })
  const logins = (): number => strict.log.slice(before).match(/Disconnecting authenticating user/g)?.length ?? 0
  await vi.waitUntil(() => logins() > 0, { timeout: 30_000, interval: 20 })
  expect(logins()).toBe(1)
})

it("offers a key file of the inventory before the agent's other keys", async () => {
  const file = configure(deaf, [`IdentityAgent ${agent.socket}`])
  const wanted = { host: 'w1', identityFiles: [path('file')] }
  const ours = await shownTo(() =>
    expect(connectSsh('w1', endpointOf(wanted, new SshConfig(file), 'root'))).rejects.toThrow(),
  )
  expect(ours[0]).toBe(fingerprint(key('file').publicKey))
  expect(ours).toHaveLength(8)
})

it('asks only for the passphrase of the key that the host accepts', async () => {
  const accepted = await startSshd(mkdtempSync(path('accepted-')), { host: [hostKey], user: key('bare') })
  writeFileSync(path('known'), knownHostLine(`[127.0.0.1]:${accepted.port}`, hostKey.publicKey))
  const ask = vi.fn(async () => new Secret('right'))
  const files = ['locked', 'file', 'bare'].map(name => `IdentityFile ${path(name)}`)
  const connection = await connectSsh('w1', endpoint(configure(accepted, files)), { keys: new KeyRing(ask) })
  await Promise.all([connection.close(), accepted.close()])
  expect(ask.mock.calls).toEqual([[path('bare')]])
})

test('all of a thousand pairs have complete keys', () => {
  const bytes = (line: string): number => Buffer.from(line.split(' ')[1] ?? '', 'base64').length
  const lengths = Array.from({ length: 1000 }, () => bytes(makeKeyPair('x').public))
  expect(new Set(lengths)).toEqual(new Set([4 + 'ssh-ed25519'.length + 4 + 32]))
})
