import { lstat, open, realpath, rename, rm, writeFile } from 'node:fs/promises'
import { fileUnwritable } from '../errors.ts'

/** Writes a report atomically, readable only by its owner: it contains hosts, addresses and file diffs. */
export async function writeReport(path: string, content: string | Uint8Array): Promise<void> {
  const target = await realpath(path).catch(() => path)
  const draft = draftOf(target)
  try {
    await writeFile(draft, content, { mode: 0o600, flag: 'wx' })
    await rename(draft, target)
  } catch (error) {
    await rm(draft, { force: true })
    throw error
  }
}

/**
 * Throws `file-unwritable` (exit 64) if the report could not be written; call it before the work. A device such as
 * /dev/stdout is refused, because a report replaces the existing file. With `ours`, so is a file that does not begin
 * like such a report: a typo could otherwise overwrite an inventory.
 */
export async function refuseUnwritable(path: string, ours?: RegExp): Promise<void> {
  const target = await realpath(path).catch(() => path)
  try {
    const standing = await lstat(target).catch(() => undefined)
    if (standing && !standing.isFile()) throw new Error('the existing path is not a file')
    if (standing && ours && !(await beginsLike(target, ours))) throw new Error('what stands there is another file')
    await writeFile(draftOf(target), '', { mode: 0o600, flag: 'wx' })
    await rm(draftOf(target))
  } catch (error) {
    throw fileUnwritable(path, withoutDraft(error as Error, target))
  }
}

/** An empty file may be overwritten. */
async function beginsLike(path: string, form: RegExp): Promise<boolean> {
  const file = await open(path)
  try {
    const { bytesRead, buffer } = await file.read(Buffer.alloc(200), 0, 200, 0)
    return bytesRead === 0 || form.test(buffer.toString('utf8', 0, bytesRead))
  } finally {
    await file.close()
  }
}

/** Removes the temporary file's name from the error. */
const withoutDraft = ({ message }: Error, target: string): Error => new Error(message.replace(draftOf(target), target))

const draftOf = (path: string): string => `${path}.${process.pid}.tmp`
