import type { Socket } from 'node:net'
import { FileManagerError } from './errors.ts'
import { type ControlKind, controlFrame, creditFrame, FrameReader, headerSize, writeHeader } from './frames.ts'
import { flow } from './limits.ts'

export interface Receiver {
  /** May throw a `FileManagerError`, which closes the connection. */
  control(kind: ControlKind, id: number, payload: Buffer): void
  data(id: number, piece: Buffer): void
  /** Called once, whatever the reason. Nothing is received afterwards. */
  end(why: FileManagerError): void
}

/** Milliseconds for a peer to read our last frames before the connection is cut. */
const farewell = 2_000

/**
 * Frames over a socket, in both directions, the same for client and server. Never throws because of a peer: it closes.
 */
export class Connection {
  readonly #socket: Socket
  readonly #receiver: Receiver
  readonly #reader: FrameReader
  /** `performance.now()` of the last sign of life from the peer. */
  heardAt = performance.now()
  /** The same for the end of the last frame. */
  frameAt = performance.now()
  #why: FileManagerError | undefined
  #over = false
  #corked = false
  #held = false
  /** Bytes of data frames that are reserved or not yet accepted by the socket, and callers that wait for fewer. */
  #unsent = 0
  #waiting: (() => void)[] = []

  constructor(socket: Socket, receiver: Receiver) {
    this.#socket = socket
    this.#receiver = receiver
    this.#reader = new FrameReader({
      control: (kind, id, payload) => this.#whole(() => receiver.control(kind, id, payload)),
      data: (id, piece) => this.#whole(() => receiver.data(id, piece)),
    })
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('drain', () => this.#listen())
    socket.on('end', () => this.close(lost('the other side has closed the connection')))
    socket.on('error', error => this.close(lost(`the connection broke: ${error.message}`)))
    socket.on('close', () => {
      this.#finish(lost('the connection was closed'))
    })
  }

  /** Reason for closing; undefined while the connection is open. */
  get why(): FileManagerError | undefined {
    return this.#why
  }

  get midFrame(): boolean {
    return this.#reader.midFrame
  }

  /** Allows frames of full size from now on. */
  greeted(): void {
    this.#reader.greeted = true
  }

  send(kind: ControlKind, id: number, body?: unknown): void {
    if (this.#why === undefined) this.#write(controlFrame(kind, id, body))
  }

  grant(id: number, bytes: number): void {
    if (this.#why === undefined) this.#write(creditFrame(id, bytes))
  }

  /**
   * Sends a data frame with reserved room: the first ten bytes of `framed` are free for the header. The buffer belongs
   * to the socket until the promise resolves. It never rejects, because the sender gets errors from its stream.
   */
  sendData(id: number, framed: Buffer): Promise<void> {
    const size = framed.length - headerSize
    if (this.#why !== undefined) return Promise.resolve()
    writeHeader(framed, 'data', id, size)
    return new Promise(resolve => {
      this.#write(framed, () => {
        this.reserve(-size)
        resolve()
      })
    })
  }

  /** Whether the socket's queue has room for another data frame, or the connection has ended. */
  get hasRoom(): boolean {
    return this.#why !== undefined || this.#unsent < flow.unsent
  }

  /** Reserves room; a negative number releases it. */
  reserve(bytes: number): void {
    this.#unsent += bytes
    if (bytes < 0) this.#wake()
  }

  /** Resolves when there may be room: other waiting callers may take it first. */
  room(): Promise<void> {
    return new Promise(resolve => this.#waiting.push(resolve))
  }

  get held(): boolean {
    return this.#held
  }

  /** Stops receiving while true, when the program has no memory left for more data. */
  set held(held: boolean) {
    this.#held = held
    if (held) this.#socket.pause()
    else this.#listen()
  }

  /** Sends the reason as an error of the whole connection, and closes. */
  refuse(error: FileManagerError): void {
    this.send('error', 0, { code: error.errorCode, message: error.message })
    this.close(error)
  }

  /** Sends what is queued, within a time limit; receives nothing more. */
  close(why: FileManagerError): void {
    if (this.#why !== undefined) return
    this.#uncork()
    this.#finish(why)
    this.#socket.removeAllListeners('data')
    this.#socket.resume()
    this.#socket.end()
    const limit = setTimeout(() => this.#socket.destroy(), farewell)
    this.#socket.once('close', () => clearTimeout(limit))
  }

  /** Closes without waiting. */
  destroy(why: FileManagerError): void {
    this.#finish(why)
    this.#socket.destroy()
  }

  #finish(why: FileManagerError): void {
    this.#why ??= why
    if (this.#over) return
    this.#over = true
    this.#wake()
    this.#receiver.end(this.#why)
  }

  /** Stop reading while the peer's receive buffer is full. */
  #listen(): void {
    if (this.#why === undefined && !this.#held && this.#socket.writableLength <= flow.deaf) this.#socket.resume()
  }

  #receive(chunk: Buffer): void {
    this.heardAt = performance.now()
    try {
      this.#reader.push(chunk)
    } catch (error) {
      if (!(error instanceof FileManagerError)) throw error
      this.refuse(error)
    }
    if (this.#socket.writableLength > flow.deaf) this.#socket.pause()
  }

  /** Ignores data after the frame that ended the connection. */
  #whole(receive: () => void): void {
    this.frameAt = this.heardAt
    if (this.#why === undefined) receive()
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  /** Combines all frames of one turn of the event loop into one write. */
  #write(frame: Buffer, taken?: () => void): void {
    if (!this.#corked) {
      this.#corked = true
      this.#socket.cork()
      process.nextTick(() => this.#uncork())
    }
    this.#socket.write(frame, taken)
  }

  #uncork(): void {
    if (!this.#corked) return
    this.#corked = false
    this.#socket.uncork()
  }
}

const lost = (message: string): FileManagerError => new FileManagerError('lost', message)
