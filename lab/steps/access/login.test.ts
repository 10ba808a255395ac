import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { knownHostLine } from '../../../engine/connection/known-hosts.ts'
import { listen } from '../../../engine/connection/testing/http.ts'
import { type KeyPair, makeKey } from '../../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../../engine/connection/testing/sshd.ts'
import { cliFile } from '../../../engine/inventory/called-as.mjs'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import type { Event, Unstamped } from '../../../engine/report/events.ts'
import { present } from '../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { kubeconfig, login } from './login.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

/** Paths in which a shell or ssh would misread characters without quotes. */
const home = mkdtempSync(join(tmpdir(), "andamio it's 100%h "))
const plain = useSharedFolder()
let hosts: readonly Sshd[]
let hostKey: KeyPair

beforeAll(async () => {
  hostKey = makeKey(plain, 'host')
  const keys = { host: [hostKey], user: makeKey(home, 'user key') }
  hosts = [await startSshd(plain, keys), await startSshd(plain, keys), await startSshd(plain, keys)]
  mkdirSync(join(home, '.ssh'))
})
afterAll(async () => {
  await Promise.all(hosts.map(host => host.close()))
  rmSync(home, { recursive: true })
})

const ports = () => hosts.map(({ port }) => port)

const env = { HOME: home, XDG_STATE_HOME: join(home, 'state') }

/** Returns arguments of `andamio ssh` for a host on this machine. */
function argumentsFor(host: string, command: readonly string[] = []): readonly string[] {
  const inventory = join(home, 'lab.yaml')
  const settings = `{ user: root, key: "./user key", agent: false }`
  const hosts = `  a: { groups: [workers], address: 127.0.0.1, ${host} }\n`
  writeFileSync(inventory, `lab: far\nprovider: static\nstatic: ${settings}\nhosts:\n${hosts}`)
  return ['--inventory', inventory, 'a', ...command]
}

const start = (args: readonly string[]) =>
  spawn(process.execPath, [cliFile, 'ssh', ...args], { env: { PATH: process.env.PATH, ...env } })

function writeKnownHosts(ports: readonly number[]): void {
  const lines = ports.map(port => knownHostLine(`[127.0.0.1]:${port}`, hostKey.publicKey))
  writeFileSync(join(home, '.ssh', 'known_hosts'), lines.join(''))
}

/** Returns arguments of `andamio ssh` for a host behind two jump hosts. */
function behindTwo(command?: readonly string[], known = ports()): readonly string[] {
  const [outer, inner, port] = ports()
  writeKnownHosts(known)
  return argumentsFor(`port: ${port}, jump: ["127.0.0.1:${outer}", "127.0.0.1:${inner}"]`, command)
}

/** Runs `andamio ssh` in this process. `typed` replaces the terminal's input; `ssh` is what ssh has printed. */
async function within(args: readonly string[], { typed = '', more = {} } = {}) {
  const [input, output] = [join(plain, 'typed'), join(plain, 'output')]
  writeFileSync(input, typed)
  const [keys, file] = [await open(input), await open(output, 'w')]
  try {
    const stdio = [keys.fd, file.fd, file.fd]
    const { exit, stderr } = await runInProcess(
      'ssh',
      args,
      { ...env, ...more },
      (_, { args: { host = '' }, rest }) => [login(host, rest, stdio)],
    )
    return { exit, stderr, ssh: readFileSync(output, 'utf8') }
  } finally {
    await keys.close()
    await file.close()
  }
}

it('uses the same key and known_hosts for jump hosts, and exits with the status of the shell', async () => {
  const { exit, ssh } = await within(behindTwo(), { typed: 'echo "here: $SSH_CONNECTION"\nexit 7\n' })
  expect(ssh).toContain(`127.0.0.1 ${ports()[2]}`)
  expect(exit).toBe(7)
})

it('runs the command after --, and passes stdin to it', async () => {
  const child = start(behindTwo(['--', 'echo', '--check', '"a  b";', 'cat;', 'exit 3']))
  child.stdin.on('error', () => undefined) // EPIPE if ssh did not start
  child.stdin.end('typed')
  const [stdout, stderr, [exit]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  expect(stdout, stderr).toBe('--check a  b\ntyped')
  expect(exit).toBe(3)
})

it.each([
  ['true', 0],
  ['kill -TERM $$', 69],
])('exits with the status of `%s`', async (ends, status) => {
  writeKnownHosts(ports())
  const { exit, ssh } = await within(argumentsFor(`port: ${ports()[0]}`, ['--', 'echo here;', ends]))
  expect([exit, ssh]).toEqual([status, 'here\n'])
})

it.each([
  ['the host', 2],
  ['a jump host', 0],
])('exits with 69 without a question if %s has an unknown host key', async (_, unknown) => {
  const known = ports().filter((_, i) => i !== unknown)
  const { exit, ssh } = await within(behindTwo([], known))
  expect(ssh).toContain('Host key verification failed')
  expect(exit).toBe(69)
})

it('stops ssh when it is terminated, also while ssh waits for a silent host', async () => {
  const server = createServer()
  const child = start(argumentsFor(`port: ${await listen(server)}`))
  const [silent] = (await once(server, 'connection')) as [Socket]
  const left = new Promise(resolve => silent.resume().once('error', resolve).once('close', resolve))
  silent.write('SSH-2.0-silent\r\n') // after this banner, ssh would wait forever
  child.kill('SIGTERM')
  expect(await once(child, 'exit')).toEqual([130, null])
  await left
})

it('reports that ssh is not installed', async () => {
  const { exit, stderr } = await within(behindTwo(), { more: { PATH: home } })
  expect(stderr).toContain('no-ssh')
  expect(exit).toBe(70)
})

const adminConf = `apiVersion: v1
kind: Config
clusters: [{ name: lab, cluster: { certificate-authority-data: Y2E=, server: https://10.0.0.10:6443 } }]
contexts: [{ name: admin@lab, context: { cluster: lab, user: admin } }]
current-context: admin@lab
users: [{ name: admin, user: { client-certificate-data: Y2VydA==, client-key-data: a2V5 } }]
`

it('reports the kubeconfig and how to use it, as text and as an event', async () => {
  const stateFolder = writeFolder()
  const events: Unstamped<Event>[] = []
  const run = partialRun({
    lab: { groups: new Map([['control-plane', ['cp']]]) },
    hosts: { found: new Map([['cp', { is: 'running' }]]) },
    ports: { isDirect: async () => true },
    stateFolder,
    emit: event => events.push(event),
    reach: () => ({
      lab: 'lab',
      stateFolder,
      hostsOf: () => ['cp'],
      addressOf: () => '198.51.100.7',
      readOn: async () => present(adminConf),
      tunnelTo: () => undefined,
    }),
  })
  await kubeconfig(undefined).perform(run)
  const path = join(stateFolder, 'kubeconfig')
  expect(await readFile(path, 'utf8')).toContain('198.51.100.7')
  const text = expect.stringMatching(
    `Use it: KUBECONFIG=${path} kubectl get nodes\nWithout kubectl here: .*andamio kubectl get nodes`,
  )
  expect(events).toEqual([{ type: 'notice', level: 'info', text, path }])
})
