/** The trial boot of QEMU in the real sandbox: emulated, and with stand-ins for /dev/kvm. Needs root. */
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { qemuKernel } from '../../mirror/qemu-kernel.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { loadQemu, tryBoot } from '../../providers/local/qemu.ts'
import { type KvmAccess, withKvmStandIn } from '../support/kvm-stand-in.ts'
import { runScript, useOrdinaryUser } from '../support/ordinary-user.ts'

suiteNeeds('/usr/bin/qemu-system-x86_64', 'setfacl')

const user = useOrdinaryUser([qemuKernel])

async function tryAsUser(within: readonly string[]): Promise<string> {
  const program = `import { loadQemu, tryBoot } from './providers/local/qemu.ts'
console.log((await tryBoot(await loadQemu(process.argv[1])))?.cause ?? 'booted')`
  const folder = await folderOf(join(user.home, '.cache/andamio'), qemuKernel)
  return runScript(within, sh`node --input-type module --eval ${program} ${folder}`)
}

test("an ordinary user boots Debian's kernel", async () => {
  expect(await tryAsUser([...user.within, 'ANDAMIO_ACCELERATOR=tcg'])).toBe('booted')
})

test.each<[KvmAccess, string]>([
  ['an ACL', 'Inappropriate ioctl for device'],
  ['a group', 'Inappropriate ioctl for device'],
  ['nothing', 'Permission denied'],
])('if %s admits the user to /dev/kvm, the confined QEMU gets as far as "%s"', async (access, error) => {
  expect(await tryAsUser(withKvmStandIn(user, access))).toContain(`failed to initialize kvm: ${error}`)
})

test('a guest that takes too long is ended', async () => {
  vi.stubEnv('ANDAMIO_ACCELERATOR', 'tcg')
  const qemu = await loadQemu(await folderOf(cacheFolder(), qemuKernel))
  expect(await tryBoot(qemu, undefined, 0.5)).toEqual({ cause: 'a trial guest did not boot within 0.5 s' })
})
