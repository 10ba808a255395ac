import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it, vi } from 'vitest'
import { unreachable } from '../../connection/failures.ts'
import type { Found } from '../../provider/provider.ts'
import type { RunEnd } from '../../report/events.ts'
import type { ApiTarget } from '../../resource/probe.ts'
import { type AnyResource, absent, onOperator, present, type Resource } from '../../resource/resource.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { sh } from '../../shell/sh.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import type { RunDependencies } from '../context.ts'
import { lockLab } from '../locks/lab-lock.ts'
import { play } from '../plays/play.ts'
import { defineRole } from '../roles/role.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../testing/lab.ts'
import { createRun, performSteps } from '../testing/runs.ts'
import type { Run } from './run.ts'

const unused = () => {
  throw new Error('not part of this test')
}

function runWith(connect: RunDependencies['connect']): Run {
  return createRun({
    options: { forks: 1, yes: true },
    lab: labOf(['cp']),
    provider: strictProvider({ cp: runningOnLocalhost }),
    connect,
  })
}

it('an API session that failed to open is opened again, and then kept', async () => {
  let opened = 0
  const target: ApiTarget<string, string> = {
    name: 'api',
    async open() {
      if (++opened === 1) throw new Error('timeout')
      return present({ reader: 'r', writerFor: () => 'w', roundTrips: () => 0, close: async () => undefined })
    },
  }
  const run = runWith(unused)
  await expect(run.hosts.api(target)).rejects.toThrow('timeout')
  expect(await run.hosts.api(target)).toMatchObject({ is: 'present' })
  await run.hosts.api(target)
  expect(opened).toBe(2)
})

it('a failed connection to a host is tried again', async () => {
  let tried = 0
  const run = runWith(async () => {
    throw new Error(`refused ${++tried}`)
  })
  await run.hosts.find()
  await expect(run.hosts.session('cp')).rejects.toThrow('refused 1')
  await expect(run.hosts.session('cp')).rejects.toThrow('refused 2')
})

it('opens no connection after its end, which would keep the process alive', async () => {
  const connect = vi.fn(() => Promise.reject(new Error('refused')))
  const run = runWith(connect)
  await run.hosts.find()
  await run.close()
  await expect(run.hosts.session('cp')).rejects.toThrow('the run has ended')
  expect(connect).not.toHaveBeenCalled()
})

const root = usePrivateRoot()
const folder = useEmptyFolder()
beforeEach(async () => {
  await root().sh('rm -rf /var/lib/andamio /run/lock/andamio-lease* /srv/*')
})

const lease = () => root().sh('cat /var/lib/andamio/lease 2>/dev/null || echo none')
const fence = () => root().sh('cat /var/lib/andamio/fence')
const made = () => root().sh('ls -A /srv')

/** A file on the host; `meanwhile` runs before it is created. */
const file = (name: string, meanwhile = async (): Promise<unknown> => undefined): Resource<boolean> => ({
  kind: 'made',
  id: name,
  probe: {
    of: 'host',
    keys: [name],
    script: () => sh`if [ -e ${`/srv/${name}`} ]; then echo yes; else echo no; fi`,
    parse: output => (output === 'yes' ? present(true) : absent),
  },
  diff: current => (current.is === 'present' ? [] : [{ attribute: 'made', before: false, after: true }]),
  async apply(on) {
    await meanwhile()
    await on.run(sh`touch ${`/srv/${name}`}`, { what: `make ${name}` })
  },
})

interface World {
  /** Each run has its own state folder, as on separate machines. */
  readonly operator?: string
  readonly check?: boolean
  readonly is?: Found['is'] | 'lost'
  /** Called when the lease's host is first contacted. */
  readonly onFirst?: () => Promise<unknown>
  /** Host or group to play on. */
  readonly on?: string
}

async function run(resources: readonly AnyResource[], world: World = {}) {
  const { operator = 'one', check = false, is = 'running', on = 'worker', onFirst } = world
  vi.stubEnv('XDG_STATE_HOME', join(folder, operator))
  const names = ['cp', 'worker']
  const provider = strictProvider({
    worker: runningOnLocalhost,
    ...(is === 'absent' ? {} : { cp: runningOnLocalhost }),
  })
  const role = defineRole({ name: 'r', summary: '', vars: {}, resources: () => resources })
  const { exit, events } = await performSteps([play('p', { on, roles: [role] })], {
    exclusive: true,
    lab: { ...labOf(names), name: 'x' },
    leaseOn: ['cp'],
    options: { check, yes: true },
    provider: async () => provider,
    connect: () => async host => {
      if (host === 'cp') await onFirst?.()
      if (host === 'cp' && is === 'lost') throw unreachable(host, 'it is silent')
      return root().connection
    },
  })
  const end = events.at(-1) as RunEnd
  const failures = events.filter(event => event.type === 'resource.end' && event.outcome === 'failed')
  return { exit, end, events, failures }
}

it('is held from the first write to the end, and known to every host that was written to', async () => {
  let during = ''
  const look = async () => {
    during = await lease()
  }
  const { exit } = await run([file('a', look)])
  const [token, id, seat, since, who, what] = during.split('\n')
  expect([exit, who, what]).toEqual([0, expect.stringMatching(`^\\w+@.*, process ${process.pid}$`), 'up of lab x'])
  expect([id?.length, seat?.length, Date.parse(since ?? '') > 0]).toEqual([36, 64, true])
  expect([await fence(), (await lease()).split('\n').slice(0, 3)]).toEqual([token, [token, '', '']])
})

it('is not taken if nothing changes, nor in check mode', async () => {
  await root().sh('touch /srv/a')
  const before = root().connection.roundTrips
  expect(await run([file('a')])).toMatchObject({ exit: 0 })
  expect(await run([file('b')], { check: true })).toMatchObject({ exit: 2 })
  // One round trip each for the facts and the state of the file, on each of the two hosts.
  expect([root().connection.roundTrips - before, await lease()]).toEqual([2, 'none'])
})

it('is not needed for resources on this machine', async () => {
  let here = false
  const own: Resource<true, undefined> = {
    kind: 'own',
    id: 'x',
    probe: onOperator(async () => (here ? present<true>(true) : absent)),
    diff: current => (current.is === 'present' ? [] : [{ attribute: 'made', before: false, after: true }]),
    apply: async () => {
      here = true
    },
  }
  expect(await run([own])).toMatchObject({ exit: 0 })
  expect([here, await lease()]).toEqual([true, 'none'])
})

it('ends a second run from another machine with one error, before it has changed anything', async () => {
  const second = async () => {
    const other = await run([file('b')], { operator: 'two', on: 'all' })
    expect(other).toMatchObject({ exit: 75, failures: [], end: { failure: { code: 'lease-held', place: 'cp' } } })
    expect(other.end.failure?.message).toContain('up of lab x by')
  }
  expect(await run([file('a', second), file('c')])).toMatchObject({ exit: 0 })
  expect(await made()).toBe('a\nc')
})

it('makes a run probe again, because another run may have changed the state since', async () => {
  const never = () => Promise.reject(new Error('it was there already'))
  const { exit, end } = await run([file('a', never), file('b')], { onFirst: () => root().sh('touch /srv/a') })
  expect([exit, await made(), end.hosts.worker?.changed]).toEqual([0, 'a\nb', 2])
})

it('ends a run that lost the lease while it was suspended, before its next write', async () => {
  const overtaken = async () => {
    await root().sh(
      'read -r now _ </proc/uptime; now=$(echo "$now" | cut -d. -f1); echo $((now - 45)) >/run/lock/andamio-lease.renewed',
    )
    expect(await run([file('b')], { operator: 'two' })).toMatchObject({ exit: 0 })
  }
  const first = await run([file('a'), file('c', overtaken), file('d')])
  expect(first).toMatchObject({ exit: 75, failures: [], end: { failure: { code: 'lease-lost' } } })
  expect(await made()).toBe('a\nb')
})

it('is taken over at once from a run that was killed here', async () => {
  const state = join(folder, 'one', 'andamio', 'x')
  const lock = await lockLab(state, 'up')
  await writeFile(join(state, 'key'), '') // as of a lab that is there
  await lock.release()
  await root().sh(`mkdir -p /var/lib/andamio; printf '%s\\n' 5 dead ${lock.stateFolderId} then me up >/var/lib/andamio/lease
read -r now _ </proc/uptime; echo "\${now%.*}" >/run/lock/andamio-lease.renewed`)
  expect(await run([file('a')], { operator: 'two' })).toMatchObject({ exit: 75 })
  expect(await run([file('a')], { operator: 'one' })).toMatchObject({ exit: 0 })
})

it('gives no warning while its host does not exist, and one if the host is unreachable', async () => {
  expect(await run([file('a')], { is: 'absent' })).toMatchObject({ exit: 0 })
  const { exit, events } = await run([file('b')], { is: 'lost' })
  const notices = events.flatMap(event => (event.type === 'notice' ? [event.text] : []))
  expect([exit, await made(), await lease(), notices.length]).toEqual([0, 'a\nb', 'none', 1])
  expect(notices[0]).toContain('cp cannot be reached (it is silent)')
})
