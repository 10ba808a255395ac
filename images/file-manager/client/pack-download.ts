import { rmSync } from 'node:fs'
import type { FolderSync } from '../program/folder-sync.ts'
import { type FileThread, type NewFile, type Outcome, Writer } from '../program/small-files.ts'
import { FileManagerError } from '../protocol/errors.ts'
import { damaged, PartReader } from '../protocol/incoming.ts'
import { readRecord } from '../protocol/messages.ts'
import type { Session } from '../protocol/session.ts'
import { commitDownload, type Destination, FileExistsError, targetOf } from './download.ts'
import type { PackResult } from './upload.ts'

export interface PackDestination extends Omit<Destination, 'replace'> {
  /** Writes the files while more of them arrive. */
  readonly thread: FileThread
  readonly sync: FolderSync
  mayReplace(name: string): boolean
  /** Whether the file existed when the downloads started; this may have changed since. */
  wasHere(name: string): boolean
}

/** Default mode of new files, before the umask. */
const mode = 0o666

/** A received file and its destination. */
interface ReceivedFile extends NewFile {
  readonly name: string
  readonly target: string
  /** Set once the file is renamed or has failed. */
  result?: PackResult
}

const isReceivedFile = (one: ReceivedFile | PackResult): one is ReceivedFile => typeof one === 'object' && 'path' in one

/** Downloads files in one request, each with the same checks as a single download. Throws if the connection is lost. */
export async function downloadPack(
  session: Session,
  names: readonly string[],
  into: PackDestination,
  signal: AbortSignal,
): Promise<readonly PackResult[]> {
  const results = names.map((name): PackResult | undefined => precheck(name, into))
  const wanted = names.filter((_, i) => results[i] === undefined)
  const arrived = wanted.length === 0 ? [] : await fetchAll(session, wanted, into, signal)
  await commitAll(arrived.filter(isReceivedFile), into)
  const fetched = arrived.map(one => (isReceivedFile(one) ? one.result : one))
  return results.map(result => result ?? fetched.shift() ?? 'alone')
}

function precheck(name: string, { folder, mayReplace, wasHere }: PackDestination): PackResult | undefined {
  try {
    targetOf(folder, name)
    return wasHere(name) && !mayReplace(name) ? 'alone' : undefined
  } catch (error) {
    return { error }
  }
}

/** Downloads into temporary files and syncs them. Removes them all if it throws. */
async function fetchAll(
  session: Session,
  names: readonly string[],
  { folder, leftovers, thread, sync }: PackDestination,
  signal: AbortSignal,
): Promise<readonly (ReceivedFile | PackResult)[]> {
  const arrived: ReceivedFile[] = []
  const writer = new Writer(thread, mode)
  try {
    const syncFiles = await sync.begin()
    const { read } = await session.fetch({ type: 'fetch', names: [...names] }, { signal })
    const stream = new PartReader(read)
    const results: (ReceivedFile | PackResult)[] = []
    for (const name of names) {
      const { head } = await readRecord(stream, size => writer.room(size))
      const { path, left } = 'code' in head ? { path: '', left: false } : leftovers.claim(name)
      if (left) leftovers.release(name, path)
      if ('code' in head && head.code !== 'too-big')
        results.push({ error: new FileManagerError(head.code, head.message) })
      else if ('code' in head || left) results.push('alone')
      else {
        const one: ReceivedFile = { name, path, target: targetOf(folder, name), size: head.size, sha256: head.sha256 }
        writer.add(one)
        arrived.push(one)
        results.push(one)
      }
    }
    await stream.end()
    await writer.flush()
    const complete = arrived.filter(({ outcome }) => outcome === undefined)
    const errors = await syncFiles(complete.map(({ path }) => path))
    for (const [i, one] of complete.entries())
      if (errors[i] !== undefined) one.outcome = (errors[i] as NodeJS.ErrnoException).code ?? 'EIO'
    return results
  } catch (error) {
    for (const { path } of arrived) rmSync(path, { force: true })
    throw error
  }
}

/** Renames the complete files, and removes the others. */
async function commitAll(arrived: readonly ReceivedFile[], { thread, mayReplace }: PackDestination): Promise<void> {
  for (const replace of [false, true]) {
    const batch = arrived.filter(({ name, outcome }) => outcome === undefined && mayReplace(name) === replace)
    if (batch.length === 0) continue
    const [from, to] = [batch.map(({ path }) => path), batch.map(({ target }) => target)]
    const outcomes = await thread[replace ? 'rename' : 'place'](from, to).catch(() => batch.map((): Outcome => 'EIO'))
    for (const [i, one] of batch.entries()) if (outcomes[i] === undefined) one.result = moved(one)
  }
  for (const one of arrived) one.result ??= commitOne(one, mayReplace(one.name))
}

const moved = ({ size, sha256 }: ReceivedFile): PackResult => ({ moved: { size, sha256, resumed: 0 } })

/** Tries again if the name is in use, or if the file system has no links; returns earlier errors. */
function commitOne(one: ReceivedFile, replace: boolean): PackResult {
  const { path, target, name, outcome } = one
  try {
    if (outcome === 'checksum') throw damaged()
    if (outcome !== undefined)
      throw Object.assign(new Error(`the file system has failed with ${outcome}`), { code: outcome })
    commitDownload(path, target, name, replace)
    return moved(one)
  } catch (error) {
    rmSync(path, { force: true })
    return error instanceof FileExistsError ? 'alone' : { error }
  }
}
