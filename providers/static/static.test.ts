import { mkdirSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { knownHostLine } from '../../engine/connection/known-hosts.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { startAgent } from '../../engine/connection/testing/agent.ts'
import { type KeyPair, makeKey } from '../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../engine/connection/testing/sshd.ts'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { catchProblems } from '../../engine/inventory/testing/problems.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../../engine/testing/scratch.ts'
import { convert } from '../../lab/commands/import-ansible/convert.ts'
import { readAnsible } from '../../lab/commands/import-ansible/read.ts'
import { readSettings } from '../../lab/commands/import-ansible/settings.ts'
import { write } from '../../lab/commands/import-ansible/write.ts'
import { configOf, loginOf, staticProvider, validateStaticAddresses } from './static.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const home = useSharedFolder()
let keys: { readonly host: readonly KeyPair[]; readonly user: KeyPair }
let hosts: readonly Sshd[]

beforeAll(async () => {
  mkdirSync(join(home, '.ssh'))
  keys = { host: [makeKey(home, 'host')], user: makeKey(home, 'user') }
  hosts = [await startSshd(home, keys), await startSshd(home, keys)]
  writeFileSync(join(home, '.ssh', 'known_hosts'), hosts.map(knownLine).join(''))
})
beforeEach(() => {
  vi.stubEnv('HOME', home)
  vi.stubEnv('SSH_AUTH_SOCK', undefined)
})
afterAll(() => Promise.all(hosts.map(host => host.close())))

const here = { cwd: home, env: {} }
const knownLine = ({ port }: Sshd): string => knownHostLine(`[127.0.0.1]:${port}`, keys.host[0]?.publicKey as Buffer)

const parse = (rest: string) =>
  parseInventory(join(home, 'lab.yaml'), `lab: own\nprovider: static\n${rest}`, {
    roleVars: {},
    needs: validateStaticAddresses,
  })

async function find(config: string, rest: string): Promise<Record<string, SshEndpoint & { among: string }>> {
  writeFileSync(join(home, '.ssh', 'config'), config)
  const lab = parse(rest)
  const found = await staticProvider({ lab, stateFolder: '', cacheFolder: '', emit: () => undefined }).find()
  const endpoints = [...found].flatMap(([name, host]) =>
    host.is === 'running' ? [[name, { ...host.endpoint, among: host.address }]] : [],
  )
  return Object.fromEntries(endpoints)
}

async function run(endpoint: SshEndpoint | undefined): Promise<string> {
  const connection = await connectSsh('w1', endpoint as SshEndpoint, { retrySeconds: 1 })
  try {
    return (await connection.exec('echo "$SSH_CONNECTION"', { timeoutSeconds: 5 })).stdout.toString().trim()
  } finally {
    await connection.close()
  }
}

/** Starts a host that only ~/.ssh/config knows, behind another one. */
const config = () => `Host w1
  HostName 127.0.0.1
  Port ${hosts[1]?.port}
  IdentityFile ${keys.user.file}
  ProxyJump gate
Host gate
  HostName 127.0.0.1
  Port ${hosts[0]?.port}
  IdentityFile ${keys.user.file}
`

it('logs in to a host that only ~/.ssh/config knows, through a host that only it knows', async () => {
  const { w1 } = await find(config(), 'hosts:\n  w1: { groups: [workers] }\n')
  expect(w1?.jump).toHaveLength(1)
  expect(await run(w1)).toContain(`127.0.0.1 ${hosts[1]?.port}`)
})

it("logs in with the agent's key that IdentityFile names, whatever other keys the agent has", async () => {
  const agent = await startAgent(join(home, 'agent'))
  try {
    agent.add(...['first', 'second', 'third'].map(name => makeKey(home, name).file), keys.user.file)
    // Only the agent has the key itself.
    writeFileSync(join(home, 'shown.pub'), `${keys.user.publicLine}\n`)
    const strict = await startSshd(home, keys, ['MaxAuthTries 2'])
    try {
      writeFileSync(join(home, 'known'), knownLine(strict))
      for (const only of ['yes', 'no']) {
        const text = `Host w1
  HostName 127.0.0.1
  Port ${strict.port}
  UserKnownHostsFile ~/known
  IdentityAgent ~/agent
  IdentityFile ~/shown
  IdentitiesOnly ${only}
`
        const { w1 } = await find(text, 'hosts:\n  w1: { groups: [workers] }\n')
        expect(await run(w1)).toContain(`127.0.0.1 ${strict.port}`)
      }
    } finally {
      await strict.close()
    }
  } finally {
    await agent.close()
  }
})

it('logs in to a jump host and the host behind it with different keys', async () => {
  const own = makeKey(writeFolder(), 'own')
  const gate = await startSshd(dirname(own.file), { host: keys.host, user: own }, ['MaxAuthTries 1'])
  try {
    writeFileSync(join(home, 'known'), [gate, ...hosts].map(knownLine).join(''))
    const text = `UserKnownHostsFile ~/known\nHost gate\n  HostName 127.0.0.1\n  Port ${gate.port}\n  IdentityFile ${own.file}\n`
    const host = `{ address: 127.0.0.1, port: ${hosts[0]?.port}, key: ${keys.user.file}, jump: [gate] }`
    const agent = await startAgent(join(home, 'both'))
    agent.add(keys.user.file, own.file)
    for (const socket of ['none', agent.socket]) {
      const { w1 } = await find(`IdentityAgent ${socket}\n${text}`, `hosts:\n  w1: ${host}\n`)
      expect(await run(w1)).toContain(`127.0.0.1 ${hosts[0]?.port}`)
    }
    await agent.close()
  } finally {
    await gate.close()
  }
})

it('logs in to a jump host as the local user, if an Ansible inventory names none', async () => {
  const from = [fileURLToPath(new URL('fixtures/user-of-jump.ini', import.meta.url))]
  const converted = convert(readAnsible(from), { renamed: new Map(), settings: readSettings(from, here), folder: home })
  const text = write(converted, { lab: 'own', from, settingsFrom: [] })
  writeFileSync(join(home, '.ssh', 'config'), '')
  const lab = parseInventory(join(home, 'lab.yaml'), text, { roleVars: {} })
  const [w1] = lab.hosts.map(host => loginOf(host, lab, configOf(lab)))
  expect(w1).toMatchObject({ user: 'debian', jump: [{ address: '127.0.0.9', user: userInfo().username }] })
})

it('knows a host by a key in the second file of UserKnownHostsFile', async () => {
  const [host] = hosts
  writeFileSync(join(home, 'first'), '')
  writeFileSync(join(home, 'second'), knownLine(host as Sshd))
  const known = `UserKnownHostsFile ${home}/first ${home}/second`
  const text = `Host w1\n  HostName 127.0.0.1\n  Port ${host?.port}\n  IdentityFile ${keys.user.file}\n  ${known}\n`
  const { w1 } = await find(text, 'hosts:\n  w1: {}\n')
  expect(await run(w1)).toContain(`127.0.0.1 ${host?.port}`)
  writeFileSync(join(home, 'second'), '')
  await expect(run(w1)).rejects.toMatchObject({ failure: { code: 'host-key-unknown' } })
})

it('names the lines of ssh_config that applied to a host that does not answer', async () => {
  const text = 'Host w1\n  HostName 127.0.0.1\n  Port 9\n  User me\n  IdentityFile ~/user\n'
  const { w1 } = await find(text, 'hosts:\n  w1: { groups: [workers] }\n')
  await expect(run(w1)).rejects.toMatchObject({
    failure: { place: 'w1 (me@127.0.0.1:9, by ~/.ssh/config:2, ~/.ssh/config:3, ~/.ssh/config:4, ~/.ssh/config:5)' },
  })
})

it('reads another file, or none, if the inventory says so', async () => {
  writeFileSync(join(home, 'mine'), 'Host *\n  User other\n')
  const host = (file: string) => `static: { sshConfig: ${file} }\nhosts:\n  w1: { address: 192.0.2.1 }\n`
  expect((await find('User own\n', host('./mine'))).w1?.user).toBe('other')
  expect((await find('User own\n', host('none'))).w1?.user).toBe('root')
  await expect(find('', host('./gone'))).rejects.toThrow('there is no such file')
})

it('reports errors in the inventory before those in ssh_config', async () => {
  const host = 'hosts:\n  w1: { address: 192.0.2.1 }\n'
  await expect(find('User "own\n', `${host}wrong: {}\n`)).rejects.toThrow('wrong: unknown key')
  await expect(find('User "own\n', host)).rejects.toThrow('is not closed')
})

it('gives each host of a range its own addresses', async () => {
  const range = 'hosts:\n  "w[01:03]": { address: "192.0.2.[11:13]", internal: "10.0.0.[1:5:2]", port: 2222 }\n'
  const found = await find('', `static: { user: ann }\n${range}`)
  const seen = Object.entries(found).map(([name, { address, among, port, user }]) => [name, address, among, port, user])
  expect(seen).toEqual([
    ['w01', '192.0.2.11', '10.0.0.1', 2222, 'ann'],
    ['w02', '192.0.2.12', '10.0.0.3', 2222, 'ann'],
    ['w03', '192.0.2.13', '10.0.0.5', 2222, 'ann'],
  ])
})

it('gives hosts an address for each other, even if the inventory has a name', async () => {
  const named = 'hosts:\n  a: { address: localhost }\n  b: { address: no-such-host.invalid }\n'
  const found = await find('', named)
  expect(Object.values(found).map(({ address, among }) => [address, among])).toEqual([
    ['localhost', '127.0.0.1'],
    ['no-such-host.invalid', 'no-such-host.invalid'],
  ])
})

function messages(config: string, rest: string): readonly string[] {
  writeFileSync(join(home, '.ssh', 'config'), config)
  const problems = catchProblems(() => parse(rest))
  return problems.map(({ place, path, message }) => `${place.replace(/^.*lab.yaml:/, '')} ${path}: ${message}`)
}

it.each([
  [
    'a host without an address',
    'Host w2\n  HostName 192.0.2.2\n',
    'w1: {}\n  w2: {}',
    ['4:3 hosts.w1: has no address'],
  ],
  [
    'two names of one machine',
    'Host alias\n  HostName 192.0.2.1\n',
    'w1: { address: 192.0.2.1 }\n  w2: { address: alias }',
    ['5:18 hosts.w2.address: is at the address of w1, too: 192.0.2.1'],
  ],
  [
    'fewer addresses than hosts',
    '',
    '"w[1:3]": { address: "192.0.2.[1:2]" }',
    ['4:24 hosts.w[1:3].address: expected as many addresses as hosts, 3, got 2'],
  ],
  [
    'a range that leaves the network',
    '',
    '"w[1:2]": { address: "a[1:2].lan", internal: "10.0.0.[255:256]" }',
    ['4:48 hosts.w[1:2].internal: expected an IPv4 address such as 10.20.0.11, got "10.0.0.[255:256]"'],
  ],
])('refuses %s', (_, config, hosts, expected) => {
  expect(messages(config, `hosts:\n  ${hosts}\n`)).toEqual(expected)
})
