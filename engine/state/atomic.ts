// Files on this machine are written whole or not at all, and a damaged one is named when it is read.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open, readdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import writeAtomic from 'write-file-atomic'
import { AndamioError, fileUnwritable } from '../errors.ts'

type Content = string | Uint8Array

/**
 * Replaces a file in one step, which has its mode from the start. Synchronous, so that no other code of this program
 * runs in between: the library's signal handlers would end a process whose own handler runs only once.
 */
export function writeFileAtomically(path: string, content: Content, mode = 0o600): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  // The library ignores a short write, so that a full disk would leave a truncated file.
  writeAtomic.sync(path, '', { mode, tmpfileCreated: temporary => writeFileSync(temporary, content) })
}

let partialFiles = 0

/** Replaces a file in an existing folder with the one that `fill` creates, by a stream or a program. */
export async function fillFileAtomically(path: string, fill: (partial: string) => Promise<unknown>): Promise<void> {
  await removeAbandonedFiles(dirname(path))
  const partial = join(dirname(path), `.andamio-${process.pid}-${partialFiles++}.partial`)
  try {
    await rm(partial, { force: true })
    await fill(partial)
    await using file = await open(partial)
    await file.sync()
    await rename(partial, path)
  } finally {
    await rm(partial, { force: true })
  }
}

/** Removes the partial files of killed runs. Those of another user stay. */
async function removeAbandonedFiles(folder: string): Promise<void> {
  for (const name of await readdir(folder).catch(() => [])) {
    const [, pid] = /^\.andamio-(\d+)-\d+\.partial$/.exec(name) ?? []
    if (pid && hasEnded(Number(pid))) await rm(join(folder, name)).catch(() => undefined)
  }
}

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

/** Creates a file in an existing folder, and never replaces one: it throws EEXIST. Without `mode`, the umask decides. */
export function createFile(path: string, content: Content, mode?: number): void {
  function fillAndReserve(temporary: string): void {
    writeFileSync(temporary, content, { flush: true })
    // A hard link would need no empty file, but the shared folders of virtual machines have no links.
    writeFileSync(path, '', { flag: 'wx', mode })
  }
  try {
    writeAtomic.sync(path, '', { mode, tmpfileCreated: fillAndReserve })
  } catch (error) {
    // The user does not know the temporary file.
    if (error instanceof Error) error.message = error.message.replace(/\.\d+'$/, "'")
    throw error
  }
}

/** Creates all of these files in the user's project, with their folders, or none. Throws `file-unwritable`. */
export function createFiles(files: Iterable<readonly [path: string, content: Content]>): void {
  using undo = new DisposableStack()
  for (const [path, content] of files) {
    try {
      const newFolder = mkdirSync(dirname(path), { recursive: true })
      if (newFolder) undo.defer(() => rmSync(newFolder, { recursive: true }))
      createFile(path, content)
      undo.defer(() => rmSync(path))
    } catch (error) {
      throw fileUnwritable(path, error)
    }
  }
  undo.move()
}

/** Reads a file that andamio has written; undefined if it does not exist. */
export function readStored(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

interface JsonFile<T> {
  /** Throws if the value has the wrong shape. */
  readonly schema?: { parse(value: unknown): T }
  /** The way on if the file is damaged. */
  readonly next?: string
}

/** Reads JSON that andamio has written; undefined if the file does not exist. Throws `file-damaged`. */
export function readJson<T>(file: string, format: JsonFile<T> = {}): T | undefined {
  const text = readStored(file)
  return text === undefined ? undefined : parseJson(text, file, format)
}

function parseJson<T>(text: string, file: string, { schema, next }: JsonFile<T>): T {
  try {
    return schema ? schema.parse(JSON.parse(text)) : (JSON.parse(text) as T)
  } catch {
    // The parser's message would quote the file, which may be secret.
    throw fileDamaged(file, next)
  }
}

/** Like `readJson`, for a file that must exist. */
export const readRequiredJson = <T>(file: string): T => parseJson(readFileSync(file, 'utf8'), file, {})

/** Like `readJson`, for a record that andamio can make again or do without: a damaged one counts as missing. */
export function readJsonIfIntact<T>(file: string, schema?: JsonFile<T>['schema']): T | undefined {
  try {
    return readJson(file, schema && { schema })
  } catch (error) {
    if (error instanceof AndamioError) return undefined
    throw error
  }
}

export const fileDamaged = (file: string, next = `Delete ${file}, and run the command again.`): AndamioError =>
  new AndamioError({
    code: 'file-damaged',
    message: `${file} is damaged`,
    place: 'this machine',
    cause: 'A power loss, a failing disk or an edit can do that.',
    next,
  })
