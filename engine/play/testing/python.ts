import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { access, mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { cacheFolder } from '../../state/folders.ts'

const run = promisify(execFile)
const limit = { timeout: 600_000 }

export interface PythonSpec {
  /** Used in messages and in the folder's name. */
  readonly name: string
  /** With versions: `moto==5.2.1`. Each distinct list gets its own environment. */
  readonly packages: readonly string[]
  /** Names what `postInstall` installs. Part of the cache key, like `packages`. */
  readonly extraCacheKeys?: readonly string[]
  /** Runs after `pip install`; `bin` is the environment's folder of executables. */
  postInstall?(folder: string, bin: string): Promise<void>
}

/** Returns the folder of a virtual environment in the cache, which is created once, completely or not at all. */
export async function pythonEnvironment({
  name,
  packages,
  extraCacheKeys = [],
  postInstall,
}: PythonSpec): Promise<string> {
  const wanted = JSON.stringify([packages, extraCacheKeys])
  const key = createHash('sha256').update(wanted).digest('hex').slice(0, 16)
  const folder = join(cacheFolder(), 'python', `${name}-${key}`)
  const doneMarker = join(folder, 'whole')
  if (await exists(doneMarker)) return folder
  process.stderr.write(`Installing the Python packages of ${name}.\n`)
  await rm(folder, { recursive: true, force: true })
  await mkdir(dirname(folder), { recursive: true })
  const bin = join(folder, 'bin')
  await run('python3', ['-m', 'venv', folder], limit)
  await run(join(bin, 'pip'), ['install', '--quiet', ...packages], limit)
  await postInstall?.(folder, bin)
  await writeFile(`${doneMarker}.new`, '')
  await rename(`${doneMarker}.new`, doneMarker)
  return folder
}

const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  )
