import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { sendsSshBanner } from '../../engine/connection/ssh-banner.ts'
import { ownIdentity } from '../../engine/process/identity.ts'
import { present } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { writeRecord } from '../../engine/state/subnet.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { findHost, localHost } from './host.ts'
import { recordHypervisor } from './hypervisor.ts'

vi.mock('../../engine/connection/ssh-banner.ts')

const folder = useEmptyFolder()
const lab = labLayout(folder)

it('finds nothing if nothing was created', async () => {
  expect(await findHost('cp', labLayout(join(folder, 'none')))).toEqual({ is: 'absent' })
})

it('reports a host with only a disk as stopped, and one with a process as running, with its SSH endpoint', async () => {
  const cp = lab.host('cp')
  await mkdir(cp.folder, { recursive: true })
  await writeFile(cp.disk, '')
  writeRecord(lab.network, { subnet: '10.55.0.0/24', addresses: { cp: '10.55.0.10' } })
  expect(await findHost('cp', lab)).toEqual({ is: 'stopped', address: '10.55.0.10' })

  await writeFile(cp.process, JSON.stringify(await ownIdentity()))
  expect(await findHost('cp', lab)).toMatchObject({
    is: 'running',
    address: '10.55.0.10',
    endpoint: { user: 'debian', hostKeyAlias: 'cp', knownHostsFile: cp.knownHosts, identityFiles: [lab.loginKey] },
  })

  await writeFile(cp.process, JSON.stringify({ ...(await ownIdentity()), startTime: '1' }))
  expect(await findHost('cp', lab)).toEqual({ is: 'stopped', address: '10.55.0.10' })
  // The network was made for the whole lab, but this host does not exist yet.
  writeRecord(lab.network, { subnet: '10.55.0.0/24', addresses: { worker1: '10.55.0.11' } })
  expect(await findHost('worker1', lab)).toEqual({ is: 'absent', address: '10.55.0.11' })
})

it('does not report unreadable things as absent', async () => {
  const cp = lab.host('cp')
  await mkdir(cp.folder, { recursive: true })
  await writeFile(lab.network, '{ half')
  expect(await findHost('cp', lab)).toMatchObject({ is: 'unknown' })
})

// The messages of QEMU's kvm_cpu_exec and kvm_arch_handle_exit.
it.each(['KVM: entry failed, hardware error 0x80000021', 'KVM internal error. Suberror: 1'])(
  'takes a host for stopped, so that up starts it, if it is silent after %j',
  async error => {
    const cp = lab.host('cp')
    await mkdir(cp.folder, { recursive: true })
    await writeFile(cp.disk, '')
    await writeFile(cp.process, JSON.stringify(await ownIdentity()))
    await writeFile(
      cp.console,
      `${'booting\r\n'.repeat(20_000)}cp login: ${error}\n${'RAX=0000000000000000\n'.repeat(30)}`,
    )
    writeRecord(lab.network, { subnet: '10.55.0.0/24', addresses: { cp: '10.55.0.10' } })
    recordHypervisor(cp, 'qemu')
    const { probe } = localHost({ host: 'cp', stateFolder: folder } as Parameters<typeof localHost>[0])
    const look = async () => [await findHost('cp', lab), probe.of === 'api' && (await probe.read(undefined))]

    vi.mocked(sendsSshBanner).mockResolvedValue(false)
    const why = expect.stringMatching(`"${error}".*local.hypervisor.*stop`)
    expect(await look()).toMatchObject([{ is: 'stopped', why }, present({ running: false })])
    // The guest has only printed those words.
    vi.mocked(sendsSshBanner).mockResolvedValue(true)
    expect(await look()).toMatchObject([{ is: 'running' }, present({ running: true })])
  },
)
