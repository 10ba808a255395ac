import { expect, test, vi } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { type CallTool, toolMissing } from '../shared/call-tool.ts'
import { createTestContext } from '../testing/context.ts'
import { type CallResult, succeedsWith } from '../testing/fake-cli.ts'
import { VagrantClient } from './client.ts'
import { vagrantProvider } from './provider.ts'
import { exitsWith } from './testing/fake-vagrant.ts'

vi.mock('../shared/call-tool.ts', async original => ({ ...(await original()), findProgram: async () => undefined }))

const folder = useEmptyFolder()
const toResult = (result: CallResult) => ({ ...result, stdout: Buffer.from(result.stdout) })

/** On a machine without qemu-img whose Vagrant, if any, finds no hypervisor. `versions` has each program's `--version`. */
async function describeBlockers(versions: Readonly<Record<string, string>>, settings = {}): Promise<string> {
  vi.stubEnv('VAGRANT_HOME', folder)
  const call: CallTool = async (tool, { args }) => {
    if (!versions[tool.name]) throw new AndamioError(toolMissing(tool))
    const refusal = exitsWith('NoDefaultProvider', 'No usable default provider could be found for your system.')
    return toResult(args[0] === '--version' ? succeedsWith(versions[tool.name]) : refusal)
  }
  const context = createTestContext('vagrant', { cp: { memory: '2G', cpus: 1 } }, settings, folder)
  const blockers = (await vagrantProvider(context, { call }).findBlockers?.()) ?? []
  return blockers.map(({ message, next }) => `${message}. ${next}`).join('\n')
}

test.each([
  ['Vagrant 2.3.4', '7.2.4r170995', /^Vagrant 2.3.4 is too old for VirtualBox 7.2. Install Vagrant 2.4.9 /],
  ['Vagrant 2.4.1', '7.1.6_Ubuntur167084', /too old for VirtualBox 7.1. Install Vagrant 2.4.2 /],
  ['Vagrant 2.4.9', '8.0.0r1', /cannot use VirtualBox 8.0. Install the latest Vagrant/],
  ['Vagrant 2.4.9', 'WARNING: The vboxdrv kernel module is not loaded.\n7.2.4r170995', /cannot use.*kernel module/],
  ['', '7.2.4r170995', /^vagrant is not installed.* Install Vagrant 2.4.9 /],
  ['Vagrant 2.4.9', '', /finds no hypervisor.* Install VirtualBox/],
])('advises on %j with VirtualBox %j, and names qemu-img too', async (vagrant, VBoxManage, advice) => {
  const text = await describeBlockers({ vagrant, VBoxManage })
  expect(text).toMatch(advice)
  expect(text.includes('qemu-img is not installed')).toBe(process.arch === 'x64')
})

test('a lab on libvirt gets no advice on the version of VirtualBox', async () => {
  const versions = { vagrant: 'Vagrant 2.3.4', VBoxManage: '7.2.4r170995' }
  expect(await describeBlockers(versions, { hypervisor: 'libvirt' })).toContain('finds no hypervisor')
})

// The first text is from phpvirtualbox/phpvirtualbox#365, and the last from hashicorp/vagrant#10056.
test.each([
  ['VT-x is being used by another hypervisor (VERR_VMX_IN_VMX_ROOT_MODE).', 'sudo modprobe -r kvm_intel'],
  ['(VERR_SVM_IN_USE)', 'sudo modprobe -r kvm_amd'],
  ['VT-x is not available (VERR_VMX_NO_VMX)', 'firmware'],
])('advises on %s', async (error, advice) => {
  const call = async () => toResult(exitsWith('VBoxManageError', `Stderr: VBoxManage: error: ${error}`))
  await expect(new VagrantClient(folder, undefined, undefined, call).up('cp')).rejects.toMatchObject({
    failure: { next: expect.stringContaining(advice) },
  })
})
