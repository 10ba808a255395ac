/**
 * An ordinary user's default lab of release 0.6.0 is taken over and restored on new hosts, and that release's archive
 * builds a new lab: all offline, without a compiler. The test needs root and a clone with its history, and builds the
 * release's mirror.
 */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { sh } from '../../engine/shell/sh.ts'
import { FileUser } from '../support/day/student.ts'
import { oneHost } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { prepareOffline } from '../support/offline.ts'
import { runScript, useOrdinaryUser } from '../support/ordinary-user.ts'
import { installRelease } from '../support/release.ts'
import { changedIds, listBuilds, noticesOf, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([], 'released')
const lab = useNewLab({ name: 'released', from: 'local', user })
const release = join(lab.folder, 'release')
const archive = join(lab.folder, 'class.tar')
const backup = join(lab.folder, 'backup.tar.age')
const files = new FileUser(lab)

async function succeed(within: readonly string[], playbook: string, ...args: readonly string[]) {
  const result = await runPlaybook(playbook, ['--inventory', lab.inventory, ...args], {}, within)
  expect(result.exit, `exit status of ${playbook}`).toBe(0)
  return result
}

const inRelease = [...lab.within, 'env', '-C', release]
const listVersions = () => lab.kubectl("get nodes -o jsonpath='{..kubeletVersion}' | xargs -n1 | sort -u")
const listBoots = () =>
  Promise.all(['cp', 'worker1', 'nfs'].map(host => lab.on(host, 'cat /proc/sys/kernel/random/boot_id')))

step(
  'build: the release builds the lab, and backs a file up',
  async () => {
    if (!existsSync(release)) await installRelease('93d0bd80', release)
    const words = ['playbooks/lib/cli.mjs', 'mirror', '-i', 'local', '--export', archive]
    if (!existsSync(archive)) execFileSync(process.execPath, words, { cwd: release, stdio: 'inherit' })
    await runScript([], sh`chown -R ${user.uid}:${user.uid} ${release} ${archive}`)
    await runScript(inRelease, sh`node playbooks/lib/cli.mjs mirror -i local --import ${archive}`)
    await succeed(inRelease, 'up')
    await files.upload()
    await succeed(inRelease, 'backup', '--out', backup)
  },
  firstUp,
)

step('keep: up builds and restarts nothing, keeps the version, and does not warn of the kernel', async () => {
  const boots = await listBoots()
  const up = await succeed(prepareOffline(lab), 'up')
  expect([listBuilds(up), await listBoots(), await listVersions()]).toEqual([[], boots, 'v1.36.3\n'])
  expect(noticesOf(up)).toContain('Flannel 0.28.4')
  expect(noticesOf(up)).not.toMatch(/kernel.*lose writes/)
  expect(await files.findLost()).toEqual([])
  expect(changedIds(await succeed(prepareOffline(lab), 'up'))).toEqual([])
})

step('restore: new hosts get the backup, with its version', async () => {
  await lab.succeed('down', '--yes')
  await succeed(prepareOffline(lab), 'restore', backup, '--yes')
  expect([await files.findLost(), await listVersions()]).toEqual([[], 'v1.36.3\n'])
})

step("import: with an empty cache, the release's archive builds a new lab", async () => {
  await lab.succeed('down', '--yes')
  await rm(join(user.home, '.cache/andamio'), { recursive: true, force: true })
  const mirror = { archive, sha256: await hashOfFile(archive, 'sha256', 'hex') }
  await lab.rewrite({ hosts: { cp: { ...oneHost.cp, cpus: 2 } }, mirror })
  await succeed(prepareOffline(lab), 'up')
  expect(await listVersions()).toBe('v1.36.3\n')
})
