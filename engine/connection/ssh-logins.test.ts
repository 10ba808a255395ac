// Ways in which `ssh` can log in, beyond a plain key.
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Secret } from '../shell/secret.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import type { SshEndpoint } from './connection.ts'
import { connectSsh, type SshOptions } from './ssh.ts'
import { KeyRing } from './ssh-keys.ts'
import { startAgent } from './testing/agent.ts'
import { sshEndpoint } from './testing/endpoint.ts'
import { type KeyPair, makeKey } from './testing/keys.ts'
import { startSshd } from './testing/sshd.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'ssh-keygen', 'ssh-agent', 'sudo', 'unshare')

const folder = useEmptyFolder()
const at = (name: string) => join(folder, name)

/** Starts an sshd that accepts this key. The result logs in, and returns the user's name on the host. */
async function startHost(user: KeyPair, settings: readonly string[] = [], wrapper: readonly string[] = []) {
  const sshd = await startSshd(folder, { host: [makeKey(folder, 'host')], user }, settings, wrapper)
  onTestFinished(() => sshd.close())
  const logIn = async (own: Partial<SshEndpoint>, options: SshOptions = {}): Promise<string> => {
    const endpoint = sshEndpoint({ port: sshd.port, knownHostsFile: at('known_hosts'), ...own })
    const connection = await connectSsh('web', endpoint, { acceptNewHostKeys: true, ...options })
    const { stdout } = await connection.exec('whoami', { timeoutSeconds: 60 }).finally(() => connection.close())
    return stdout.toString().trim()
  }
  return { sshd, logIn }
}

/** `approval` is the script that the agent runs before each signature. */
async function agentWith(file: string, approval?: string): Promise<Partial<SshEndpoint>> {
  writeFileSync(at('askpass'), `#!/bin/sh\ncd "$(dirname "$0")"\necho >>prompts\n${approval}\n`, { mode: 0o755 })
  const agent = await startAgent(at('agent'), approval && at('askpass'))
  onTestFinished(() => agent.close())
  agent.add(file)
  return { agent: true, agentSocket: agent.socket }
}

const countPrompts = () => readFileSync(at('prompts'), 'utf8').length

describe('an agent that asks for approval', () => {
  const untilApproved = 'while [ -e prompts ] && [ ! -e approved ]; do sleep 0.05; done'

  test('may take longer than a handshake, also while another host begins its login', async () => {
    const key = makeKey(folder, 'user')
    const [{ logIn }, agent] = [await startHost(key), await agentWith(key.file, untilApproved)]
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true })
    const options = { keys: new KeyRing(), retrySeconds: 0 }
    const first = logIn(agent, options)
    await expect.poll(() => existsSync(at('prompts')), { timeout: 20_000 }).toBe(true)
    vi.advanceTimersByTime(60_000)
    expect((await options.keys.authMethodsFor(sshEndpoint(agent))).ready).toHaveLength(1)
    writeFileSync(at('approved'), '')
    expect([await first, countPrompts()]).toEqual(['root', 1])
  })

  test.each([
    ['refuses', 'exit 1', [], 'the agent refused to sign'],
    ["outlasts sshd's limit", untilApproved, ['LoginGraceTime 3'], 'it may be waiting for your approval'],
  ])('is asked once if it %s', async (_, approval, settings, cause) => {
    const key = makeKey(folder, 'user')
    const { logIn } = await startHost(key, settings)
    await expect(logIn(await agentWith(key.file, approval))).rejects.toMatchObject({
      exit: 69,
      failure: { message: 'The SSH agent did not sign the login to web', cause: expect.stringContaining(cause) },
    })
    expect(countPrompts()).toBe(1)
    writeFileSync(at('approved'), '')
  })
})

describe('an RSA key', () => {
  test.each([
    ['RFC4716', ''],
    ['RFC4716', 'sesame'],
    ['PEM', ''],
    ['PEM', 'sesame'],
  ])('that ssh-keygen -m %s wrote with the passphrase "%s" logs in', async (format, passphrase) => {
    const key = makeKey(folder, 'user', { type: 'rsa' })
    execFileSync('ssh-keygen', ['-qp', '-m', format, '-P', '', '-N', passphrase, '-f', key.file])
    const keys = new KeyRing(async () => new Secret(passphrase))
    expect(await (await startHost(key)).logIn({ identityFiles: [key.file] }, { keys })).toBe('root')
  })

  test('logs in through an agent', async () => {
    const key = makeKey(folder, 'user', { type: 'rsa' })
    expect(await (await startHost(key)).logIn(await agentWith(key.file))).toBe('root')
  })
})

describe('a PKCS8 key', () => {
  test.each([
    ['rsa', ''],
    ['ecdsa', ''],
    ['ecdsa', 'sesame'],
  ])('of type %s with the passphrase "%s" logs in', async (type, passphrase) => {
    const key = makeKey(folder, 'user', { type })
    execFileSync('ssh-keygen', ['-qp', '-m', 'PKCS8', '-P', '', '-N', passphrase, '-f', key.file])
    expect(readFileSync(key.file, 'utf8')).toMatch(/BEGIN (ENCRYPTED )?PRIVATE KEY/)
    const answers = ['wrong', passphrase]
    const keys = new KeyRing(async () => new Secret(answers.shift() ?? ''))
    expect(await (await startHost(key)).logIn({ identityFiles: [key.file] }, { keys })).toBe('root')
  })

  test('of type ed25519 logs in', async () => {
    const { privateKey, publicKey } = generateKeyPairSync('ed25519')
    writeFileSync(at('user'), privateKey.export({ format: 'pem', type: 'pkcs8' }))
    const blob = strings('ssh-ed25519', Buffer.from(publicKey.export({ format: 'jwk' }).x ?? '', 'base64url'))
    const key = { file: at('user'), publicKey: blob, publicLine: `ssh-ed25519 ${blob.toString('base64')}` }
    expect(await (await startHost(key)).logIn({ identityFiles: [key.file] })).toBe('root')
  })
})

describe('the method none', () => {
  test('logs in to a host that needs no key, with no key here or another one', async () => {
    writeFileSync(at('passwd'), `${readFileSync('/etc/passwd', 'utf8')}open::0:0::/:/bin/sh\n`)
    const wrapper = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/passwd && exec "$@"', at('passwd')]
    const settings = ['PasswordAuthentication yes', 'PermitEmptyPasswords yes', 'PermitRootLogin yes']
    const { logIn } = await startHost(makeKey(folder, 'user'), settings, wrapper)
    expect(await logIn({ user: 'open' })).toBe('root')
    expect(await logIn({ user: 'open', identityFiles: [makeKey(folder, 'other').file] })).toBe('root')
  })

  test('is not sent to a host that accepts a key', async () => {
    const key = makeKey(folder, 'user')
    const { sshd, logIn } = await startHost(key, ['LogLevel DEBUG1'])
    await logIn({ identityFiles: [key.file] })
    expect(sshd.log).toContain('method publickey')
    expect(sshd.log).not.toContain('method none')
  })

  test('leaves the missing key as the error if it is refused', async () => {
    const { logIn } = await startHost(makeKey(folder, 'user'))
    await expect(logIn({})).rejects.toThrow('There is no key to log in to web with')
  })
})

/** SSH's wire format. */
const strings = (...all: (string | Buffer)[]): Buffer =>
  Buffer.concat(all.flatMap(one => [Buffer.of(0, 0, 0, one.length), Buffer.from(one)]))

/** The file of a security key, as in OpenSSH's PROTOCOL.key and PROTOCOL.u2f. Only signing needs the device. */
function makeSecurityKey(): string {
  const shown = strings('sk-ssh-ed25519@openssh.com', Buffer.alloc(32, 1), 'ssh:')
  const secret = Buffer.concat([Buffer.alloc(8), shown, Buffer.of(1), strings('handle', '', ''), Buffer.of(1, 2, 3)])
  const head = [Buffer.from('openssh-key-v1\0'), strings('none', 'none', ''), Buffer.of(0, 0, 0, 1)]
  const body = Buffer.concat([...head, strings(shown, secret)]).toString('base64')
  const text = `-----BEGIN OPENSSH PRIVATE KEY-----\n${body}\n-----END OPENSSH PRIVATE KEY-----\n`
  writeFileSync(at('fido'), text, { mode: 0o600 })
  return at('fido')
}

function makeCertifiedKey(): string {
  const { file } = makeKey(folder, 'certified')
  execFileSync('ssh-keygen', ['-q', '-s', makeKey(folder, 'ca').file, '-I', 'ada', '-n', 'root', `${file}.pub`])
  return file
}

test.each([
  ['the security key', () => ({ identityFiles: [makeSecurityKey()] })],
  ['a security key in the agent', () => agentWith(makeSecurityKey())],
  ['the certificate', () => ({ identityFiles: [makeCertifiedKey()] })],
  ['a certificate in the agent', () => agentWith(makeCertifiedKey())],
])('says that it cannot use %s, and how to add an ordinary key', async (what, arrange) => {
  const { logIn } = await startHost(makeKey(folder, 'user'))
  await expect(logIn(await arrange())).rejects.toMatchObject({
    exit: 69,
    failure: {
      code: 'login-refused',
      cause: expect.stringContaining(`andamio cannot use ${what}`),
      next: expect.stringMatching(/ssh-copy-id .* root@127\.0\.0\.1$/),
    },
  })
})

test.each([
  [
    'KexAlgorithms sntrup761x25519-sha512@openssh.com',
    'Add mlkem768x25519-sha256 (OpenSSH 9.9 or later) or curve25519-sha256 to KexAlgorithms',
  ],
  ['Ciphers aes256-cbc', 'Add aes128-gcm@openssh.com to Ciphers'],
])('names the setting to change on a host with only %s', async (setting, next) => {
  const key = makeKey(folder, 'user')
  const { logIn } = await startHost(key, [setting])
  await expect(logIn({ identityFiles: [key.file] })).rejects.toMatchObject({
    failure: { code: 'unreachable', next: expect.stringContaining(next) },
  })
})

test('offers a post-quantum key exchange first', async () => {
  const key = makeKey(folder, 'user')
  const { sshd, logIn } = await startHost(key, ['LogLevel DEBUG2'])
  await logIn({ identityFiles: [key.file] })
  await vi.waitFor(() =>
    expect(sshd.log).toMatch(/peer client KEXINIT proposal.*\s+.*KEX algorithms: mlkem768x25519-sha256,/),
  )
})

test('answers the announcement of the host keys, so that the first command awaits no delayed ACK', async () => {
  const key = makeKey(folder, 'user')
  const { sshd, logIn } = await startHost(key, ['LogLevel DEBUG1'])
  await logIn({ identityFiles: [key.file] })
  await vi.waitFor(() => expect(sshd.log).toContain('rtype cancel-tcpip-forward want_reply 0'))
})
