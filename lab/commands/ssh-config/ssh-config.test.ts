import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { parse } from 'yaml'
import { knownHostLine } from '../../../engine/connection/known-hosts.ts'
import { SshConfig } from '../../../engine/connection/ssh-config.ts'
import { endpointOf } from '../../../engine/connection/ssh-config-endpoint.ts'
import { type KeyPair, makeKey } from '../../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../../engine/connection/testing/sshd.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { runForText } from '../../../engine/process/testing/children.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { labEndpoint } from '../../../providers/shared/keys.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { sshConfig } from './ssh-config.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'ssh-keygen', 'scp')

const folder = useSharedFolder()
/** A path in which a shell or ssh would misread characters without quotes. */
const home = join(folder, "it's 100%h")
const config = join(folder, 'lab.ssh')
const inventory = join(home, 'lab.yaml')
const env = { HOME: home, XDG_STATE_HOME: join(home, 'state') }
let servers: readonly [outer: Sshd, inner: Sshd, target: Sshd]
let keys: { host: [KeyPair]; user: KeyPair }

beforeAll(async () => {
  mkdirSync(join(home, '.ssh'), { recursive: true })
  keys = { host: [makeKey(folder, 'host')], user: makeKey(home, 'user key') }
  servers = [await startSshd(folder, keys), await startSshd(folder, keys), await startSshd(folder, keys)]
  const [outer, inner, target] = servers.map(({ port }) => port)
  writeFileSync(
    inventory,
    `lab: far
provider: static
static: { user: root, key: ./user key, agent: false }
hosts:
  web: { groups: [control-plane], address: 127.0.0.1, port: ${target}, jump: ["127.0.0.1:${outer}", "127.0.0.1:${inner}"] }
  "no": { groups: [workers], address: 127.0.0.1, port: ${outer} }
`,
  )
})
afterAll(() => Promise.all(servers.map(server => server.close())))

function trust(known: readonly Sshd[]): void {
  const lines = known.map(({ port }) => knownHostLine(`[127.0.0.1]:${port}`, keys.host[0].publicKey))
  writeFileSync(join(home, '.ssh/known_hosts'), lines.join(''))
}
beforeEach(() => trust(servers))

/** Returns what `act` writes to this process's stdout and stderr. */
async function printedBy(act: () => Promise<unknown>): Promise<readonly string[]> {
  const spies = [process.stdout, process.stderr].map(stream =>
    vi.spyOn(stream, 'write').mockImplementation((_, done?: unknown) => (done as () => true)?.()),
  )
  await act()
  return spies.map(spy => spy.mock.calls.map(([text]) => text).join(''))
}

async function print(...flags: readonly string[]): Promise<string> {
  const run = async () =>
    expect(await runInProcess('ssh-config', ['-i', inventory, ...flags], env)).toMatchObject({ exit: 0 })
  const [text = ''] = await printedBy(run)
  return text
}

const scp = (host: string) => runForText('scp', ['-F', config, inventory, `${host}:${folder}/${host}.copy`])

it('lets scp copy through two jump hosts, under both names', async () => {
  writeFileSync(config, await print())
  for (const host of ['web', 'no.far']) {
    expect(await scp(host)).toMatchObject({ exit: 0 })
    expect(readFileSync(join(folder, `${host}.copy`))).toEqual(readFileSync(inventory))
  }
  expect(servers.map(({ log }) => log.includes('Accepted publickey'))).toEqual([true, true, true])
})

it("means the same to andamio, which reads it if the user's ssh_config includes it", async () => {
  writeFileSync(config, await print())
  const [outer, inner, target] = servers.map(({ port }) => ({ port, user: 'root', identityFiles: [keys.user.file] }))
  expect(endpointOf({ host: 'web' }, new SshConfig(config), 'nobody')).toMatchObject({
    ...target,
    jump: [{ ...inner, jump: [outer] }],
  })
})

it.each([0, 1, 2])('refuses an unknown host key at hop %i', async unknown => {
  writeFileSync(config, await print())
  trust(servers.toSpliced(unknown, 1))
  expect((await scp('web')).stderr).toContain('Host key verification failed')
})

it('gives Ansible the groups, and arguments with which ssh logs in', async () => {
  const { all } = parse(await print('--ansible'), { schema: 'yaml-1.1' })
  expect(all.children).toMatchObject({ control_plane: { hosts: { web: null } }, workers: { hosts: { no: null } } })
  const { ansible_host: host, ansible_port: port, ansible_user: user, ansible_ssh_common_args: args } = all.hosts.web
  const line = `ssh -F none ${args} -p ${port} -l ${user} ${host} printenv SSH_CONNECTION`
  expect((await runForText('sh', ['-c', line])).stdout).toMatch(new RegExp(` ${servers[2].port}\n$`))
})

it('knows a created host by its name, and leaves out those that are not running', async () => {
  const layout = labLayout(home).host('cp')
  const endpoint = labEndpoint('cp', layout, '192.0.2.7', { user: 'debian', identityFiles: [keys.user.file] })
  const run = createRun({
    lab: { ...labOf(['cp', 'worker1']), name: 'small' },
    options: { playbook: 'ssh-config', traits: {} },
  })
  run.hosts.found = new Map([
    ['cp', { is: 'running', endpoint, address: '192.0.2.7' }],
    ['worker1', { is: 'stopped' }],
  ])
  const [text = '', warning] = await printedBy(() => sshConfig().perform(run))
  writeFileSync(config, text)
  // -G prints the settings, and does not connect.
  expect(execFileSync('ssh', ['-G', '-T', '-F', config, 'cp.small'], { encoding: 'utf8' }).split('\n')).toEqual(
    expect.arrayContaining(['hostkeyalias cp', 'identitiesonly yes', `userknownhostsfile ${layout.knownHosts}`]),
  )
  expect([text.includes('worker1'), warning]).toEqual([false, 'Skipped hosts that are not running: worker1\n'])
  run.hosts.found = new Map([['worker1', { is: 'stopped' }]])
  await expect(sshConfig().perform(run)).rejects.toMatchObject({ exit: 69, failure: { code: 'host-not-running' } })
})
