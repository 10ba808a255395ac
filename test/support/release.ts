import { execFile } from 'node:child_process'
import { cp, mkdir, readFile, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { cacheFolder } from '../../engine/state/folders.ts'
import { buildStep } from '../../mirror/build-step.ts'
import { kernel } from '../../mirror/kernel.ts'
import { say } from './log.ts'
import { type PlaybookResult, project, runPlaybook } from './run-playbook.ts'

const run = promisify(execFile)

/** Checks out another commit of this project into a new folder, with its dependencies. */
export async function installRelease(commit: string, folder: string): Promise<void> {
  await mkdir(folder)
  await run('sh', ['-c', 'git -C "$1" archive "$2" | tar -x -C "$3"', 'sh', project, commit, folder])
  await run('npm', ['ci'], { cwd: folder })
  const { engines } = JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'))
  if (engines.node === '>=20.20') await addNode20(folder)
}

/** There, npx runs playbooks with the Node that the release's users had. On Node 26, its pushes fail at random. */
async function addNode20(folder: string): Promise<void> {
  const prefix = join(folder, 'node_modules/.node')
  const create = ['create', '--yes', '--always-copy', '--prefix', prefix, '--channel', 'conda-forge']
  await run('micromamba', [...create, 'nodejs=20.20.2'])
  await symlink('../.node/bin/node', join(folder, 'node_modules/.bin/node'))
}

/** The same, with a kernel in the cache. */
export async function checkOut(commit: string, folder: string): Promise<void> {
  await installRelease(commit, folder)
  await provideKernel(commit, folder)
}

/** Runs a playbook of such a folder. */
export const runPlaybookOf = (
  folder: string,
  name: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<PlaybookResult> => runPlaybook(name, args, env, ['env', '-C', folder])

/** Debian keeps the source of a kernel for some weeks only, so an old release gets the kernel of this one. */
async function provideKernel(commit: string, folder: string): Promise<void> {
  const script = `const { folderOf } = await import('./mirror/step-key.ts'); const { kernel } = await import('./mirror/kernel.ts')
console.log(await folderOf(${JSON.stringify(cacheFolder())}, kernel))`
  const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: folder })
  const signal = new AbortController().signal
  const ours = await buildStep(kernel, { cacheFolder: cacheFolder(), emit: () => undefined, signal })
  if (stdout.trim() === ours) return
  say(`the mirror of ${commit} gets this release's kernel if it has none`)
  await cp(ours, stdout.trim(), { recursive: true, force: false })
}
