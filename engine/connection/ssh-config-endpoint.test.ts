import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, it, vi } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { SshConfig } from './ssh-config.ts'
import { endpointOf, type LoginOverrides } from './ssh-config-endpoint.ts'
import { readJump } from './ssh-jump.ts'

suiteNeeds('ssh')

const systemKnownHosts = ['/etc/ssh/ssh_known_hosts', '/etc/ssh/ssh_known_hosts2']
const home = useSharedFolder()
mkdirSync(join(home, '.ssh', 'conf.d'), { recursive: true })
beforeEach(() => vi.stubEnv('HOME', home))

function login(text: string, wanted: LoginOverrides) {
  writeFileSync(join(home, '.ssh', 'config'), text)
  return endpointOf(wanted, new SshConfig(), 'root')
}

const refusal = (text: string, wanted: LoginOverrides = { host: 'w1' }) => {
  try {
    login(text, wanted)
  } catch (error) {
    const { exit, failure } = error as { exit: number; failure: { code: string; place: string; message: string } }
    expect([exit, failure.code]).toEqual([64, 'ssh-config-invalid'])
    return `${failure.place} ${failure.message}`
  }
  return 'none'
}

it('uses the same values as ssh, and reports their lines', () => {
  const text = `Host w*
    HostName %h.lan
    User deploy
    Port 2222
    IdentityFile ~/.ssh/%h-%r
    IdentityFile "%d/key of %n"
    IdentitiesOnly yes
    IdentityAgent \${AGENT}/%u
    UserKnownHostsFile ~/known %d/other
    HostKeyAlias one
`
  vi.stubEnv('AGENT', '/run/agents')
  expect(login(text, { host: 'w1' })).toEqual({
    address: 'w1.lan',
    user: 'deploy',
    port: 2222,
    identityFiles: [`${home}/.ssh/w1.lan-deploy`, `${home}/key of w1`],
    agent: true,
    agentSocket: `/run/agents/${userInfo().username}`,
    identitiesOnly: true,
    knownHostsFile: `${home}/known`,
    otherKnownHosts: [`${home}/other`, ...systemKnownHosts],
    hostKeyAlias: 'one',
    jump: [],
    configLocations: [2, 4, 10, 3, 5, 6, 8, 7, 9].map(line => `~/.ssh/config:${line}`),
  })
})

it('gives priority to the inventory', () => {
  const text = 'Host *\n  User deploy\n  Port 2222\n  IdentityFile /theirs\n  ProxyJump gate\n  IdentityAgent none\n'
  const wanted = { host: '192.0.2.1', user: 'me', port: 22, identityFiles: ['/mine'], agent: true, jump: [] }
  expect(login(text, wanted)).toMatchObject({
    address: '192.0.2.1',
    user: 'me',
    port: 22,
    identityFiles: ['/mine'],
    agent: true,
    jump: [],
  })
})

it("tests `Match user` with the inventory's user, else with the default one", () => {
  const text = 'Match user ann\n  Port 2200\nMatch user root\n  Port 2201\n'
  expect(login(text, { host: 'w1', user: 'ann' }).port).toBe(2200)
  expect(login(text, { host: 'w1' }).port).toBe(2201)
})

it("uses ssh's own defaults otherwise", () => {
  const { configLocations, ...rest } = login('', { host: 'w1' })
  const usual = { address: 'w1', port: 22, user: 'root', identityFiles: [], agent: true, jump: [] }
  const [knownHostsFile, second] = ['known_hosts', 'known_hosts2'].map(name => `${home}/.ssh/${name}`)
  expect(rest).toEqual({ ...usual, knownHostsFile, otherKnownHosts: [second, ...systemKnownHosts] })
  writeFileSync(join(home, '.ssh', 'id_ed25519'), '')
  expect(login('', { host: 'w1' }).identityFiles).toEqual([`${home}/.ssh/id_ed25519`])
  expect(login('IdentityFile none\n', { host: 'w1' }).identityFiles).toEqual([])
  rmSync(join(home, '.ssh', 'id_ed25519'))
})

it('uses the jump hosts, each with its own settings, and the outermost with its own ProxyJump', () => {
  const text = `Host w1
    ProxyJump ann@outer:2201,inner
Host outer
    HostName 192.0.2.9
    ProxyJump gate
    User bob
Host inner
    User carl
    ProxyJump nowhere
Host gate
    HostName %h.%%.example
`
  const { jump } = login(text, { host: 'w1', user: 'me', identityFiles: ['/mine'] })
  const gate = { address: 'gate.%.example', user: 'ann', port: 22, jump: [], identityFiles: ['/mine'] }
  expect(jump).toMatchObject([
    {
      address: '192.0.2.9',
      user: 'ann',
      port: 2201,
      identityFiles: ['/mine'],
      jump: [{ ...gate, user: userInfo().username }],
    },
    { address: 'inner', user: 'carl', port: 22, jump: [] },
  ])
})

it('treats a ProxyCommand that only connects through another host as a jump host', () => {
  const only = (command: string) => {
    const file = join(home, 'own')
    writeFileSync(file, `Host w1\n  ProxyCommand ${command}\n`)
    return endpointOf({ host: 'w1' }, new SshConfig(file), 'root').jump
  }
  expect(only('ssh -q -W %h:%p ann@gate')).toMatchObject([{ address: 'gate', user: 'ann', port: 22 }])
  expect(only('exec ssh gate -p 2222 -W [%h]:%p')).toMatchObject([{ address: 'gate', port: 2222 }])
  expect(only('none')).toEqual([])
  expect(() => only('nc %h %p')).toThrow('ProxyCommand is not supported here: nc %h %p')
  const ann = { address: 'gate', user: 'ann' }
  expect(only('ssh -i "/keys/my key" -W %h:%p ann@gate')).toMatchObject([{ ...ann, identityFiles: ['/keys/my key'] }])
  for (const command of [
    'ssh -A -W %h:%p -q ann@gate',
    'ssh -W %h:%p -o StrictHostKeyChecking=no -o "ProxyCommand none" ann@gate',
    'ssh -axqW %h:22 -l ann gate',
    'ssh -oUser=ann gate nc %h %p',
    'ssh -e none ann@gate "nc -q0 %h %p" 2>/dev/null',
  ])
    expect(only(command), command).toMatchObject([ann])
  for (const options of [
    '-F other -W %h:%p',
    '-o HostName=b -W %h:%p',
    '-J b -W %h:%p',
    '-W %h:2222',
    '-W db:%p',
    '-l $ME -W %h:%p',
  ])
    expect(() => only(`ssh ${options} gate`), options).toThrow('ProxyCommand is not supported here')
})

it('reads included files in place, but not those of an inactive block', () => {
  writeFileSync(join(home, '.ssh', 'conf.d', '10-a.conf'), 'Host w1\n  User first\n')
  writeFileSync(join(home, '.ssh', 'conf.d', '20-b.conf'), 'Host w1\n  User second\n  Port 2200\n')
  writeFileSync(join(home, '.ssh', 'conf.d', '.hidden.conf'), 'Port 1\n')
  const text = 'Host other\n  Include ~/.ssh/none\nHost *\n  Include conf.d/*.conf\n  Port 2201\n'
  expect(login(text, { host: 'w1' })).toMatchObject({ user: 'first', port: 2200 })
  expect(login('Host other\n  Include conf.d/*.conf\n', { host: 'w1' })).toMatchObject({ user: 'root', port: 22 })
})

it.each([
  ['Port 99999', '~/.ssh/config:1 99999 is not a port'],
  ['User', '~/.ssh/config:1 user has no value'],
  ['User "a', '~/.ssh/config:1 the quote " is not closed'],
  ['HostName -oProxyCommand=x', '~/.ssh/config:1 "-oProxyCommand=x" is not an address'],
  ['HostName %p', '~/.ssh/config:1 %p is not supported here'],
  ['IdentityFile %T', '~/.ssh/config:1 %T is not supported here'],
  [
    'IdentityFile ~no-such-user/key',
    '~/.ssh/config:1 cannot resolve ~no-such-user: /etc/passwd has no user no-such-user',
  ],
  [`IdentityFile \${NO_SUCH_THING}`, '~/.ssh/config:1 the environment variable NO_SUCH_THING is not set'],
  ['ProxyJump a b', '~/.ssh/config:1 "a b" is not a jump host'],
  ['Host w1\n  ProxyJump w1', '~/.ssh/config:2 w1 is its own jump host'],
  ['Match host\n  Port 1', '~/.ssh/config:1 Match host has no value'],
  ['Match all host w1', '~/.ssh/config:1 `Match all` cannot be combined with other criteria'],
  ['Include config', '~/.ssh/config:1 Include is nested too deeply'],
  [
    'Match host w1 exec "true"\n  Port 1',
    '~/.ssh/config:2 whether port applies to w1 depends on a command or a network, which only ssh itself checks',
  ],
])('refuses `%s`', (text, message) => {
  expect(refusal(`${text}\n`)).toBe(message)
})

it('ignores a `Match exec` that makes no difference', () => {
  const text =
    'Match host db exec "false"\n  Port 1\nHost *\n  Port 22\nMatch exec "gpg-connect-agent"\n  Port 2\n  ForwardAgent yes\n'
  expect(login(text, { host: 'w1' }).port).toBe(22)
})

it('knows the names of this machine', () => {
  expect(login('IdentityFile /k/%l/%L/%i/%%\n', { host: 'w1' }).identityFiles).toEqual([
    `/k/${hostname()}/${hostname().replace(/\..*$/, '')}/${userInfo().uid}/%`,
  ])
})

/** Returns the values that OpenSSH's own client uses for `w1`. */
function askSsh(file: string): Record<string, string> {
  const message = execFileSync('ssh', ['-G', '-F', file, 'w1'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
  return Object.fromEntries(message.split('\n').map(line => [line.replace(/ .*/, ''), line.replace(/^\S+ /, '')]))
}

it.each([
  ['tokens', 'HostName Db.LAN\nPort 2200\nUser ann\nUserKnownHostsFile /a/%d/%h-%n-%p-%r-%u-%i-%l-%L-%k-%%\n'],
  ['the hash of all tokens', 'HostName db.lan\nUser ann\nUserKnownHostsFile /a/%C\n'],
  ['tokens of an alias', 'HostKeyAlias One\nUserKnownHostsFile /a/%k\n'],
  [
    'several files, quoted and by a variable',
    `UserKnownHostsFile "/a b" \${PWD}/c /d\nGlobalKnownHostsFile /e ~/f %h\n`,
  ],
  ['the home of another user', 'UserKnownHostsFile ~root/a ~root\n'],
  ['nothing', 'Port 22\n'],
])('uses known_hosts files as ssh does: %s', (_, text) => {
  const file = join(home, 'compared')
  writeFileSync(file, text)
  // ssh takes the home from /etc/passwd.
  vi.stubEnv('HOME', userInfo().homedir)
  const theirs = askSsh(file)
  const ours = endpointOf({ host: 'w1' }, new SshConfig(file), userInfo().username)
  expect([ours.address.toLowerCase(), String(ours.port), ours.user]).toEqual([
    theirs.hostname,
    theirs.port,
    theirs.user,
  ])
  expect(ours.hostKeyAlias).toBe(theirs.hostkeyalias)
  expect([ours.knownHostsFile, ...(ours.otherKnownHosts ?? [])].join(' ')).toBe(
    `${theirs.userknownhostsfile} ${theirs.globalknownhostsfile}`,
  )
})

it('uses files of revoked host keys, and none for `none`', () => {
  expect(login('RevokedHostKeys ~/gone /x/%h\n', { host: 'w1' }).revokedHostKeys).toEqual([`${home}/gone`, '/x/w1'])
  expect(login('RevokedHostKeys none\n', { host: 'w1' }).revokedHostKeys).toBeUndefined()
})

it('expands the token of the jump host, which OpenSSH has since 9.8', () => {
  const text = 'Host w1\n  ProxyJump x,ann@gate:22\n  UserKnownHostsFile /a/%j\n'
  expect(login(text, { host: 'w1' }).knownHostsFile).toBe('/a/gate')
})

it("tries a jump host's own keys first, then those of the host behind it", () => {
  const text = 'Host gate\n  IdentityFile /gate\n'
  const { jump } = login(text, { host: 'w1', identityFiles: ['/mine'], jump: [{ address: 'gate' }, { address: 'b' }] })
  expect(jump.map(({ identityFiles }) => identityFiles)).toEqual([['/gate', '/mine'], ['/mine']])
  writeFileSync(join(home, '.ssh', 'id_ed25519.pub'), '')
  expect(
    login('', { host: 'w1', identityFiles: ['/mine'], jump: [{ address: 'gate' }] }).jump[0]?.identityFiles,
  ).toEqual([join(home, '.ssh', 'id_ed25519'), '/mine'])
  rmSync(join(home, '.ssh', 'id_ed25519.pub'))
})

it.each([
  ['ann.lee@my_bastion', { user: 'ann.lee', address: 'my_bastion' }],
  ['[2001:db8::9]:22', { address: '2001:db8::9', port: 22 }],
  ['ann@corp.example@gate:2200', { user: 'ann@corp.example', address: 'gate', port: 2200 }],
  ['ssh://Ann@gate/', { user: 'Ann', address: 'gate' }],
  ['gate:', { address: 'gate' }],
  ['2001:db8::9', undefined],
  ['-oProxyCommand=x', undefined],
  ['-oProxyCommand=x@gate', undefined],
  ['gate:0', undefined],
  ['a b', undefined],
  ['a/b', undefined],
])('accepts %s as a jump host', (text, jump) => {
  expect(readJump(text)).toEqual(jump)
  const file = join(home, 'compared')
  writeFileSync(file, `ProxyJump ${text}\n`)
  // ssh itself would take a program's options for names.
  const refused = /^-| /.test(text) || spawnSync('ssh', ['-G', '-F', file, 'w1'], { stdio: 'ignore' }).status !== 0
  expect(refused).toBe(jump === undefined)
})
