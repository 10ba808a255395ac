/** The real Vagrant takes a box from a URL or a file, and verifies it, with a provider that creates no machine. */
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test, vi } from 'vitest'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { serve } from '../../engine/connection/testing/http.ts'
import { absent } from '../../engine/resource/resource.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { writeRecord } from '../../engine/state/subnet.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { boxOf, checksumAdvice, cloudBox, installedVersion, isInstalled } from '../../providers/vagrant/box.ts'
import { VagrantClient, vagrant } from '../../providers/vagrant/client.ts'
import { cloudBoxResource } from '../../providers/vagrant/cloud-box.ts'
import { machineFile, vagrantfile } from '../../providers/vagrant/project.ts'

suiteNeeds('vagrant', 'curl', 'qemu-img', 'blkid')

const folder = useEmptyFolder()
const exec = promisify(execFile)

const plugin = `
class BoxOnly < Vagrant.plugin('2', :provider)
  def action(_) = Vagrant::Action::Builder.build(Vagrant::Action::Builtin::HandleBox)
  def state = Vagrant::MachineState.new(:not_created, '', '')
end
Class.new(Vagrant.plugin('2')) { name 'box only'; provider(:boxonly) { BoxOnly } }
`

async function up(from: 'a URL' | 'a file', checksum?: string): Promise<string | undefined> {
  const path = (name: string) => join(folder, name)
  const file = path('my debian.box')
  vi.stubEnv('VAGRANT_HOME', path('home'))
  mkdirSync(path('home'))
  writeFileSync(path('home/Vagrantfile'), plugin)
  writeFileSync(path('metadata.json'), '{"provider":"boxonly"}')
  await exec('tar', ['-czf', file, '-C', folder, 'metadata.json'])
  const url = `${await serve((_, response) => response.end(readFileSync(file)))}/debian.box`
  const settings = {
    box: from === 'a URL' ? url : file,
    boxSha256: checksum ?? (await hashOfFile(file, 'sha256', 'hex')),
  }
  const box = boxOf({ settings, file: path('lab.yaml') })
  const layout = labLayout(folder)
  writeRecord(layout.network, { subnet: '192.168.56.0/24', addresses: { cp: '192.168.56.10' } })
  const machine = machineFile(folder, layout, { lab: 'box', host: 'cp', box, memory: '1G', cpus: 1 })
  for (const resource of [vagrantfile(folder), machine]) await resource.apply(undefined, absent)
  const env = { ...process.env, VAGRANT_CHECKPOINT_DISABLE: '1', VAGRANT_DEFAULT_PROVIDER: 'boxonly' }
  await exec('vagrant', ['up', '--provider', 'boxonly'], { cwd: folder, env })
  return installedVersion(box)
}

test.each(['a URL', 'a file'] as const)('adds a box from %s', async from => {
  expect(await up(from)).toBe('0')
})

test('refuses a download with another checksum', async () => {
  const { stderr } = await up('a URL', 'a'.repeat(64)).catch(error => error)
  expect(vagrant.errorAdvice?.find(({ when }) => when.test(stderr))?.next, stderr).toBe(checksumAdvice)
})

test('makes the default box for libvirt from a cloud image', async () => {
  const path = (name: string) => join(folder, name)
  vi.stubEnv('VAGRANT_HOME', path('home'))
  await exec('qemu-img', ['create', '-f', 'qcow2', path('image'), '3G'])
  const checksums = `${await hashOfFile(path('image'), 'sha512', 'hex')}  debian.qcow2\n`
  const server = await serve(({ url }, response) =>
    response.end(url === '/SHA512SUMS' ? checksums : readFileSync(path('image'))),
  )
  const downloads = path('Prácticas, 2º')
  await cloudBoxResource({
    imageUrl: `${server}/debian.qcow2`,
    folder: downloads,
    client: new VagrantClient(folder),
    findHypervisor: async () => 'libvirt',
    emit: () => undefined,
    signal: new AbortController().signal,
  }).apply(undefined, absent)
  expect([isInstalled(cloudBox, 'libvirt'), existsSync(downloads)]).toEqual([true, false])

  const box = path(`home/boxes/${cloudBox.name}/0/libvirt`)
  expect((await exec('qemu-img', ['info', `${box}/root.qcow2`])).stdout).toContain('virtual size: 100 GiB')
  await exec('qemu-img', ['convert', '-O', 'raw', `${box}/seed.qcow2`, path('seed')])
  expect((await exec('blkid', ['--probe', path('seed')])).stdout).toMatch(/ LABEL="CIDATA".* TYPE="vfat"/)
  expect(readFileSync(path('seed'), 'latin1')).toContain('vagrant insecure public key')
})
