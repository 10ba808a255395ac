// Compares a host's files with those of a backup as rsync does: by path, size and mtime. No clock is read.
import { hash } from 'node:crypto'
import { Writable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import type { Connection } from '../../engine/connection/connection.ts'
import { sh } from '../../engine/shell/sh.ts'
import { type Differences, noDifferences } from './differences.ts'
import type { Entry } from './entries.ts'

/** A number takes a fraction of a path's memory, and an archive may have millions of files. */
const digestOf = (text: string): number => Number.parseInt(hash('sha256', text).slice(0, 13), 16)

/** `mtime` is in seconds. find pads its fraction with zeros, and tar does not. */
const stampOf = (size: string | number, mtime: string): number =>
  digestOf(`${size} ${mtime.includes('.') ? mtime.replace(/\.?0*$/, '') : mtime}`)

/** The entries of an archive, except its folders. */
export class FileIndex {
  readonly #stamps = new Map<number, number>()

  add({ type, path, linkpath, size, mtime }: Entry): void {
    if (type === 'Directory') return
    const stamp = type === 'Link' ? this.#stamps.get(digestOf(linkpath)) : stampOf(size, mtime)
    if (stamp !== undefined) this.#stamps.set(digestOf(path), stamp)
  }

  /** Undefined if the archive has this very file. */
  compare(path: string, size: string, mtime: string): keyof Differences | undefined {
    const stamp = this.#stamps.get(digestOf(path))
    if (stamp === undefined) return 'added'
    return stamp === stampOf(size, mtime) ? undefined : 'changed'
  }
}

/**
 * Prints `SIZE MTIME PATH` for all but folders and sockets; as in tar, only a regular file has a size. An NFS client with a write
 * delegation may hold changes back until someone else opens the file.
 */
const listScript = (folder: string): string => sh`export LC_ALL=C
[ -d ${folder} ] || exit 0
cd ${folder} || exit
delegated=$(sed -n 's/.* DELEG .* WRITE .*:[0-9a-f]*:\([0-9]*\) .*/-o -inum \1/p' /proc/locks 2>/dev/null)
[ -z "$delegated" ] || find . -type f '(' -false $delegated ')' -exec head -qc 0 {} + 2>/dev/null
find . -type f -printf '%s %T@ %P\0' -o ! -type d ! -type s -printf '0 %T@ %P\0'`

const listingLimitSeconds = 1800

/** What a restore of `section` would destroy in a host's folder. Undefined if the folder cannot be read completely. */
export async function compareFolder(
  connection: Pick<Connection, 'exec'>,
  { path: folder, section }: { readonly path: string; readonly section: string },
  index: FileIndex,
  signal: AbortSignal,
): Promise<Differences | undefined> {
  const differences = noDifferences()
  const stdout = splitRecords(record => {
    const [, size = '', mtime = '', path = ''] = /^(\S+) (\S+) (.*)$/s.exec(record) ?? []
    const difference = index.compare(`${section}/${path}`, size, mtime)
    if (difference) differences[difference].add(path)
  })
  const options = { stdin: listScript(folder), stdout, signal, timeoutSeconds: listingLimitSeconds }
  const { code, stderr } = await connection.exec('sh -s', { reads: true, ...options })
  const haveFilesVanished = code === 1 && /^(find: .*: No such file or directory\n?)+$/.test(stderr)
  return code === 0 || haveFilesVanished ? differences : undefined
}

function splitRecords(onRecord: (record: string) => void): Writable {
  const decoder = new StringDecoder()
  let rest = ''
  return new Writable({
    write(chunk: Buffer, _encoding, done): void {
      const records = (rest + decoder.write(chunk)).split('\0')
      rest = records.pop() ?? ''
      for (const record of records) onRecord(record)
      done()
    },
  })
}
