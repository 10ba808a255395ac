/**
 * An ordinary user's default lab of release 0.7.0 is taken over, with its files, a checkpoint and a backup. The test needs
 * root and a clone with its history, and builds the release's mirror.
 */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { hostImages } from '../../mirror/host-image.ts'
import { FileUser } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { installRelease } from '../support/release.ts'
import { changedIds, listBuilds, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'returning')
const lab = useNewLab({ name: 'takeover', from: 'local', user })
const release = join(lab.folder, 'release')
const backup = join(lab.folder, 'backup.tar.age')
const files = new FileUser(lab)

async function runRelease(playbook: string, ...args: readonly string[]): Promise<void> {
  const within = [...lab.within, 'env', '-C', release]
  const { exit, seconds } = await runPlaybook(playbook, ['--inventory', lab.inventory, ...args], {}, within)
  expect(exit, `exit status of ${playbook}`).toBe(0)
  say(`${playbook} of the release: ${Math.round(seconds)} s`)
}

const listPods = () => lab.kubectl('get pods -A -o custom-columns=:metadata.name,:metadata.uid,:..restartCount')
const deleteFiles = () => lab.on('nfs', 'rm /mnt/nfs-share/FileManagerDir/*')

step(
  'build: the release builds the lab, and saves a backup and a checkpoint',
  async () => {
    if (!existsSync(release)) await installRelease('d0c30f7c', release)
    execFileSync(process.execPath, ['playbooks/lib/cli.mjs', 'mirror'], { cwd: release, stdio: 'inherit' })
    // The user has the other parts, which both releases share.
    const disks = join(cacheFolder(), 'mirror', hostImages.bookworm.lab.name)
    const give = sh`cp -an ${disks} ${user.home}/.cache/andamio/mirror; chown -R ${user.uid}:${user.uid} ${user.home}`
    await runScript([], give)
    await runRelease('up')
    await files.upload()
    await runRelease('backup', '--out', backup)
    await runRelease('checkpoint', 'save', 'before')
  },
  firstUp,
)

step('keep: up builds nothing, and keeps pods and files', async () => {
  const pods = await listPods()
  const up = await lab.succeed('up')
  expect([listBuilds(up), await listPods(), await files.findLost()]).toEqual([[], pods, []])
  expect(changedIds(await lab.succeed('up'))).toEqual([])
  expect.soft(await lab.on('cp', 'cat /var/lib/andamio/skipped-tools'), 'skipped tools').toBe('')
})

step('verify: the checks pass, and name the update that gives the pods a shell', async () => {
  const checks = (await lab.succeed('verify')).events.filter(event => event.type === 'check.end')
  expect(checks.find(({ id }) => id === 'S1-A9')?.saw).toMatch(/earlier image.* --update/)
  expect(checks.filter(({ saw }) => saw.includes('checked as root'))).toEqual([])
})

step("revert: the release's checkpoint has the files", async () => {
  await deleteFiles()
  await lab.succeed('checkpoint', 'revert', 'before', '--yes')
  expect(await files.findLost()).toEqual([])
})

step("restore: the release's backup has the files", async () => {
  await deleteFiles()
  await lab.succeed('restore', backup, '--yes')
  expect(await files.findLost()).toEqual([])
})
