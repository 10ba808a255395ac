/**
 * An ordinary user's default lab of release 0.10.0 is taken over, with its files, an app, a Secret, a loaded image, a
 * checkpoint and a backup. The test needs root and a clone with its history, and builds the release's mirror.
 * npm run e2e -- takeover [a1af80fe, for 0.9.0]
 */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { expect } from 'vitest'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { FileUser } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'
import { installRelease } from '../support/release.ts'
import { changedIds, findMispredicted, listBuilds, runPlaybook } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const [commit = '42c413bf'] = parseArgs({ allowPositionals: true }).positionals
const isOf090 = commit === 'a1af80fe'

/** The user has the Node of that release only. */
const base = `docker.io/library/node:${isOf090 ? 24 : 26}-trixie-slim`
const user = useOrdinaryUser(stepsForBase(base), 'returning')
const lab = useNewLab({ name: 'takeover', from: 'local', user, inventory: { apps: { notes: './notes' } } })
const release = join(lab.folder, 'release')
const backup = join(lab.folder, 'backup.tar.age')
const files = new FileUser(lab)

async function runRelease(playbook: string, ...args: readonly string[]): Promise<void> {
  const within = [...lab.within, 'env', '-C', release]
  const { exit, seconds } = await runPlaybook(playbook, ['--inventory', lab.inventory, ...args], {}, within)
  expect(exit, `exit status of ${playbook}`).toBe(0)
  say(`${playbook} of the release: ${Math.round(seconds)} s`)
}

/** The user gets the parts that root has built with the release, and none that only this release has. */
async function giveMirrorOfRelease(): Promise<void> {
  execFileSync(process.execPath, ['playbooks/lib/cli.mjs', 'mirror'], { cwd: release, stdio: 'inherit' })
  const list = `const { folderOf } = await import('./mirror/step-key.ts')
const { firstLabSteps } = await import('./mirror/steps.ts')
for (const step of firstLabSteps) console.log(await folderOf(process.argv[1], step))`
  const args = ['--input-type=module', '--eval', list, cacheFolder()]
  const parts = execFileSync(process.execPath, args, { cwd: release, encoding: 'utf8' }).trim().split('\n')
  await user.giveMirrorParts(parts)
}

const dockerfile = `FROM ${base}\nCOPY page /page\nCMD ["sleep", "infinity"]\n`
const projects = {
  'notes/Dockerfile': dockerfile,
  'notes/page': 'of the app',
  'notes/app.yaml': `apiVersion: apps/v1
kind: Deployment
metadata: { name: notes, namespace: default }
spec:
  selector: { matchLabels: { app: notes } }
  template:
    metadata: { labels: { app: notes } }
    spec: { terminationGracePeriodSeconds: 1, containers: [{ name: notes, image: notes }] }
---
{ apiVersion: v1, kind: Secret, metadata: { name: notes, namespace: default }, stringData: { word: kept } }
`,
  'hola/Dockerfile': dockerfile,
  'hola/page': 'of the loaded image',
}

const readAppImage = () => lab.kubectl("get deployment notes -o 'jsonpath={..image}'")
let appImage: string
let takeoverChanges: readonly string[]

async function expectKept(): Promise<void> {
  expect(await files.findLost()).toEqual([])
  expect([await readAppImage(), await lab.kubectl('exec deployment/notes -- cat /page')]).toEqual([
    appImage,
    'of the app',
  ])
  expect(atob(await lab.kubectl("get secret notes -o 'jsonpath={.data.word}'"))).toBe('kept')
  await lab.kubectl('run once --image=hola --restart=Never --image-pull-policy=Never -- cat /page')
  await expect.poll(() => lab.kubectl('logs once'), { timeout: minutes(2), interval: 2000 }).toBe('of the loaded image')
  await lab.kubectl('delete pod once')
}

const listChangesOfUp = async () => changedIds(await lab.succeed('up'))

/** The probe's pods of 0.9.0 are replaced, because they mounted the whole export. One of CoreDNS may move to another node. */
const listPods = () =>
  lab.kubectl(
    `get pods -A ${isOf090 ? '--field-selector metadata.namespace!=probe' : ''} -l k8s-app!=kube-dns -o custom-columns=:metadata.name,:metadata.uid,:..restartCount`,
  )

async function deleteFilesAndApp(): Promise<void> {
  await lab.on('nfs', 'rm /mnt/nfs-share/FileManagerDir/*')
  await lab.kubectl('delete deployment,secret notes')
}

step(
  'build: the release builds the lab, and saves a backup and a checkpoint',
  async () => {
    if (!existsSync(release)) await installRelease(commit, release)
    writeFiles(lab.folder, projects)
    await giveMirrorOfRelease()
    await runRelease('up')
    await runRelease('image', 'build', '-t', 'hola', join(lab.folder, 'hola'))
    await files.upload()
    appImage = await readAppImage()
    await runRelease('backup', '--out', backup)
    await runRelease('checkpoint', 'save', 'before')
  },
  firstUp,
)

step('keep: up builds nothing, keeps the pods, and makes the changes of its plan', async () => {
  const pods = await listPods()
  const plan = await lab.run('up', '--check')
  const up = await lab.succeed('up')
  expect([listBuilds(up), await listPods()]).toEqual([[], pods])
  expect.soft(findMispredicted(plan, changedIds(up)), 'changes that the plan has wrong').toEqual([])
  takeoverChanges = changedIds(up)
  await expectKept()
  expect(await listChangesOfUp()).toEqual([])
  expect.soft(await lab.on('cp', 'cat /var/lib/andamio/skipped-tools'), 'skipped tools').toBe('')
})

step('verify: the checks pass', async () => {
  const checks = (await lab.succeed('verify')).events.filter(event => event.type === 'check.end')
  expect(checks.filter(({ saw }) => saw.includes('checked as root'))).toEqual([])
})

step("revert: the release's checkpoint has everything", async () => {
  await deleteFilesAndApp()
  await lab.succeed('image', 'remove', 'hola', '--yes')
  await lab.succeed('checkpoint', 'revert', 'before', '--yes')
  await expectKept()
  // The hosts are as the release left them, so the lab is taken over again.
  expect.soft(takeoverChanges).toEqual(expect.arrayContaining([...(await listChangesOfUp())]))
  await expectKept()
  expect(await listChangesOfUp()).toEqual([])
})

step("restore: the release's backup has the files and the app, and the loaded image stays", async () => {
  await deleteFilesAndApp()
  await lab.succeed('restore', backup, '--yes')
  await expectKept()
  expect(await listChangesOfUp()).toEqual([])
})
