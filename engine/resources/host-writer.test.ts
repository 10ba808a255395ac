import { uptime } from 'node:os'
import { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { Connection, ExecOptions, UploadFile } from '../connection/connection.ts'
import type { HostWriter } from '../resource/host.ts'
import { guard, HostWriterOverSsh, LeaseRefused, type Permit, type WritePermission } from '../resource/writer.ts'
import { sh } from '../shell/sh.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()
beforeEach(() => root().sh('rm -rf /var/lib/andamio /srv/*'))

const fence = () => root().sh('cat /var/lib/andamio/fence')
const made = () => root().sh('ls -A /srv')

const file = (name: string, content = name): UploadFile => ({
  path: `/srv/${name}`,
  content,
  mode: '0644',
  owner: 'root:root',
})

/** Every write operation, each of which leaves something in /srv. */
const ways: readonly [string, (on: HostWriter, name: string) => Promise<unknown>][] = [
  ['a script', (on, name) => on.run(sh`touch ${`/srv/${name}`}`, { what: 'touch' })],
  ['a script with data', (on, name) => on.run(sh`cat > ${`/srv/${name}`}`, { what: 'cat', stdin: name })],
  ['an upload', (on, name) => on.upload(file(name))],
  ['a script after a file', (on, name) => on.run(sh`test -s ${`/srv/${name}`}`, { what: 'test', file: file(name) })],
]

function permission(
  permits: readonly Permit[],
  over: Partial<WritePermission> = {},
): WritePermission & { verified: number } {
  const left = [...permits]
  return {
    verified: 0,
    permit: async () => (left.length > 1 ? left.shift() : left[0]),
    async verify() {
      this.verified++
    },
    ...over,
  }
}

const writer = (
  allowed: WritePermission,
  connection: Connection = root().connection,
  ahead = 0,
  signal = new AbortController().signal,
  emit: () => void = () => undefined,
  bundle: readonly UploadFile[] = [],
): HostWriter =>
  new HostWriterOverSsh({
    bundle,
    connection,
    signal,
    permission: allowed,
    facts: { ...root().writer.facts, uptimeAheadSeconds: ahead },
    emit,
    writerOf: () => Promise.reject(new Error('no other target here')),
  })

/** A connection that only runs commands. */
const unasked = {
  host: 'one',
  roundTrips: 0,
  close: async () => undefined,
  forward: () => Promise.reject(new Error('unexpected request for a stream')),
}

const fresh = (token: number): Permit => ({ token, until: uptime() + 28 })

describe.each(ways)('%s', (_, act) => {
  it('needs a lease, whose token the host stores', async () => {
    const on = writer(permission([fresh(7)]))
    await act(on, 'one')
    await act(on, 'two')
    expect([await made(), await fence()]).toEqual(['one\ntwo', '7'])
  })

  it('is refused by a host that has seen a newer lease, for every kind of write', async () => {
    await act(writer(permission([fresh(8)])), 'newer')
    const old = permission([fresh(7)])
    await expect(act(writer(old), 'older')).rejects.toMatchObject({ exit: 75, failure: { code: 'host-fenced' } })
    expect([await made(), await fence(), old.verified]).toEqual(['newer', '8', 1])
  })

  it('ends the run with the error of its lease, if that has one', async () => {
    const lost = new LeaseRefused({ code: 'lease-lost', message: 'lost' })
    await act(writer(permission([fresh(8)])), 'newer')
    const old = permission([fresh(7)], { verify: () => Promise.reject(lost) })
    await expect(act(writer(old), 'older')).rejects.toBe(lost)
  })

  it('does not start if it arrives too late, and is sent again with a new permit', async () => {
    const allowed = permission([{ token: 7, until: uptime() - 1 }, fresh(7)])
    await act(writer(allowed), 'one')
    expect([await made(), allowed.verified]).toEqual(['one', 1])
  })

  it('fails if it is late every time', async () => {
    const never = permission([{ token: 7, until: uptime() - 1 }])
    await expect(act(writer(never), 'one')).rejects.toMatchObject({ failure: { code: 'host-fenced' } })
    expect(await made()).toBe('')
  })

  it("determines the difference to the host's uptime", async () => {
    await act(writer(permission([fresh(7)]), root().connection, -1000), 'one')
    expect(await made()).toBe('one')
  })

  it('does not start if its data was delayed', async () => {
    let deadline = 0
    const slow: Connection = {
      ...unasked,
      exec: (command, options: ExecOptions) =>
        root().connection.exec(command, {
          ...options,
          stdin: Readable.from(heldUpUntil(() => uptime() > deadline + 0.1, options.stdin)),
        }),
    }
    const soon = (): Permit => {
      deadline = uptime() + 1
      return { token: 7, until: deadline }
    }
    const lost = new LeaseRefused({ code: 'lease-lost', message: 'lost' })
    const held = permission([], { permit: async () => soon(), verify: () => Promise.reject(lost) })
    await expect(act(writer(held, slow), 'one')).rejects.toBe(lost)
    expect(await made()).toBe('')
  })
})

describe.each([
  ['a large file', []],
  ['a tree', [file('other')]],
])('%s', (_, bundle) => {
  const large = file('large', 'x'.repeat(2 * 1024 * 1024))
  const upload = (allowed: WritePermission) => writer(allowed, undefined, 0, undefined, undefined, bundle).upload(large)

  it('is sent once, although its transfer outlasts the permit of its start', async () => {
    // Without GNU's cp, as in the test `uutils`, the host refuses a tree, and then gets its two files singly.
    const refusesTree = bundle.length > 0 && !(await root().sh('cp --version')).includes('GNU')
    const before = root().connection.roundTrips
    await upload(permission([{ token: 7, until: uptime() - 1 }, fresh(7)]))
    expect(root().connection.roundTrips - before).toBe(refusesTree ? 3 : 1)
    expect([await made(), await fence()]).toEqual([bundle.length > 0 ? 'large\nother' : 'large', '7'])
  })

  it('is refused by a host that has seen a newer lease', async () => {
    await writer(permission([fresh(8)])).upload(file('newer'))
    await expect(upload(permission([fresh(7)]))).rejects.toMatchObject({ failure: { code: 'host-fenced' } })
    expect(await made()).toBe('newer')
  })

  it('is not written if the lease is lost during its transfer', async () => {
    const lost = new LeaseRefused({ code: 'lease-lost', message: 'lost' })
    const permit = vi.fn().mockResolvedValueOnce(fresh(7)).mockRejectedValue(lost)
    await expect(upload(permission([], { permit }))).rejects.toBe(lost)
    expect(await made()).toBe('')
  })
})

describe('a script after a file', () => {
  const on = () => writer(permission([fresh(7)]))
  const surroundings = 'pwd; umask; trap; cat; ls -A /srv'

  it.each([
    ['small', 1, 'x'],
    ['large', 2, 'x'.repeat(1024 * 1024 + 1)],
  ])('finds the file, and otherwise runs as if alone: a %s one in %i', async (_, trips, content) => {
    const before = root().connection.roundTrips
    const output = await on().run(surroundings, { what: 'look', file: file('x', content) })
    expect(root().connection.roundTrips - before).toBe(trips)
    expect(output).toBe(await on().run(surroundings, { what: 'look' }))
    expect(output).toMatch(/\nx$/)
  })

  it('does not start if the file could not be written, and reports that error', async () => {
    await root().sh('mkdir /srv/x')
    const acted = on().run('touch /srv/begun', { what: 'touch', file: file('x') })
    await expect(acted).rejects.toMatchObject({ failure: { code: 'upload-failed', place: 'private:/srv/x' } })
    expect(await made()).toBe('x')
  })

  it('reports its own failure, and keeps the file', async () => {
    const acted = on().run('echo a reason >&2; exit 3', { what: 'try', file: file('x') })
    const failure = { code: 'command-failed', cause: 'it ended with status 3', stderr: ['a reason'] }
    await expect(acted).rejects.toMatchObject({ failure })
    expect(await made()).toBe('x')
  })
})

it('names a full disk, and keeps the old file', async () => {
  await root().sh('mkdir -p /mnt/full; mount -t tmpfs -o size=100k none /mnt/full; echo old >/mnt/full/f')
  await expect(root().writer.upload({ ...file('', 'y'.repeat(300_000)), path: '/mnt/full/f' })).rejects.toMatchObject({
    failure: { cause: 'No space left on device', next: expect.stringContaining('df -h /mnt/full') },
  })
  expect(await root().sh('ls -A /mnt/full; cat /mnt/full/f')).toBe('f\nold')
})

it("also holds the host's lock while a file is written", async () => {
  const connection = root().connection
  await root().sh('mkfifo /run/held')
  const holding = connection.exec('sh -s', {
    stdin: 'exec 9>>/run/lock/andamio; flock 9; echo held >/run/held; while ! [ -e /run/let-go ]; do sleep 0.05; done',
    timeoutSeconds: 30,
  })
  await root().sh('read -r _ </run/held')
  const upload = writer(permission([fresh(7)])).upload(file('x'))
  await root().sh('until ls -A /srv | grep -q andamio; do sleep 0.02; done')
  expect(await root().sh('[ -e /srv/x ] || echo waiting')).toBe('waiting')
  await root().sh('touch /run/let-go')
  await Promise.all([holding, upload])
  expect(await made()).toBe('x')
})

it('takes the host for locked if the holder ends while it is being named', async () => {
  const stdin = `mkfifo /srv/held
(exec 9>>/run/lock/andamio; flock 9; echo >/srv/held; exec sleep 600) >/dev/null 2>&1 & holder=$!
read -r _ </srv/held
grep() { command grep "$@" || return; kill $holder; wait $holder || :; }
${guard(undefined)}`
  expect(await root().connection.exec('sh -eus', { stdin, timeoutSeconds: 60 })).toMatchObject({
    code: 75,
    stderr: expect.stringContaining('host locked by a process that has just ended'),
  })
})

it("fails with the holder's name if an earlier run does not end", async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  let tries = 0
  const held: Connection = {
    ...unasked,
    exec: async () => {
      tries++
      vi.advanceTimersByTime(400_000)
      const stderr = 'andamio: host locked by process 7 (kubeadm)'
      return { code: 75, stdout: Buffer.of(), stderr }
    },
  }
  await expect(writer(permission([fresh(7)]), held).run('true', { what: 'nothing' })).rejects.toMatchObject({
    exit: 75,
    failure: { code: 'host-locked', cause: 'the lock is held by process 7 (kubeadm)' },
  })
  expect(tries).toBe(3)
})

it('stops waiting for an earlier run at an interrupt', async () => {
  const interrupt = new AbortController()
  let tries = 0
  const held: Connection = {
    ...unasked,
    exec: async (_, { signal }) => {
      if (++tries === 1) return { code: 75, stdout: Buffer.of(), stderr: 'andamio: host locked by process 7 (apt-get)' }
      if (tries > 2) throw new Error('tried again after the interrupt')
      return new Promise((_, reject) => {
        signal?.addEventListener('abort', () => reject(signal.reason))
        interrupt.abort()
      })
    },
  }
  const on = writer(permission([fresh(7)]), held, 0, interrupt.signal)
  await expect(on.run('true', { what: 'nothing' })).rejects.toMatchObject({ name: 'AbortError' })
})

it('waits for an earlier run with a command that changes nothing, and writes when that run has ended', async () => {
  const connection = root().connection
  const stdin = 'exec 9>>/run/lock/andamio; flock 9; touch /run/has; until [ -e /run/ended ]; do sleep 0.05; done'
  const earlier = connection.exec('sh -s', { stdin, timeoutSeconds: 30 })
  await root().sh('until [ -e /run/has ]; do sleep 0.02; done')
  const orders: string[] = []
  const exec: Connection['exec'] = (command, options) => {
    orders.push(String(options.stdin).includes('touch /srv/x') ? 'act' : 'wait')
    return connection.exec(command, options)
  }
  const end = () => void root().sh('touch /run/ended')
  await writer(permission([fresh(7)]), { ...unasked, exec }, 0, undefined, end).run('touch /srv/x', { what: 'touch' })
  await earlier
  expect([orders, await made()]).toEqual([['act', 'wait', 'act'], 'x'])
})

async function* heldUpUntil(over: () => boolean, stdin: ExecOptions['stdin']): AsyncGenerator<Uint8Array> {
  while (!over()) await setTimeout(20)
  if (stdin instanceof Readable) yield* stdin
  else yield Buffer.from(stdin ?? '')
}
