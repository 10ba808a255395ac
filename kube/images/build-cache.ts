// What builds on this machine keep for the next one: pulled base images, and buildah's stores with their layers.
import { existsSync } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isRoot } from '../../engine/process/identity.ts'
import { runProgram } from '../../engine/process/run.ts'
import { removeStore } from './store.ts'

/** Every use reads the list of an entry's files, so one with too many is removed. */
const defaultLimits = { bytes: 10e9, filesPerEntry: 500_000, unusedDays: 30 }

const lockSeconds = 3600
const script = fileURLToPath(new URL('./cache-entry.sh', import.meta.url))

/** The files of a store belong to the sandbox's ids. */
export type EntryName = `base-${string}` | `store-${string}`

interface UseOptions {
  readonly signal?: AbortSignal | undefined
  readonly warn?: ((text: string) => void) | undefined
  /** Called if another build has the entry. */
  readonly onWait?: () => void
}

/** A folder of entries. One process at a time uses an entry, and finds it as the last one left it, or else empty. */
export class BuildCache {
  readonly #folder: string
  readonly #limits: typeof defaultLimits

  constructor(folder: string, limits: Partial<typeof defaultLimits> = {}) {
    this.#folder = folder
    this.#limits = { ...defaultLimits, ...limits }
  }

  has(name: EntryName, file: string): boolean {
    return existsSync(join(this.#folder, name, 'data', file))
  }

  /** Calls `use` with the entry's folder. What it leaves there is kept, even if it fails. */
  async use<T>(name: EntryName, { signal, warn, onWait }: UseOptions, use: (folder: string) => Promise<T>): Promise<T> {
    const entry = join(this.#folder, name)
    await mkdir(this.#folder, { recursive: true, mode: 0o700 })
    let lock = await tryLock(entry, 0)
    if (!lock) onWait?.()
    lock ??= await tryLock(entry, lockSeconds, signal)
    if (!lock) throw signal?.reason ?? new Error(`${entry}.lock could not be locked within ${lockSeconds} s`)
    try {
      if (existsSync(entry) && !(await this.#run('open', name, lock))) {
        warn?.(`A part of the build cache is damaged or incomplete, and is made again: ${entry}`)
        await removeStore(entry)
      }
      await mkdir(entry, { recursive: true, mode: 0o700 })
      await mkdir(join(entry, 'data'), { recursive: true })
      return await use(join(entry, 'data')).finally(async () => {
        if (!(await this.#run('close', name, lock))) await removeStore(entry)
      })
    } finally {
      await lock.close()
    }
  }

  /** Removes what is unsealed, old or beyond the limits, the least recently used first. Entries in use stay. */
  async trim(warn?: UseOptions['warn']): Promise<void> {
    const names = (await readdir(this.#folder)).filter(name => !name.endsWith('.lock'))
    const entries = await Promise.all(names.map(name => readSeal(join(this.#folder, name))))
    const oldest = Date.now() - this.#limits.unusedDays * 24 * 3600 * 1000
    let free = this.#limits.bytes
    for (const { entry, bytes, files, usedAt } of entries.sort((one, other) => other.usedAt - one.usedAt)) {
      if (usedAt > oldest && bytes <= free && files <= this.#limits.filesPerEntry) {
        free -= bytes
        continue
      }
      if (bytes > this.#limits.bytes || files > this.#limits.filesPerEntry)
        warn?.(`${entry} has outgrown the build cache, so the next build on its base images has no cached layers`)
      const lock = await tryLock(entry, 0)
      try {
        if (lock && (await readSeal(entry)).usedAt === usedAt) await removeStore(entry)
      } finally {
        await lock?.close()
      }
    }
  }

  /** Ctrl-C does not reach the script, and the lock lasts as long as it runs. */
  async #run(action: 'open' | 'close', name: EntryName, lock: FileHandle): Promise<boolean> {
    const command = ['bash', script, action, join(this.#folder, name)]
    const isForeign = name.startsWith('store-') && !isRoot()
    const [program = '', ...args] = isForeign ? ['rootlesskit', ...command, 'foreign'] : command
    const { code } = await runProgram(program, args, { ownGroup: true, descriptors: [lock.fd], timeoutSeconds: 600 })
    return code === 0
  }
}

/** An entry without a seal counts as never used. */
async function readSeal(entry: string): Promise<{ entry: string; bytes: number; files: number; usedAt: number }> {
  const seal = join(entry, 'seal')
  try {
    const [bytes = 0, files = 0] = (await readFile(seal, 'utf8')).split(' ').map(Number)
    return { entry, bytes, files, usedAt: (await stat(seal)).mtimeMs }
  } catch {
    return { entry, bytes: 0, files: 0, usedAt: 0 }
  }
}

/** flock(1) locks the file that it inherits, and the lock lasts until we close that file or are killed. */
async function tryLock(entry: string, seconds: number, signal?: AbortSignal): Promise<FileHandle | undefined> {
  const file = await open(`${entry}.lock`, 'a', 0o600)
  const { code } = await runProgram('flock', ['--wait', String(seconds), '3'], { descriptors: [file.fd], signal })
  if (code === 0) return file
  await file.close()
  return undefined
}
