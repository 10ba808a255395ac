import { expect, test } from 'vitest'
import { labLayout } from '../../engine/state/layout.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import {
  decideHypervisor,
  describeChoice,
  type Evidence,
  findHypervisorBlocker,
  recordedHypervisor,
  recordHypervisor,
} from './hypervisor.ts'
import { explainTrialFailure } from './qemu.ts'

const folder = useEmptyFolder()
const obstacle = { cause: 'KVM is off', remedy: 'turn it on' }

test.each<[string, Evidence, RegExp]>([
  ['a new lab awaits its trial', { recorded: [] }, /on QEMU if a trial guest boots.* Otherwise/],
  ['a passed trial decides', { recorded: [], hasPassedTrial: true }, /on QEMU, because a trial/],
  ['a new lab does without KVM', { recorded: [], obstacle }, /Linux, because KVM is off.* compiled once.* turn it on/],
  ['an existing lab stays, and learns of KVM', { recorded: ['uml'] }, /Linux, as before.* hypervisor: qemu/],
  ['a lab on QEMU needs no further trial', { recorded: ['qemu'] }, /on QEMU, as before\.$/],
  ['a change that was taken back halfway', { recorded: ['qemu', 'uml'], obstacle }, /Linux, as before\.$/],
  ['a change to QEMU is tried first', { configured: 'qemu', recorded: ['uml'] }, /on QEMU, .* after a trial/],
  ['the key starts a lab without KVM', { configured: 'uml', recorded: ['qemu'], obstacle }, /Linux, as local/],
])('%s', (_, evidence, text) => {
  const choice = decideHypervisor(evidence)
  expect(describeChoice(choice)).toMatch(text)
  expect(findHypervisorBlocker(choice)).toBeUndefined()
})

test.each<Evidence>([{ recorded: ['qemu'] }, { configured: 'qemu', recorded: [] }])(
  'a lab with %j never changes its kernel by itself',
  evidence => {
    expect(findHypervisorBlocker(decideHypervisor({ ...evidence, obstacle }))).toMatchObject({
      cause: 'KVM is off',
      next: expect.stringMatching(/turn it on\.\n.*hypervisor: uml/),
    })
  },
)

test('a host that has booted without a record is on User Mode Linux', async () => {
  const host = labLayout(folder).host('cp')
  await writeFiles(host.folder, { 'disk.img': '' })
  expect(recordedHypervisor(host)).toBeUndefined()
  await writeFiles(host.folder, { 'console.log': '' })
  expect(recordedHypervisor(host)).toBe('uml')
  recordHypervisor(host, 'qemu')
  expect(recordedHypervisor(host)).toBe('qemu')
})

test('a busy KVM is traced to another hypervisor', () => {
  // The formats of QEMU's accel/kvm/kvm-all.c and system/vl.c, with EBUSY.
  const reason = 'qemu-system-x86_64: -accel kvm: failed to initialize kvm: Device or resource busy'
  expect(explainTrialFailure(`ioctl(KVM_CREATE_VM) failed: 16 Device or resource busy\n${reason}\n`)).toEqual({
    cause: `a trial boot failed (${reason})`,
    remedy: expect.stringContaining('VirtualBox'),
  })
})
