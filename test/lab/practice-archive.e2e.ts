/**
 * A new user installs the package, and builds `practice` from a release's mirror archive: offline, without a compiler.
 * Both files are made here as `npm run release` makes them without downloads. Needs root.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { prepareOffline } from '../support/offline.ts'
import { runScript, useOrdinaryUser } from '../support/ordinary-user.ts'
import { changedIds, noticesOf, project, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([], 'offline')
const lab = useNewLab({ name: 'offline', from: 'practice', user })
const [archive, installed] = [join(lab.folder, 'mirror.tar'), join(lab.folder, 'Prácticas')]

/** Downloads are on, as they are for a user. */
const offline = () => [...prepareOffline(lab), 'ANDAMIO_DOWNLOADS=on', 'env', '-C', installed]

async function up() {
  const result = await startCommand('up', [...offline(), 'npx', 'andamio', 'up', '--json', '-i', lab.inventory]).done
  expect(result.exit).toBe(0)
  return result
}

step(
  'the package is installed, and the archive leaves nothing to build',
  async () => {
    const args = ['playbooks/lib/cli.mjs', 'mirror', '--export', archive, '--inventory', 'scripts/release/archive.yaml']
    execFileSync(process.execPath, args, { cwd: project, stdio: 'inherit' })
    const install = sh`mkdir -p ${installed}; cd ${installed}; echo {} >package.json
npm install --prefer-offline "./$(npm pack --silent ${project})"; chown -R ${user.uid}:${user.uid} . ${archive}`
    await runScript([], install)
    const imported = await runScript(offline(), sh`npx andamio mirror --import ${archive} -i practice 2>&1`)
    expect(imported).toContain('Nothing is left to build')
  },
  firstUp,
)

step('up builds the lab without a download, and a second one changes nothing', async () => {
  const notices = noticesOf(await up())
  expect(notices).not.toMatch(/To compile|download failed/)
  expect(notices).toContain('traefik cannot be downloaded')
  expect(changedIds(await up())).toEqual([])
})

step('after env, kubectl gets metrics in any folder', async () => {
  const script = sh`eval "$(npx andamio env -i ${lab.inventory})"; cd /; kubectl top node cp`
  const top = () => runScript(offline(), sh`bash -ec ${script}`)
  await expect.poll(top, { timeout: 120_000, interval: 3000 }).toMatch(/cp +\d+m/)
})
