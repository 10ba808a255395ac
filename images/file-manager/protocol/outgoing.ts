import type { Connection } from './connection.ts'
import { FileManagerError } from './errors.ts'
import { headerSize } from './frames.ts'
import { flow, frameLimits, Pace } from './limits.ts'

/** Minimum payload of a frame, except for the last one. */
const leastFrame = 32 * 1024
/** Limit for credit: no receiver needs more, and an unlimited sum could overflow. */
const mostCredit = 2 ** 40

/** Sent data of one stream: limited by the receiver's credit and by the socket's queue. */
export class Outgoing {
  readonly pace = new Pace()
  readonly #connection: Connection
  readonly #id: number
  #credit: number = flow.initialWindow
  /** Reserved bytes that were not sent yet. */
  #reserved = 0
  #failure: FileManagerError | undefined
  #wake: (() => void) | undefined

  constructor(connection: Connection, id: number) {
    this.#connection = connection
    this.#id = id
  }

  /**
   * Reserves up to `wanted` bytes for the next frame: at least 1, at most a frame's content. They are taken from the
   * credit and from the socket's queue, so the caller must send them. Rejects with the reason if the stream fails.
   */
  async reserve(wanted: number): Promise<number> {
    for (;;) {
      this.#throwIfFailed()
      const hasCredit = this.#credit >= Math.min(wanted, leastFrame)
      if (hasCredit && this.#connection.hasRoom) break
      await this.pace.waitFor(hasCredit ? this.#connection.room() : this.#more())
    }
    const size = Math.min(wanted, this.#credit, frameLimits.data)
    this.#credit -= size
    this.#reserved += size
    this.#connection.reserve(size)
    return size
  }

  /**
   * Sends `framed`, whose first ten bytes are free for the header, within the reserved bytes. The buffer may be reused
   * when the promise resolves.
   */
  send(framed: Buffer): Promise<void> {
    const size = framed.length - headerSize
    this.#throwIfFailed()
    if (size > this.#reserved) throw new FileManagerError('internal', 'more is sent than was reserved')
    this.#reserved -= size
    this.pace.moved(size)
    return this.#connection.sendData(this.#id, framed)
  }

  /** Sends `content` in as many frames as necessary. It may be changed when the promise resolves. */
  async write(content: Uint8Array): Promise<void> {
    for (let at = 0; at < content.length;) {
      const size = await this.reserve(content.length - at)
      const framed = Buffer.allocUnsafe(headerSize + size)
      framed.set(content.subarray(at, at + size), headerSize)
      void this.send(framed)
      at += size
    }
  }

  grant(bytes: number): void {
    this.#credit += bytes
    if (this.#credit > mostCredit) throw new FileManagerError('bad-frame', 'was granted more than anybody needs')
    this.#wake?.()
  }

  fail(why: FileManagerError): void {
    this.#failure ??= why
    this.#connection.reserve(-this.#reserved)
    this.#reserved = 0
    this.#wake?.()
  }

  #more(): Promise<void> {
    return new Promise(resolve => {
      this.#wake = resolve
    })
  }

  #throwIfFailed(): void {
    const why = this.#failure ?? this.#connection.why
    if (why !== undefined) throw why
  }
}

/**
 * Sends the bytes of a file between `from` and `to`. Reads the next frame while one is being hashed and sent, but only
 * within the reserved bytes. `read` fills a buffer from a position in the file; `seen` gets all of the content in order.
 */
export async function sendRange(
  stream: Pick<Outgoing, 'reserve' | 'send'>,
  read: (into: Buffer, at: number) => Promise<void>,
  from: number,
  to: number,
  seen: (piece: Buffer) => void,
): Promise<void> {
  const frameAt = async (at: number): Promise<Buffer | undefined> => {
    if (at >= to) return undefined
    const frame = Buffer.allocUnsafeSlow(headerSize + (await stream.reserve(to - at)))
    await read(frame.subarray(headerSize), at)
    return frame
  }
  let at = from
  let next = frameAt(at)
  try {
    for (let frame = await next; frame !== undefined; frame = await next) {
      const content = frame.subarray(headerSize)
      at += content.length
      next = frameAt(at)
      seen(content)
      void stream.send(frame)
    }
  } finally {
    await next.catch(() => undefined) // wait for the read before the caller closes the file
  }
}
