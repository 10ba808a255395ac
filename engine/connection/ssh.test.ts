import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { stopChild } from '../process/testing/children.ts'
import { Secret } from '../shell/secret.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder, writeFolder } from '../testing/scratch.ts'
import type { SshEndpoint } from './connection.ts'
import { knownHostLine } from './known-hosts.ts'
import { connectSsh } from './ssh.ts'
import { KeyRing } from './ssh-keys.ts'
import { sshEndpoint } from './testing/endpoint.ts'
import { startFaultyProxy } from './testing/faulty-proxy.ts'
import { type KeyPair, makeKey } from './testing/keys.ts'
import { type Sshd, startSshd } from './testing/sshd.ts'
import { upload } from './upload.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const folder = useSharedFolder()
const knownHostsFile = join(folder, 'known_hosts')
let sshd: Sshd
let hostKey: KeyPair
let user: KeyPair

beforeAll(async () => {
  hostKey = makeKey(folder, 'host')
  user = makeKey(folder, 'user')
  sshd = await startSshd(folder, { host: [hostKey], user })
  writeFileSync(knownHostsFile, knownHostLine('real', hostKey.publicKey))
})
afterAll(() => sshd.close())

const endpoint = (changes: Partial<SshEndpoint> = {}): SshEndpoint =>
  sshEndpoint({ port: sshd.port, identityFiles: [user.file], knownHostsFile, hostKeyAlias: 'real', ...changes })

describe('a real sshd', () => {
  test('runs commands, scripts on stdin and many at once, and counts the answers', async () => {
    const connection = await connectSsh('real', endpoint())
    const result = await connection.exec('echo out; echo err >&2; exit 3', { timeoutSeconds: 5 })
    expect(result).toEqual({ code: 3, stdout: Buffer.from('out\n'), stderr: 'err\n' })
    const script = 'x=$(id -u); echo "root is $x"'
    expect((await connection.exec('sh -s', { stdin: script, timeoutSeconds: 5 })).stdout.toString()).toBe('root is 0\n')
    const numbers = Array.from({ length: 12 }, (_, index) => index)
    const many = await Promise.all(numbers.map(number => connection.exec(`echo ${number}`, { timeoutSeconds: 10 })))
    expect(many.map(({ stdout }) => Number(stdout))).toEqual(numbers)
    expect(connection.roundTrips).toBe(14)
    await connection.close()
  })

  test('names the signal that ended a command', async () => {
    const connection = await connectSsh('real', endpoint())
    expect(await connection.exec('kill -KILL $$', { timeoutSeconds: 5 })).toMatchObject({ code: null, signal: 'KILL' })
    await connection.close()
  })

  test('a command that times out is ended on the host, too, and the connection stays usable', async () => {
    const connection = await connectSsh('real', endpoint())
    const nap = `sleep 700.${process.pid}`
    const run = connection.exec(nap, { timeoutSeconds: 0.3 })
    await expect(run).rejects.toMatchObject({ failure: { code: 'command-timeout', place: `real: ${nap}` } })
    const gone = async (): Promise<boolean> =>
      (await connection.exec(`pgrep -f '^${nap}'`, { timeoutSeconds: 5 })).stdout.length === 0
    await vi.waitUntil(gone, { timeout: 30_000, interval: 20 })
    await connection.close()
  })

  test('five megabytes are sent and received unchanged', async () => {
    const connection = await connectSsh('real', endpoint())
    const content = randomBytes(5_000_000)
    const path = join(folder, 'five')
    await upload(connection, { path, content, mode: '0600', owner: 'root:root' })
    expect(readFileSync(path).equals(content)).toBe(true)
    const back = await connection.exec(`cat ${path}`, { timeoutSeconds: 20 })
    expect(createHash('sha256').update(back.stdout).digest('hex')).toBe(
      createHash('sha256').update(content).digest('hex'),
    )
    await connection.close()
  })

  test.each([200_000, 5_000_000])('an upload of %i bytes that is cut half way leaves only the old file', async size => {
    const wire = await startFaultyProxy(sshd.port)
    const target = writeFolder({ file: 'old' })
    const path = join(target, 'file')
    const connection = await connectSsh('real', endpoint({ port: wire.port }))
    wire.cutAfter(size / 2)
    const run = upload(connection, { path, content: randomBytes(size), mode: '0600', owner: 'root:root' })
    await expect(run).rejects.toMatchObject({ exit: 69, failure: { code: 'unreachable' } })
    await connection.close()
    await wire.close()
    // The command line of the receiving shell has the path.
    await vi.waitUntil(() => spawnSync('pgrep', ['-f', target]).status === 1, { timeout: 30_000, interval: 20 })
    expect([readdirSync(target), readFileSync(path, 'utf8')]).toEqual([['file'], 'old'])
  })

  test('is refused after its key has changed, even if new keys are accepted', async () => {
    const rebuilt = await startSshd(folder, { host: [makeKey(folder, 'rebuilt')], user })
    onTestFinished(() => rebuilt.close())
    const run = connectSsh('real', endpoint({ port: rebuilt.port }), { acceptNewHostKeys: true })
    await expect(run).rejects.toMatchObject({ failure: { code: 'host-key-changed' } })
    expect(readFileSync(knownHostsFile, 'utf8')).toBe(knownHostLine('real', hostKey.publicKey))
  })

  test('is reached through two jump hosts', async () => {
    const [outer, inner] = await Promise.all([
      startSshd(folder, { host: [hostKey], user }),
      startSshd(folder, { host: [hostKey], user }, ['PermitTTY no']),
    ])
    const jump = [endpoint({ port: outer.port }), endpoint({ port: inner.port })]
    const connection = await connectSsh('real', endpoint({ jump }))
    const script = "tr '\\0' '\\n' </proc/$PPID/environ >/dev/null; echo $SSH_CONNECTION"
    const result = await connection.exec(script, { timeoutSeconds: 5 })
    expect(result.stdout.toString()).toMatch(new RegExp(` 127.0.0.1 ${sshd.port}\n$`))
    await connection.close()
    await Promise.all([outer.close(), inner.close()])
  })

  test('a refusal by a jump host names the jump host, not the host behind it', async () => {
    const other = makeKey(folder, 'other')
    const jump = [endpoint({ port: sshd.port, identityFiles: [other.file] })]
    await expect(connectSsh('real', endpoint({ jump }))).rejects.toMatchObject({
      failure: {
        code: 'login-refused',
        message: expect.stringMatching(/^127\.0\.0\.1 \(on the way to real\) accepts none of the keys/),
        next: expect.stringMatching(/authorized_keys on 127\.0\.0\.1 \(on the way to real\)/),
      },
    })
  })

  test('authenticates with an agent', async () => {
    const socket = join(folder, 'agent')
    const agent = spawn('ssh-agent', ['-D', '-a', socket], { stdio: ['ignore', 'pipe', 'ignore'] })
    await once(agent.stdout, 'data')
    vi.stubEnv('SSH_AUTH_SOCK', socket)
    execFileSync('ssh-add', ['-q', user.file])
    const connection = await connectSsh('real', endpoint({ agent: true, identityFiles: [] }))
    expect((await connection.exec('true', { timeoutSeconds: 5 })).code).toBe(0)
    await connection.close()
    await stopChild(agent, 'SIGTERM')
  })

  test('uses the key file if the agent is gone', async () => {
    vi.stubEnv('SSH_AUTH_SOCK', join(folder, 'none'))
    const connection = await connectSsh('real', endpoint({ agent: true }))
    await connection.close()
  })
})

describe('an encrypted key', () => {
  const locked = (): string => {
    const file = join(folder, 'locked')
    writeFileSync(file, readFileSync(user.file), { mode: 0o600 })
    execFileSync('ssh-keygen', ['-q', '-p', '-P', '', '-N', 'right', '-f', file])
    return file
  }

  test('is unlocked with a passphrase: once for all hosts, and with a second try', async () => {
    const answers = ['wrong', 'right']
    const ask = vi.fn(async () => new Secret(answers.shift() ?? 'asked too often'))
    const keys = new KeyRing(ask)
    const identityFiles = [locked()]
    const hosts = ['a', 'b', 'c'].map(host => connectSsh(host, endpoint({ identityFiles }), { keys }))
    for (const connection of await Promise.all(hosts)) await connection.close()
    expect(ask).toHaveBeenCalledTimes(2)
  })

  test('is not unlocked if another key is accepted', async () => {
    const ask = vi.fn(async () => undefined)
    const connection = await connectSsh('real', endpoint({ identityFiles: [locked(), user.file] }), {
      keys: new KeyRing(ask),
    })
    await connection.close()
    expect(ask).not.toHaveBeenCalled()
  })

  test('is named in the error if there is no terminal, with advice', async () => {
    const identityFiles = [locked()]
    const run = connectSsh('real', endpoint({ identityFiles }))
    const failure = {
      code: 'login-refused',
      cause: `tried: ${identityFiles[0]} (encrypted)`,
      next: `Unlock the key first: ssh-add ${identityFiles[0]}`,
    }
    await expect(run).rejects.toMatchObject({ exit: 69, failure })
  })
})

test('a key that is not authorized is refused at once, naming what was tried', async () => {
  const unauthorized = makeKey(folder, 'stranger')
  const onRetry = vi.fn()
  const run = connectSsh('real', endpoint({ identityFiles: [unauthorized.file, join(folder, 'none')] }), { onRetry })
  const cause = `tried: ${unauthorized.file}, ${join(folder, 'none')}: no such file`
  await expect(run).rejects.toMatchObject({ exit: 69, failure: { code: 'login-refused', cause } })
  expect(onRetry.mock.calls.length).toBeLessThanOrEqual(1)
})
