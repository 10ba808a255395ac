import { Header, Pax } from 'tar'

/** One file or folder of an archive. */
export interface TarEntry {
  /** Relative, without `./`; a folder's path ends in `/`. */
  readonly path: string
  readonly mode: number
  /** Numeric; default 0. */
  readonly uid?: number
  readonly gid?: number
  /** Undefined for a folder. */
  readonly content?: string | Uint8Array
}

const block = 512

/** Creates a small archive in memory. */
export function tar(entries: readonly TarEntry[], mtime = new Date()): Buffer {
  const parts = entries.flatMap(({ path, mode, uid = 0, gid = 0, content = '' }) => {
    const [head, body] = [Buffer.alloc(block), Buffer.from(content)]
    const type = path.endsWith('/') ? 'Directory' : 'File'
    const needsPax = new Header({ path, mode, uid, gid, mtime, type, size: body.length }).encode(head)
    return [...(needsPax ? [new Pax({ path }).encode()] : []), head, body, Buffer.alloc(-body.length & (block - 1))]
  })
  return Buffer.concat([...parts, Buffer.alloc(2 * block)])
}
