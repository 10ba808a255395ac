import type { Connection } from './connection.ts'
import { FileManagerError } from './errors.ts'
import { flow, Pace } from './limits.ts'

/** Received data of one stream, never more than was granted: a slow reader uses one window of memory. */
export class Incoming {
  readonly pace = new Pace()
  /** Hash of the whole content after its end, if there is one. */
  sha256: string | undefined
  #ended = false
  readonly #connection: Connection
  readonly #id: number
  readonly #held: (change: number) => void
  #pieces: Buffer[] = []
  #size = 0
  /** Bytes that the sender may still send, and processed bytes that were not granted again yet. */
  #credit: number = flow.initialWindow
  #owed = 0
  /** Bytes that were read but not processed yet. */
  #lent = 0
  #window: number = flow.initialWindow
  #failure: FileManagerError | undefined
  #wake: (() => void) | undefined

  /** `held` is called at every change of the number of unprocessed bytes. */
  constructor(connection: Connection, id: number, held: (change: number) => void = () => undefined) {
    this.#connection = connection
    this.#id = id
    this.#held = held
  }

  /** Increases the window. */
  widen(): void {
    if (this.#window >= flow.window) return
    this.#owed += flow.window - this.#window
    this.#window = flow.window
    this.#grant()
  }

  /**
   * Returns all received data as soon as there is any; undefined at the end. The data of the previous call then counts
   * as processed. Rejects with the reason if the stream fails. For one caller at a time.
   */
  async read(): Promise<Buffer[] | undefined> {
    this.done()
    if (this.#size === 0 && this.#failure === undefined && !this.#ended)
      await this.pace.waitFor(
        new Promise<void>(resolve => {
          this.#wake = resolve
        }),
      )
    if (this.#failure !== undefined) throw this.#failure
    if (this.#size === 0) return undefined
    const pieces = this.#pieces
    this.#lent += this.#size
    this.#pieces = []
    this.#size = 0
    return pieces
  }

  /** Marks what was read as processed, so that the sender may send as much again. */
  done(): void {
    this.#held(-this.#lent)
    this.#owed += this.#lent
    this.#lent = 0
    this.#grant()
  }

  /** Throws `bad-frame` if the sender exceeds its credit. */
  push(piece: Buffer): void {
    if (this.#failure !== undefined) return
    this.#credit -= piece.length
    if (this.#credit < 0) throw new FileManagerError('bad-frame', 'received more data than were asked for')
    if (this.#ended) throw new FileManagerError('bad-frame', 'received data after their end')
    this.#pieces.push(piece)
    this.#size += piece.length
    this.#held(piece.length)
    this.pace.moved(piece.length)
    this.#wake?.()
  }

  finish(sha256?: string): void {
    this.#ended = true
    this.sha256 ??= sha256
    this.#wake?.()
  }

  /** Discards unread data. */
  fail(why: FileManagerError): void {
    this.#failure ??= why
    this.#held(-this.#size - this.#lent)
    this.#pieces = []
    this.#size = 0
    this.#lent = 0
    this.#wake?.()
  }

  /** Grants credit in quarters of a window, so that small files need almost no such frames, and large ones few. */
  #grant(): void {
    if (this.#owed < this.#window / 4 || this.#ended || this.#failure !== undefined) return
    this.#connection.grant(this.#id, this.#owed)
    this.#credit += this.#owed
    this.#owed = 0
  }
}

/** Reads a stream in parts of given sizes, wherever its chunks begin. */
export class PartReader {
  readonly #read: () => Promise<Buffer[] | undefined>
  #pieces: Buffer[] = []

  constructor(read: () => Promise<Buffer[] | undefined>) {
    this.#read = read
  }

  /** Whether there are more bytes than were read so far, in the chunks that have arrived. */
  get hasMore(): boolean {
    return this.#pieces.length > 0
  }

  /** Fills all of `into`. Throws `bad-message` if the stream ends before. */
  async fill(into: Buffer): Promise<Buffer> {
    for (let filled = 0; filled < into.length;) {
      const [piece] = this.#pieces
      if (piece === undefined) {
        const more = await this.#read()
        if (more === undefined) throw new FileManagerError('bad-message', 'received less than was announced')
        this.#pieces = more
        continue
      }
      const part = piece.copy(into, filled)
      filled += part
      if (part === piece.length) this.#pieces.shift()
      else this.#pieces[0] = piece.subarray(part)
    }
    return into
  }

  /** Throws `bad-message` if the stream has not ended. */
  async end(): Promise<void> {
    if (this.hasMore || (await this.#read()) !== undefined)
      throw new FileManagerError('bad-message', 'received more than was announced')
  }
}

/**
 * Writes received data to a file, from `from` on, while more arrives. `seen` gets all of them in order. Throws `checksum`
 * unless they end at `to`.
 */
export async function receiveRange(
  stream: { read(): Promise<Buffer[] | undefined> },
  write: (pieces: readonly Buffer[], at: number) => Promise<void>,
  from: number,
  to: number,
  seen: (piece: Buffer) => void,
): Promise<void> {
  let at = from
  for (let pieces = await stream.read(); pieces !== undefined; pieces = await stream.read()) {
    const size = pieces.reduce((sum, { length }) => sum + length, 0)
    if (at + size > to) throw damaged()
    const written = write(pieces, at)
    for (const piece of pieces) seen(piece)
    await written
    at += size
  }
  if (at !== to) throw damaged()
}

export const damaged = (): FileManagerError => new FileManagerError('checksum', 'what has arrived is not what was sent')
