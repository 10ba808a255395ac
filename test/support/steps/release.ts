import { execSync } from 'node:child_process'
import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sh } from '../../../engine/shell/sh.ts'
import { project } from '../run-playbook.ts'
import { createUserProject } from '../user-project.ts'

/** A user's project with the package of this checkout, or of another commit. */
export async function createProjectOf(commit: string | undefined): ReturnType<typeof createUserProject> {
  if (!commit) return createUserProject()
  const checkout = await mkdtemp(join(tmpdir(), 'andamio-release-'))
  execSync(sh`git -C ${project} archive ${commit} | tar -x -C ${checkout}`)
  return createUserProject(checkout).finally(() => rm(checkout, { recursive: true }))
}

/** A user's project as after `npm link`. */
export async function createLinkedProject(): Promise<{ readonly folder: string; remove(): Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-project-'))
  await mkdir(join(folder, 'node_modules'))
  await symlink(project, join(folder, 'node_modules/andamio'))
  return { folder, remove: () => rm(folder, { recursive: true }) }
}
