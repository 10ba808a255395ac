/** What a command leaves behind, and odd logins, with a real sshd: as root, and as a user with sudo. */
import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import type { Connection } from '../../connection/connection.ts'
import { knownHostLine } from '../../connection/known-hosts.ts'
import { connectSsh } from '../../connection/ssh.ts'
import { sshEndpoint } from '../../connection/testing/endpoint.ts'
import { makeKey } from '../../connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../connection/testing/sshd.ts'
import { absent } from '../../resource/resource.ts'
import { HostWriterOverSsh } from '../../resource/writer.ts'
import { command } from '../../resources/command.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { sh } from '../../shell/sh.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { useSharedFolder } from '../../testing/scratch.ts'
import { factsAfterFirstBoot } from './first-boot.ts'

suiteNeeds('/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const root = usePrivateRoot()
const folder = useSharedFolder()
const knownHostsFile = join(folder, 'known_hosts')
let sshd: Sshd

beforeAll(async () => {
  // All private roots see the same processes, so userdel in another one would take these for its own user's.
  await root().sh(`mkdir -p /run/sshd; useradd -u 24680 -m -p '*' -s /bin/bash ana
echo 'ana ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ana`)
  const keys = { host: [makeKey(folder, 'host')] as const, user: makeKey(folder, 'user') }
  writeFileSync(knownHostsFile, knownHostLine('real', keys.host[0].publicKey))
  sshd = await startSshd(folder, keys, [], root().mountNamespacePrefix)
  chmodSync(folder, 0o755)
  chmodSync(join(folder, 'authorized_keys'), 0o644)
})
afterAll(() => sshd.close())

beforeEach(() => root().sh('mkdir -m 1777 /srv/t'))
// This ends every process that a test has left. One of them may create a file while the folder is being removed.
afterEach(() => root().sh('until rm -rf /srv/t; do :; done; flock /run/lock/andamio true'))

/** Runs until the test ends, or until `/srv/t/end` exists. It prints all the time, and counts its rounds. */
const daemon = 'cd /srv/t; while [ ! -e end ] && echo >>rounds; do echo noise; sleep 0.02; done'

const isLocked = async () => (await root().sh('flock -n /run/lock/andamio true || echo locked')) === 'locked'
const rounds = async () => Number(await root().sh('cat /srv/t/rounds 2>/dev/null | wc -l'))
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 30_000 })
const keepsRunning = async () => eventually(rounds).toBeGreaterThan((await rounds()) + 3)

async function connect(user: string): Promise<Connection> {
  const login = { user, port: sshd.port, identityFiles: [join(folder, 'user')], knownHostsFile, hostKeyAlias: 'real' }
  const connection = await connectSsh('real', sshEndpoint(login))
  onTestFinished(() => connection.close())
  return connection
}

const { signal } = new AbortController()

const writerOn = (connection: Connection, onWait: (detail?: string) => void = () => undefined) =>
  new HostWriterOverSsh({
    connection,
    signal,
    facts: root().writer.facts,
    emit: event => event.type === 'wait' && onWait(event.detail),
    writerOf: () => Promise.reject(new Error('no other target here')),
  })

const runCommand = (connection: Connection, run: string, more: { timeoutSeconds?: number; user?: string } = {}) =>
  command({ id: 'start', run, creates: '/srv/never', timeoutSeconds: 100, ...more }).apply(writerOn(connection), absent)

describe.each(['root', 'ana'])('logged in as %s', user => {
  it.each([
    ['with its output closed', sh`nohup sh -c ${daemon} >/dev/null 2>&1 &`, {}],
    ['with its output open', sh`sh -c ${daemon} &`, {}],
    ['as a subshell', `(${daemon}) &`, {}],
    ['in its own session, as another user', sh`setsid -f sh -c ${daemon}`, { user: 'nobody' }],
  ])('a daemon %s holds neither the lock nor the connection, and survives both', async (_, start, options) => {
    const connection = await connect(user)
    expect(await runCommand(connection, `${start}\necho started`, options)).toContain('started')
    await keepsRunning()
    expect(await isLocked()).toBe(false)
    expect(await runCommand(connection, 'sleep 0.1; printf next')).toBe('next')
    await connection.close()
    await keepsRunning()
  })

  it('a failed command keeps its status and output, and releases the lock', async () => {
    const run = `(${daemon}) >/dev/null &\necho out; echo err >&2; sh -c 'exit 3'; echo not reached`
    await expect(runCommand(await connect(user), run)).rejects.toMatchObject({
      failure: { cause: 'it ended with status 3', stderr: ['out', 'err'] },
    })
    // Also keeps the daemon out of the next test, whose folder it would enter if it started late.
    await keepsRunning()
    expect(await isLocked()).toBe(false)
  })

  it('a command whose connection is gone runs to its end, and the next run waits for it', async () => {
    const first = await connect(user)
    const lost = runCommand(first, `${daemon}; touch /srv/t/finished`).catch(error => error.failure.code)
    await keepsRunning()
    await first.close()
    expect(await lost).toBe('unreachable')
    const holders: (string | undefined)[] = []
    const second = writerOn(await connect(user), holder => {
      holders.push(holder)
      void root().sh('touch /srv/t/end')
    })
    await second.run('test -e /srv/t/finished', { what: 'test' })
    expect(holders).toEqual([expect.stringMatching(/^process \d+ \(\w+\)$/)])
  })

  it('after a timeout, a process that ignores it keeps the lock, and a daemon does not', async () => {
    const stubborn = "trap '' TERM; until [ -e /srv/t/let-go ] || [ ! -d /srv/t ]; do sleep 0.02; done"
    const run = sh`setsid -f sh -c ${daemon} >/dev/null; sh -c ${stubborn}`
    await expect(runCommand(await connect(user), run, { timeoutSeconds: 5 })).rejects.toMatchObject({
      failure: { code: 'command-timeout' },
    })
    await keepsRunning()
    expect(await isLocked()).toBe(true)
    await root().sh('touch /srv/t/let-go')
    await eventually(isLocked).toBe(false)
    await keepsRunning()
  })
})

describe('a login', () => {
  const setShell = (script: string) =>
    root().sh(sh`printf '#!/bin/sh\n%s\n' ${script} >/srv/t/shell; chmod 755 /srv/t/shell
sed -i -E '/^(root|ana):/s,[^:]*$,/srv/t/shell,' /etc/passwd`)
  afterEach(() => root().sh("sed -i 's,/srv/t/shell$,/bin/bash,' /etc/passwd"))
  const run = { options: { playbook: 'test', check: true, forks: 1, yes: true }, signal, emit: () => undefined }

  it.each(['root', 'ana'])('that prints a text changes no answer and no stream of %s', async user => {
    await setShell('printf "welcome\\nno newline"; exec sh "$@"')
    const connection = await connect(user)
    expect((await factsAfterFirstBoot(connection, run)).facts.cloudInit).toEqual({ is: 'none' })
    expect(connection.roundTrips).toBe(1)
    const stdout = new PassThrough()
    await connection.exec('echo data', { stdout, timeoutSeconds: 20 })
    expect(String(stdout.read())).toBe('data\n')
  })

  it('that runs no command is quoted', async () => {
    await setShell('echo Please log in as ubuntu.')
    await expect(factsAfterFirstBoot(await connect('root'), run)).rejects.toMatchObject({
      failure: { code: 'no-facts', stderr: ['Please log in as ubuntu.'] },
    })
  })
})

it('a sudo that requires a terminal is named, with the line that lifts it (ansible#13487)', async () => {
  const run = async () => runCommand(await connect('ana'), 'id -u')
  await root().sh('echo Defaults requiretty >/etc/sudoers.d/tty')
  const { failure } = await run().catch(error => error)
  await root().sh(sh`echo ${/"(.*)"/.exec(failure.next)?.[1] ?? ''} >>/etc/sudoers.d/tty`)
  expect(await run()).toBe('0')
})
