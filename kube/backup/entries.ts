// Walks through the tar archive of a backup, which GNU tar has written in the POSIX format. node-tar's own reader drops
// nanoseconds and the names of sparse files, and refuses a sparse file with more than 8 GiB of data.
import { Header } from 'tar'

const blockBytes = 512

export interface Entry {
  readonly type: Header['type']
  readonly path: string
  readonly linkpath: string
  /** That of the file, with its holes. */
  readonly size: number
  /** In seconds, as tar has written it. */
  readonly mtime: string
  /** Only of an entry that the caller wants. */
  readonly content: Buffer | undefined
}

/** Consumes all of `input`, also what follows the end of the archive. */
export async function* readEntries(
  input: AsyncIterable<Buffer>,
  wantsContent: (path: string) => boolean,
): AsyncGenerator<Entry> {
  await using bytes = new ByteReader(input)
  let pax: ReadonlyMap<string, string> = new Map()
  for (let block = await bytes.read(blockBytes); block.length === blockBytes; block = await bytes.read(blockBytes)) {
    const header = new Header(block)
    if (!header.cksumValid) continue
    const { type } = header
    const isExtended = type === 'ExtendedHeader'
    const stored = Number(pax.get('size') ?? header.size)
    const path = pax.get('GNU.sparse.name') ?? pax.get('path') ?? header.path ?? ''
    const content = isExtended || wantsContent(path) ? await bytes.read(stored) : undefined
    await bytes.skip((content ? 0 : stored) + (-stored & (blockBytes - 1)))
    if (!isExtended) {
      const size = Number(pax.get('GNU.sparse.realsize') ?? stored)
      const mtime = pax.get('mtime') ?? String(Number(header.mtime) / 1000)
      yield { type, path, linkpath: pax.get('linkpath') ?? header.linkpath ?? '', size, mtime, content }
    }
    pax = isExtended && content ? parseExtendedHeader(content) : new Map()
  }
}

/** Records of `LENGTH KEY=VALUE` and a newline. A value may have any bytes. */
function parseExtendedHeader(body: Buffer): ReadonlyMap<string, string> {
  const records = new Map<string, string>()
  for (let start = 0; ;) {
    const [space, equals] = [body.indexOf(' ', start), body.indexOf('=', start)]
    const end = start + Number(body.toString('latin1', start, space))
    if (!(end > start)) return records
    records.set(body.toString('utf8', space + 1, equals), body.toString('utf8', equals + 1, end - 1))
    start = end
  }
}

/** Both methods stop early at the end of the input. */
class ByteReader implements AsyncDisposable {
  readonly #chunks: AsyncIterator<Buffer>
  #rest: Buffer = Buffer.alloc(0)

  constructor(input: AsyncIterable<Buffer>) {
    this.#chunks = input[Symbol.asyncIterator]()
  }

  async read(length: number): Promise<Buffer> {
    const parts: Buffer[] = []
    await this.skip(length, part => parts.push(part))
    return Buffer.concat(parts)
  }

  async skip(length: number, onPart?: (part: Buffer) => void): Promise<void> {
    for (let left = length; left > 0;) {
      if (this.#rest.length === 0) {
        const next = await this.#chunks.next()
        if (next.done) return
        this.#rest = next.value
      }
      const part = this.#rest.subarray(0, left)
      onPart?.(part)
      this.#rest = this.#rest.subarray(part.length)
      left -= part.length
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.()
  }
}
