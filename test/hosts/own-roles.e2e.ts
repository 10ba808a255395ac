/**
 * Roles of one's own, from the installed package, on two native hosts: new role, the guide's role, exec, secrets, sudo
 * with a password, reboots, mistakes and bad input; and `andamio test`. Needs root, age and tmux.
 * `--verbose` prints every command with its output.
 */

import assert from 'node:assert'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import { figure } from '../support/log.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { createUserProject, roleSource } from '../support/user-project.ts'

const site = await startNativeHosts(['web1', 'web2'])
const [web1] = site.hosts
const began = performance.now()
const { run, write, remove } = await createUserProject()

const installSeconds = (performance.now() - began) / 1000

const up = 'andamio up -i lab.yaml'
const exec = 'andamio exec -i lab.yaml'
const password = 'corr3ct h0rse'

const useRoles = (roles: string, { login = '' } = {}) =>
  write(
    'lab.yaml',
    `lab: own-roles
provider: static
static: { sshConfig: ${site.sshConfig}, ${login} }
hosts:
  web1: &web { groups: [web] }
  web2: { <<: *web }
groups: { web: {} }
roles: [${roles}]
`,
  )

async function useRole(body: string, on = 'web1'): Promise<void> {
  await write('mine.mjs', roleSource('mine', body, "const secret = await ageSecrets('secrets.age')"))
  await useRoles(`{ role: ./mine.mjs, on: ${on} }`)
}

async function newRole(): Promise<void> {
  await run('andamio new role hello')
  await useRoles('./roles/hello')
  await run(`${up} --check`, 2)
  await run(up)
  figure('from npm install to a role on two hosts, scripted', (performance.now() - began) / 1000, { atMost: 600 }, 's')
  const end = JSON.parse(await run(`${up} --json 2>/dev/null | tail -n 1`))
  figure('round trips a host in the second run', end.roundTrips / 2, { atMost: 1 }, '')
  await web1.sh('echo edited >/etc/hello-example.conf')
  await run('andamio drift -i lab.yaml', 2, 'hello-example.conf')
  await run('andamio status -i lab.yaml', 0, 'web2 running')
  await run('andamio doctor -i lab.yaml')
  const types = `--typeRoots ${project}/node_modules/@types --types node --skipLibCheck`
  await run(
    `${project}/node_modules/.bin/tsc --noEmit --allowJs --strict --module nodenext ${types} roles/hello/role.mjs`,
  )
  for (const name of ['hello', 'base', '../up']) await run(`andamio new role ${name}`, 64)
}

async function guideRole(): Promise<void> {
  const guide = await readFile(join(project, 'docs/guides/roles.md'), 'utf8')
  await write('roles/web/role.mjs', /```js\n(.*?)```/s.exec(guide)?.[1] ?? '')
  await useRoles('./roles/hello, { role: ./roles/web, on: web1 }')
  await run(`${up} --only web --check --out plan.json`, 3, 'apt-packages nginx may change it')
  await run('andamio up --plan plan.json')
  expect(await (await fetch(`http://${web1.address}:8080`)).text(), 'the answer of nginx').toBe('web1')
  expect(await web1.sh('ss -Hltn sport = :80'), "the default site's socket").toBe('')
  await run(`${up} --only web --check`)
}

async function otherSources(): Promise<void> {
  await write(
    'typed/role.ts',
    roleSource('typed', "const path: string = '/etc/typed'; return [file({ path, content: facts.now().os.id })]"),
  )
  await write('package/package.json', JSON.stringify({ name: 'packed', exports: { import: './role.mjs' } }))
  await write(
    'package/role.mjs',
    roleSource('packed', "return [command({ id: 'fail', run: 'false', freshAfter: [] })]"),
  )
  await run('cp -r package node_modules/packed')
  await useRoles('./typed, packed')
  await run(up, 70, 'node_modules/packed/role.mjs:4:9')
  expect(await web1.sh('cat /etc/typed'), 'the file of the TypeScript role').toBe('debian')
}

async function execute(): Promise<void> {
  await useRoles('')
  await run(`${exec} web -- echo 'a  $b'`, 0, 'web1, web2 (exit 0) a $b')
  await run(`${exec} all --user nobody -- 'id -un; test -d /etc/nginx'`, 70, 'web1 (exit 0) nobody', 'web2 (exit 1)')
  await run(`${exec} web1 --timeout 1 -- sleep 60`, 70, 'timed out after 1 s')
  await run(`${exec} wbe -- true`, 64, 'web')
  await run(`${exec} web`, 64)
}

async function secrets(): Promise<void> {
  await run('mkdir -p config/andamio && age-keygen -o config/andamio/age.key && age-keygen -o other.key')
  await run(`printf 'db: 0123456789\nsudo: ${password}\n' | age -e -a -i config/andamio/age.key -o secrets.age`)
  await useRole(`return [
    file({ path: '/etc/db', content: text\`\${secret('db')}@\${lab.addressOf('web1')}\` }),
    command({ id: 'log in', user: 'debian', run: 'echo $PW | tee pw', env: { PW: secret('db') }, freshAfter: [] }),
  ]`)
  assert(
    !(await run(`${up} --diff --verbose --exec-log log && ! grep 0123456789 log`)).includes('0123456789'),
    'no output has the secret',
  )
  expect(await web1.sh('cat /home/debian/pw /etc/db'), 'the secret on the host').toBe(
    `0123456789\n0123456789@${web1.address}`,
  )
  await run(`ANDAMIO_AGE_KEY_FILE=other.key ${up}`, 64, 'secret-unreadable')
}

/** Adds to the file that `age` has written. */
async function secretVariable(): Promise<void> {
  await run(`EDITOR="sed -i '\\$a api: 9876543210'" andamio secrets edit secrets.age`, 0, 'api')
  await write(
    'token.mjs',
    `import { defineRole, resources } from 'andamio'
const token = ({ name, value }) => [resources.file({ path: '/etc/token-' + name, mode: '0600', content: value })]
export default defineRole({ name: 'token', vars: { name: '', value: '' }, resources: token })`,
  )
  const entry = (name: string) =>
    `{ role: ./token.mjs, vars: { name: ${name}, value: { secret: secrets.age#${name} } } }`
  await useRoles(`${entry('db')}, ${entry('api')}`)
  expect(await run(`${up} --diff --verbose`)).not.toContain('9876543210')
  expect(await web1.sh('cat /etc/token-db /etc/token-api'), 'the secrets on the host').toBe('01234567899876543210')
}

async function daemon(): Promise<void> {
  await useRole(`return [
    command({ id: 'daemon', run: 'nohup sleep 1d & echo $! >/run/daemon', creates: '/run/daemon' }),
    file({ path: '/etc/after-daemon', content: '' }),
  ]`)
  await run(`${exec} web1 -- 'sleep 1d & echo $! >/run/other-daemon'`)
  await run(up)
  await web1.sh('test -e /etc/after-daemon; kill $(cat /run/daemon /run/other-daemon)')
}

async function mistakes(): Promise<void> {
  await web1.sh('echo previous >/etc/kept')
  for (const [content, exit, message] of [
    ["btoa('user:' + secret('db'))", 70, 'a secret was converted'],
    ["'to ' + lab.addressOf('web2')", 70, 'a late value'],
    ["'listen ' + vars.listenPort", 70, 'no variable listenPort'],
    ["'listen ' + vars.tls.prot", 70, 'no variable tls.prot'],
    ["secret('bd')", 64, 'no value for bd'],
    ["'' ''", 64, 'Unexpected string'],
    ["'', validate: 'false'", 70, 'command-failed'],
  ] as const) {
    await useRole(`return [file({ path: '/etc/kept', content: ${content} })]`)
    await run(up, exit, message, 'mine.mjs:4')
  }
  expect(await web1.sh('cat /etc/kept'), 'the previous file').toBe('previous')
}

async function badInput(): Promise<void> {
  const sha256 = await web1.sh(`apt-get -qq install --no-install-recommends git >/dev/null
export EMAIL=lab@example.org
mkdir -p /srv/origin /opt/unpacked; cd /srv/origin; git init -qb main
for version in 1 2; do echo $version >version; git add version; git commit -qm $version; done
git clone -q . /opt/code; git -C /opt/code reset -q --hard HEAD~; echo mine >/opt/code/version
printf 'a 1\\r\\nb 1' >/etc/windows; echo previous >/etc/kept
tar -cPf /srv/outside.tar ../origin/version; sha256sum /srv/outside.tar | cut -c 1-64`)
  const url = 'file:///srv/outside.tar'
  const declare = (name: string, options: object) => useRole(`return [resources.${name}(${JSON.stringify(options)})]`)
  // The validation runs between the read and the write, so it can play the other program.
  const race = { path: '/etc/kept', edits: [{ line: 'ours' }], validate: 'echo theirs >/etc/kept' }
  for (const [name, options, code, look, left] of [
    ['download', { url, sha256: '0'.repeat(64), path: '/etc/kept' }, 'checksum-mismatch', 'cat /etc/kept', 'previous'],
    [
      'archive',
      { url, sha256, path: '/opt/unpacked' },
      'archive-refused',
      'ls -A /opt/unpacked; ls /opt',
      'code\nunpacked',
    ],
    ['editFile', race, 'file-changed', 'cat /etc/kept', 'theirs'],
    [
      'gitCheckout',
      { repository: '/srv/origin', path: '/opt/code' },
      'checkout-modified',
      'cat /opt/code/version',
      'mine',
    ],
    ['firewall', { allow: [{ port: 80 }] }, 'firewall-lockout', "find /etc -name 'andamio-firewall*'", ''],
  ] as const) {
    await declare(name, options)
    await run(up, 70, code, 'mine.mjs:4')
    expect(await web1.sh(look), `the host after ${code}`).toEqual(left)
  }
  await declare('editFile', { path: '/etc/windows', edits: [{ line: 'c 1' }] })
  await run(up)
  await run(`${up} --check`)
  expect(await web1.sh('cat /etc/windows; echo .'), 'a file with CRLF and no final newline').toBe(
    'a 1\r\nb 1\r\nc 1\r\n.',
  )
}

/** web2 keeps its rule NOPASSWD, so its sudo must not be sent the password. */
async function sudo(): Promise<void> {
  await web1.sh(`echo 'debian:${password}' | chpasswd; echo 'debian ALL=(ALL) PASSWD: ALL' >/etc/sudoers.d/zz`)
  await useRole("return [file({ path: '/etc/large', content: 'x'.repeat(20e6) })]")
  await run(up, 69, 'no-sudo', 'sudoPassword')
  await write('wrong', 'not the password')
  await useRoles('./mine.mjs', { login: 'sudoPassword: ./wrong' })
  await run(`${up} --limit web1`, 69, 'sudo-refused', 'the password is wrong')
  expect(await web1.sh('journalctl | grep -c "sudo:auth): authentication failure"'), 'failed attempts').toBe('1')
  await useRoles('./mine.mjs', { login: 'sudoPassword: secrets.age#sudo' })
  await run(up)
  await useRoles('./roles/hello', { login: 'sudoPassword: ask' })
  await run(up, 64, 'cannot-ask')
  await write(
    'terminal.sh',
    `t() { tmux -S tmux.socket "$@"; }
shows() { for _ in $(seq 120); do t capture-pane -p | grep -q "$1" && break; sleep 0.5; done; }
t new-session -d -x 120 -y 40 '${up}; echo "status $?"; read -r _'
shows 'Password for sudo'; t send-keys '${password}' Enter
shows '^status'; t capture-pane -p; t send-keys Enter`,
  )
  assert(!(await run('sh terminal.sh', 0, 'status 0')).includes(password), 'the password is not echoed')
  await web1.sh('rm /etc/sudoers.d/zz')
}

/** web1 holds the lease. */
async function reboots(): Promise<void> {
  const rebootAfter = (
    content: string,
    limit = 300,
  ) => `const setting = file({ path: '/etc/setting', content: '${content}' })
return [setting, reboot({ freshAfter: [setting], timeoutSeconds: ${limit} }), file({ path: '/run/after', content: '' })]`
  const slowShutdown = (seconds: number) =>
    web1.sh(`systemd-run -p After=ssh.service -p RemainAfterExit=yes -p 'ExecStop=/bin/sleep ${seconds}' true`)
  await web1.sh('touch /run/before /run/after')
  await slowShutdown(5)
  await useRole(rebootAfter('1'), 'web')
  await run(`${up} --check`, 2, 'reboot host')
  await run(up)
  await web1.sh('test ! -e /run/before && test -e /run/after')
  await run(`${up} --check`)

  await web1.sh('touch /run/reboot-required')
  await useRole('return [reboot()]')
  await run(up, 0, '/run/reboot-required')

  await web1.sh('systemctl mask ssh.service ssh.socket')
  await useRole(rebootAfter('2', 15))
  await run(up, 70, 'reboot-timeout', 'mine.mjs:5')
  await run(`${exec} web -- true`, 69, 'web2 (exit 0)', 'web1 cannot be reached')
}

step('a new role is applied by up, and seen by drift', newRole)
step("the guide's role serves, by a saved plan", guideRole)
step('roles may be TypeScript or packages', otherSources)
step('exec folds equal outputs', execute)
step('secrets from an age file reach the host and no log', secrets)
step('variables name secrets that `secrets edit` has saved, for two uses of a role', secretVariable)
step('daemons that a role and exec leave behind survive, and block nothing', daemon)
step('mistakes name their line and change nothing', mistakes)
step('bad input names its line, and the host keeps what it had', badInput)
step('sudo takes a password, and tries a wrong one once', sudo)
step('hosts reboot once, and one that does not return is reported', reboots)

describe('andamio test, on a local host', () => {
  const test = 'andamio test --provider local'

  step('a new role passes', async () => {
    const began = performance.now()
    await run('andamio new role greeter')
    await run(`${test} greeter --var greeter.greting=Hola`, 64, 'did you mean greeting')
    await run(`${test} greeter --var greeting=Hola`, 0, 'greeter passed: 2 changes')
    figure(
      'from npm install to a tested role, scripted',
      installSeconds + (performance.now() - began) / 1000,
      { atMost: 600 },
      's',
    )
  })
  step('a role that reboots once but always writes the time has that one problem', async () => {
    const body = `const setting = file({ path: '/etc/setting', content: '' })
return [setting, reboot({ freshAfter: [setting], timeoutSeconds: 180 }), file({ path: '/etc/now', content: Date() })]`
    await write('restless.mjs', roleSource('restless', body))
    await run(`${test} restless.mjs`, 70, 'has 1 problem', 'changed again in the second run: file /etc/now')
  })
  step('no lab is left', async () => {
    await run('! ls -d state/andamio/test-*')
  })
})

afterAll(async () => {
  await site.remove()
  await remove()
})
