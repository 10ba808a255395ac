import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readdir, readFile, readlink, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import { checkpointsFolder, listCheckpoints, stateOfCheckpoint } from '../engine/state/layout.ts'
import { debianGo, goCachesIn } from './go-toolchain.ts'
import { listKeptParts } from './lab-links.ts'
import { findPartsDamage, type LabParts } from './lab-parts.ts'
import type { MirrorStep } from './step.ts'
import { folderOf, keyOf } from './step-key.ts'
import { lockStep } from './step-lock.ts'

/** A built or partly built step with outdated inputs. */
export interface StalePart {
  /** `kernel/5270220720227ef5`. */
  readonly name: string
  /** Paths of the folder, the log, and the remains of attempts. */
  readonly paths: readonly string[]
  readonly bytes: number
  /** The lab or process that uses or builds it; it is then kept. */
  readonly usedBy?: string
}

/** Suffixes of a step's files beside `KEY` itself. Not the lock: it is empty, and a process may be waiting for it. */
const stepFilePattern = /^([0-9a-f]{16})(\.out|\.scratch|\.log)?$/

type PartsReader = (stateFolder: string) => LabParts | undefined

/**
 * Everything under `<cache>/mirror` that no current step would make. `labs` are state folders. Reads only; unknown
 * files are left out.
 */
export async function findStaleParts(
  cacheFolder: string,
  steps: readonly MirrorStep[],
  labs: readonly string[],
  readParts: PartsReader,
): Promise<readonly StalePart[]> {
  const root = join(cacheFolder, 'mirror')
  const current = new Set(await Promise.all(steps.map(async step => `${step.name}/${await keyOf(step, cacheFolder)}`)))
  const stale = new Map<string, string[]>()
  for (const step of await foldersIn(root)) {
    for (const entry of await readdir(join(root, step))) {
      const [, key] = stepFilePattern.exec(entry) ?? []
      const name = `${step}/${key}`
      if (key === undefined || current.has(name)) continue
      stale.set(name, [...(stale.get(name) ?? []), join(root, step, entry)])
    }
  }
  const needed = new Map(labs.flatMap(lab => listNeededParts(lab, readParts)))
  const users = await foldersInUse([...stale.keys()].map(name => join(root, name)))
  return Promise.all(
    [...stale].map(async ([name, paths]) => {
      const usedBy = needed.get(name) ?? users.get(join(root, name))
      return { name, paths, bytes: await sizeOf(paths), ...(usedBy === undefined ? {} : { usedBy }) }
    }),
  )
}

/** Each with the lab or checkpoint that needs it. A checkpoint whose record is damaged still has its links. */
function listNeededParts(lab: string, readParts: PartsReader): readonly (readonly [part: string, user: string])[] {
  const user = `the lab ${basename(lab)}`
  const listPartsOf = (state: string) => [...Object.values(readParts(state)?.parts ?? {}), ...listKeptParts(state)]
  const ofCheckpoints = listCheckpoints(lab).flatMap(name => {
    const state = stateOfCheckpoint(join(checkpointsFolder(lab), name))
    const parts = findPartsDamage(state) ? listKeptParts(state) : listPartsOf(state)
    return parts.map(part => [part, `the checkpoint ${name} of ${user}`] as const)
  })
  return [...ofCheckpoints, ...listPartsOf(lab).map(part => [part, user] as const)]
}

/** The caches of a Go that andamio has fetched. They only make a later compilation quicker. */
export async function findGoCaches(cacheFolder: string): Promise<readonly StalePart[]> {
  const [caches, toolchain] = [goCachesIn(cacheFolder), await folderOf(cacheFolder, debianGo)]
  if (!existsSync(caches)) return []
  const [usedBy] = (await foldersInUse([caches, toolchain])).values()
  return [{ name: 'go-caches', paths: [caches], bytes: await sizeOf([caches]), ...(usedBy && { usedBy }) }]
}

/** Removes the parts that are not in use. Throws `mirror-step-locked` for one that is being built. */
export async function removeParts(
  cacheFolder: string,
  parts: readonly StalePart[],
  signal: AbortSignal,
): Promise<void> {
  for (const { name, paths, usedBy } of parts) {
    if (usedBy !== undefined) continue
    const path = `${join(cacheFolder, 'mirror', name)}.lock`
    const lock = await lockStep(path, { limitSeconds: 0, signal, waiting: () => undefined })
    try {
      for (const path of paths) await rm(path, { recursive: true, force: true })
    } finally {
      await lock.release()
    }
  }
}

async function foldersIn(root: string): Promise<readonly string[]> {
  try {
    const entries = await readdir(root, { withFileTypes: true })
    return entries.filter(entry => entry.isDirectory() && /^[a-z][a-z0-9-]*$/.test(entry.name)).map(({ name }) => name)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** Disk space that would be freed, without the holes in sparse images. */
async function sizeOf(paths: readonly string[]): Promise<number> {
  const { stdout } = await promisify(execFile)('du', ['--summarize', '--block-size=1', '--', ...paths])
  return stdout
    .trim()
    .split('\n')
    .reduce((total, line) => total + Number.parseInt(line, 10), 0)
}

const readOr = <T>(promise: Promise<T>, otherwise: T): Promise<T> => promise.catch(() => otherwise)

/**
 * Which of these folders a process of this machine uses: it runs from there, names the folder in its command line or in
 * a configuration file, or has a file there open. The value names the process: `linux (812)`. Processes that end in the
 * meantime are ignored.
 */
async function foldersInUse(folders: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const users = new Map<string, string>()
  const processes = (await readdir('/proc')).filter(name => /^\d+$/.test(name) && name !== String(process.pid))
  await Promise.all(
    processes.map(async pid => {
      const { program, texts } = await readProcessReferences(pid)
      for (const folder of folders) {
        if (texts.some(text => mentions(text, folder))) users.set(folder, `${program} (${pid})`)
      }
    }),
  )
  return users
}

/** Matches whole names only, not prefixes of other names. */
const mentions = (text: string, folder: string): boolean =>
  text
    .split(folder)
    .slice(1)
    .some(rest => !/^[\w.-]/.test(rest))

async function readProcessReferences(
  pid: string,
): Promise<{ readonly program: string; readonly texts: readonly string[] }> {
  const folder = `/proc/${pid}`
  const link = (name: string) => readOr(readlink(join(folder, name)), '')
  const [exe, cwd, line, open] = await Promise.all([
    link('exe'),
    link('cwd'),
    readOr(readFile(join(folder, 'cmdline'), 'utf8'), ''),
    readOr(readdir(join(folder, 'fd')), []),
  ])
  const args = line.split('\0')
  const [files, settings] = await Promise.all([
    Promise.all(open.map(descriptor => link(`fd/${descriptor}`))),
    Promise.all(args.filter(arg => /^\/.*\.(json|ya?ml)$/.test(arg)).map(arg => readOr(readFile(arg, 'utf8'), ''))),
  ])
  return { program: basename(exe), texts: [exe, cwd, ...args, ...files, ...settings] }
}
