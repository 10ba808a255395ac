import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { knownHostLine } from '../../../engine/connection/known-hosts.ts'
import { listen } from '../../../engine/connection/testing/http.ts'
import { makeKey } from '../../../engine/connection/testing/keys.ts'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { type Sshd, startSshd } from '../../../engine/connection/testing/sshd.ts'
import { cliFile } from '../../../engine/inventory/called-as.mjs'
import { recordUnfinishedRun } from '../../../engine/play/ending/unfinished-run.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { eventsOf } from '../../testing/events-of.ts'
import { runInProcess } from '../../testing/in-process.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const home = useSharedFolder()
let sshd: Sshd
let others: readonly Sshd[]

beforeAll(async () => {
  const host = makeKey(home, 'host')
  const keys = { host: [host], user: makeKey(home, 'key') }
  sshd = await startSshd(home, keys)
  others = [await startSshd(home, keys), await startSshd(home, keys)]
  await mkdir(join(home, '.ssh'))
  const known = [sshd, ...others].map(({ port }) => knownHostLine(`[127.0.0.1]:${port}`, host.publicKey))
  writeFileSync(join(home, '.ssh', 'known_hosts'), known.join(''))
})
afterAll(() => Promise.all([sshd, ...others].map(each => each.close())))

const env = { HOME: home, XDG_STATE_HOME: join(home, 'state') }

/** Runs `status` for a lab whose hosts listen on these ports. */
function status(ports: Readonly<Record<string, number>>, ...flags: readonly string[]) {
  return runInProcess('status', ['--inventory', inventoryOf(ports), ...flags], env)
}

function inventoryOf(ports: Readonly<Record<string, number>>): string {
  const hosts = Object.entries(ports).map(
    ([name, port]) =>
      `  ${name}: { groups: [${name === 'cp' ? 'control-plane' : 'workers'}], address: 127.0.0.1, port: ${port} }\n`,
  )
  const head = 'lab: seen\nprovider: static\nstatic: { user: root, key: ./key, agent: false }\n'
  const groups = 'groups:\n  cluster: { children: [control-plane, workers] }\n'
  writeFileSync(join(home, 'lab.yaml'), `${head}hosts:\n${hosts.join('')}${groups}`)
  return join(home, 'lab.yaml')
}

it('waits for all hosts before it ends', async () => {
  const [worker1 = 0, worker2 = 0] = others.map(({ port }) => port)
  const inventory = inventoryOf({ cp: sshd.port, worker1, worker2 })
  const child = spawn(process.execPath, [cliFile, 'status', '--json', '--inventory', inventory], {
    env: { PATH: process.env.PATH, ...env },
  })
  const [stdout, stderr, [exit]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  // One per host for its facts; the control plane's includes the request for the cluster.
  expect(stdout, stderr).toContain('"roundTrips":3,')
  expect(stderr).toMatch(/The lab seen is not ready\n +cause +There is no cluster\n/)
  expect(exit).toBe(69)
})

it('shows an unreachable host together with the others, as text and as data', async () => {
  const { exit, stdout, stderr } = await status({ cp: sshd.port, worker1: await findFreePort() }, '--json')
  expect(stderr).toMatch(/HOST +STATE +GROUPS\n/)
  expect(stderr).toMatch(/cp +running 127\.0\.0\.1 +control-plane/)
  expect(stderr).toMatch(/worker1 +does not answer +workers/)
  expect(stderr).toContain('There is no cluster.')
  expect(stderr).toContain('nothing listens there (ECONNREFUSED)')
  expect(exit).toBe(69)

  const events = eventsOf(stdout)
  expect(events.flatMap(event => (event.type === 'notice' && event.data ? [event.data] : []))).toEqual([
    { host: 'cp', is: 'running', address: '127.0.0.1', groups: ['all', 'cluster', 'control-plane'] },
    { host: 'worker1', is: 'unreachable', groups: ['all', 'cluster', 'workers'] },
    { cluster: null, why: 'There is no cluster.' },
  ])
})

it('reports the cluster as unknown if the control plane does not answer', async () => {
  const { exit, stdout } = await status({ cp: await findFreePort(), worker1: sshd.port })
  expect(stdout).toMatch(/cp +does not answer/)
  expect(stdout).toMatch(/worker1 +running/)
  expect(stdout).toMatch(/cp cannot be reached: nothing listens there/)
  expect(stdout).not.toContain('no node')
  expect(exit).toBe(69)
})

it('does not say that a lab without a cluster works while its last run is unfinished', async () => {
  const inventory = inventoryOf({ worker1: sshd.port })
  const library = fileURLToPath(new URL('../../program/library.ts', import.meta.url))
  const role = `import { defineRole } from '${library}'\nexport default defineRole({ name: 'web', resources: () => [] })`
  writeFileSync(join(home, 'web.mjs'), role)
  writeFileSync(inventory, readFileSync(inventory, 'utf8').replace(/^groups:.*/ms, 'roles: [./web.mjs]\n'))
  const state = writeFolder()
  const run = () => runInProcess('status', ['--inventory', inventory], { ...env, XDG_STATE_HOME: state })
  expect(await run()).toMatchObject({ exit: 0, stdout: expect.stringContaining('Done: the lab works') })
  await mkdir(join(state, 'andamio/seen'), { recursive: true })
  recordUnfinishedRun(join(state, 'andamio/seen'), { advice: 'up', command: 'up', isWhole: true })
  expect(await run()).toMatchObject({ exit: 0, stdout: expect.stringContaining('but an earlier run has not finished') })
})

it('contacts all hosts in parallel', async () => {
  // Each server stays silent until both have a connection, then closes them. A sequential client would open only one.
  const waiting = new Map<string, Socket>()
  let most = 0
  const silent = (name: string) =>
    createServer(socket => {
      waiting.set(name, socket)
      socket.resume().on('close', () => waiting.delete(name))
      most = Math.max(most, waiting.size)
      if (most === 2) for (const each of waiting.values()) each.destroy()
    })
  const [one, two] = [await listen(silent('worker1')), await listen(silent('worker2'))]
  const { exit, stdout } = await status({ cp: sshd.port, worker1: one, worker2: two })
  expect(most).toBe(2)
  expect(stdout).toMatch(/worker1 +does not answer[\s\S]*worker2 +does not answer/)
  expect(exit).toBe(69)
})
