/**
 * `init` and `up --check` on other people's projects, unchanged and without a network. It prints each entry that `init`
 * writes and each mistake, so that the guesses can be judged. Needs root, and no lab.
 * npm run e2e -- projects FOLDER...
 */

import assert from 'node:assert'
import { spawnSync } from 'node:child_process'
import { mkdtemp, symlink } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { test } from 'vitest'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'

const folders = process.argv.slice(2).map(folder => resolve(folder))
const scratch = useSharedFolder()

function andamio(cwd: string, ...args: readonly string[]) {
  const command = ['--net', process.execPath, join(project, 'playbooks/lib/cli.mjs'), ...args]
  const env = { ...process.env, XDG_STATE_HOME: scratch }
  return spawnSync('unshare', command, { cwd, env, encoding: 'utf8', maxBuffer: 2 ** 26 })
}

/** Returns the exit status of the last command. */
async function tryProject(folder: string): Promise<number | null> {
  const cwd = await mkdtemp(join(scratch, 'project-'))
  await symlink(folder, join(cwd, basename(folder)))
  const init = andamio(cwd, 'init', basename(folder), '--from', 'local')
  say(`${folder}\n${/^apps:.*?\n\n/ms.exec(init.stdout)?.[0] ?? init.stderr}`)
  if (init.status !== 0) return init.status
  const { status, stdout, stderr } = andamio(cwd, 'up', '--check')
  say(`exit ${status}\n${status === 2 ? stdout.split('PLAY [')[0] : stdout + stderr}`)
  return status
}

test('each project gets a plan, or a list of its mistakes', async () => {
  assert(folders.length > 0, 'folders of projects are given')
  const exits: (number | null)[] = []
  for (const folder of folders) exits.push(await tryProject(folder))
  const [planned = 0, refused = 0] = [2, 64].map(status => exits.filter(exit => exit === status).length)
  say(`${planned} of ${folders.length} planned, ${refused} refused`)
  figure('projects with neither a plan nor a refusal', folders.length - planned - refused, { atMost: 0 }, '')
})
