/**
 * The host key and the expiry of an instance, on a local host with cloud-init. Needs root.
 * npm run e2e -- ec2-trust
 */

import assert from 'node:assert'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { afterAll, expect } from 'vitest'
import { hostEnd, noHostEnd } from '../../engine/provider/ec2/expiry.ts'
import {
  deliveredKey,
  deliverNewKey,
  knownKeys,
  ownHostKey,
  withoutComment,
} from '../../engine/provider/ec2/host-key.ts'
import { userData } from '../../engine/provider/ec2/launch.ts'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import type { Found } from '../../engine/provider/provider.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { RealHost } from '../support/law-host.ts'
import { figure } from '../support/log.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import { step } from '../support/step.ts'

const name = 'ec2trust'
const host = 'one'
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-trust-'))
const layout = labLayout(join(folder, 'ec2')).host(host)
const data = join(folder, 'user-data')
deliverNewKey(host, layout)
const delivered = deliveredKey(layout)
assert(delivered !== undefined, 'the key file has a key')
const born = inHours(9)
await writeFile(data, userData({ host: 'cp', hostKey: delivered, expires: born }))
const size = { memory: '1G', cpus: 1, image: 'cloud', userData: data } as const
const lab = await scratchLab({ name, stateFolder: join(folder, 'local', name), hosts: { [host]: size } })
const resource: AnyResource = ownHostKey(host, layout)

/** Connects as the provider does: only with the keys in this lab's known_hosts. */
async function reach(knownHostsFile = layout.knownHosts): Promise<RealHost> {
  const found = (await lab.provider.find()).get(host)
  if (found?.is !== 'running') throw new Error(`the host is ${found?.is}`)
  const there: Found = { ...found, endpoint: { ...found.endpoint, knownHostsFile } }
  return RealHost.reach(host, there)
}

function inHours(hours: number): string {
  return new Date(Date.now() + hours * 3_600_000).toISOString()
}

const endAt = (expires: string): readonly AnyResource[] => hostEnd(new Late('end', () => expires))

/** Returns when its timer fires next, in seconds since 1970. */
async function nextEnd(real: RealHost): Promise<number> {
  const next = await real.sh('systemctl show -P NextElapseUSecRealtime andamio-ends.timer')
  return Number(await real.sh(`date -d "${next}" +%s`))
}

const halfAnHourBefore = (expires: string): number => Math.floor(Date.parse(expires) / 1000) - 1800

/** Kills `own-host-key` before or after the command with number `at`. */
async function killedAt(at: number, when: 'before' | 'after'): Promise<boolean> {
  const real = await reach()
  let orders = 0
  const writer: HostWriter = Object.assign(Object.create(real.writer) as HostWriter, {
    run: async (...order: Parameters<HostWriter['run']>) => {
      orders += 1
      if (orders === at && when === 'before') throw new Error('killed')
      const answer = await real.writer.run(...order)
      if (orders === at) throw new Error('killed')
      return answer
    },
  })
  const is = await real.converge([resource], true)
  try {
    if (is.outcomes.includes(`own-host-key ${host}: ok`)) return false
    await resource.apply(writer, { is: 'present', state: { fingerprint: '', delivered: true, settled: false } })
    return false
  } catch (error) {
    if ((error as Error).message !== 'killed') throw error
    return true
  } finally {
    await real.connection.close()
  }
}

step('the first login uses the host key from the user data', async () => {
  await lab.provider.preflight()
  await convergePlan(lab.provider.create(), 'shared-first')
  const real = await reach()
  expect(await real.sh('hostname'), 'host name from the user data').toBe('cp')
  expect(await real.sh('ls /etc/ssh/ssh_host_*_key | wc -l'), 'host keys').toBe('1')
  await real.sh('cloud-init status --wait')
  expect(await nextEnd(real), 'time of the warning on the host').toEqual(halfAnHourBefore(born))
  expect((await real.converge(endAt(born))).changes, 'changes when up sets the expiry').toEqual([])
  await real.connection.close()
})
step('after a kill at any point, the host can still be verified', async () => {
  let kills = 0
  for (const when of ['before', 'after'] as const)
    for (const at of [1, 2, 3]) {
      if (await killedAt(at, when)) kills++
      const real = await reach()
      await real.connection.close()
    }
  figure('kills while the host key was replaced', kills, { atLeast: 6 }, '')
})
step('the host replaces its key, and only the new one is trusted', async () => {
  const old = join(folder, 'old')
  await writeFile(old, `${host} ${withoutComment(delivered.public)}\n`)
  const real = await reach()
  const done = await real.converge([resource])
  expect(done.outcomes, 'result of the first call').toEqual([`own-host-key ${host}: changed`])
  expect((await real.converge([resource])).outcomes, 'result of the second call').toEqual([`own-host-key ${host}: ok`])
  await real.connection.close()
  const again = await reach()
  expect(knownKeys(host, layout).length, 'known keys').toBe(1)
  const shown = withoutComment(await again.sh('cat /etc/ssh/ssh_host_ed25519_key.pub'))
  expect(await readFile(layout.knownHosts, 'utf8'), 'known_hosts').toBe(`${host} ${shown}\n`)
  assert(shown !== withoutComment(delivered.public), 'the host key is a new one')
  assert(deliveredKey(layout) === undefined, 'the private half of the first key is deleted on this machine')
  await again.connection.close()
  const refused = await reach(old).then(
    () => 'let in',
    error => error.failure?.code,
  )
  expect(refused, 'error for a client that trusts only the key from the user data').toBe('host-key-changed')
})
step('the host shuts down when it expires, and not before', async () => {
  const real = await reach()
  const warned = inHours(8)
  await real.converge(endAt(warned))
  expect((await real.converge(endAt(warned))).changes, 'changes for the same expiry').toEqual([])
  expect(await nextEnd(real), 'time of the warning, half an hour before').toEqual(halfAnHourBefore(warned))
  await real.converge(noHostEnd())
  expect(await real.sh('systemctl list-unit-files "andamio-ends*" --no-legend || :'), 'units without an expiry').toBe(
    '',
  )
  await real.converge(endAt(inHours(20 / 3600)))
  await real.connection.close()
  const began = performance.now()
  while ((await lab.provider.find()).get(host)?.is === 'running') {
    assert(performance.now() - began < 180_000, 'the host shuts down within three minutes')
    await setTimeout(500)
  }
  figure('seconds until a host that expires in 20 s is off', (performance.now() - began) / 1000, { atMost: 180 }, 's')
})

afterAll(async () => {
  await convergePlan(lab.provider.destroy(), 'hosts-first')
  await rm(folder, { recursive: true, force: true })
})
