import { type MessagePort, Worker } from 'node:worker_threads'
import { FileManagerError } from '../protocol/errors.ts'

/** Result for one file: undefined, or the system's error code (`EIO` if there is none). */
export type Outcome = string | undefined

/** A small file to be written. */
export interface NewFile {
  readonly path: string
  readonly size: number
  readonly sha256: string
  /** Set when it was tried; `checksum` if the content has another hash. */
  outcome?: Outcome
}

export interface Read {
  readonly size: number
  readonly modified: number
  readonly sha256: string
}
export interface NotRead {
  /** Error code of the system; `ENOENT` if it is not a regular file, `EFBIG` if it has more than `largest` bytes. */
  readonly code: string
}

/** Calls for many small files at once, with a result for each. */
export interface SmallFiles {
  /**
   * Writes new files without syncing; after an error a part may remain. `content` is that of all files, concatenated,
   * and may be moved to another thread. The user's umask applies to `mode`.
   */
  write(files: readonly NewFile[], mode: number, content: ArrayBuffer): Promise<readonly Outcome[]>
  rename(from: readonly string[], to: readonly string[]): Promise<readonly Outcome[]>
  /** Reads regular files of up to `largest` bytes, until there are `enough` bytes; `content` is that of all of them. */
  read(
    paths: readonly string[],
    largest: number,
    enough: number,
  ): Promise<{ readonly files: readonly (Read | NotRead)[]; readonly content: Uint8Array }>
  /** Sizes and times of regular files; undefined for others. */
  stat(paths: readonly string[]): Promise<readonly ({ readonly size: number; readonly modified: number } | undefined)[]>
}

/** Bytes of files that are written by one job. */
const together = 256 * 1024

/** Writes new files as their contents arrive, several by one job. */
export class Writer {
  readonly #smallFiles: SmallFiles
  readonly #mode: number
  #content = Buffer.alloc(0)
  #filled = 0
  #files: NewFile[] = []

  constructor(smallFiles: SmallFiles, mode: number) {
    this.#smallFiles = smallFiles
    this.#mode = mode
  }

  /** Buffer for the content of the next file. */
  async room(size: number): Promise<Buffer> {
    if (this.#filled + size > this.#content.length) {
      await this.flush()
      this.#content = Buffer.allocUnsafeSlow(Math.max(together, size))
    }
    return this.#content.subarray(this.#filled, this.#filled + size)
  }

  /** Its content is in the last result of `room`. */
  add(file: NewFile): void {
    this.#files.push(file)
    this.#filled += file.size
  }

  /** Resolves when all files have their outcome. */
  async flush(): Promise<void> {
    const [files, content] = [this.#files, this.#content.buffer as ArrayBuffer]
    this.#files = []
    this.#content = Buffer.alloc(0)
    this.#filled = 0
    if (files.length === 0) return
    const asked = files.map(({ path, size, sha256 }) => ({ path, size, sha256 }))
    const outcomes = await this.#smallFiles.write(asked, this.#mode, content)
    for (const [i, file] of files.entries()) file.outcome = outcomes[i]
  }
}

/** Some compilers add calls of this helper to a function's text; here it does nothing. */
const source = `const __name = f => f
;(${thread.toString()})(require('node:fs'), require('node:crypto'), require('node:worker_threads').parentPort)`

/** Heap of the thread, in MiB: it stores nothing. */
const limits = { maxOldGenerationSizeMb: 16, maxYoungGenerationSizeMb: 2 }

/** The functions of the thread. `place` is like `rename`, but fails atomically with `EEXIST` if the name exists. */
type Jobs = SmallFiles & { readonly place: SmallFiles['rename'] }

/** One thread that runs jobs one after the other. A disk that hangs blocks the thread, but never this program. */
export class FileThread implements SmallFiles {
  /** Callers in the order of their jobs. */
  #waiting: { resolve(answer: unknown): void; reject(why: unknown): void }[] = []
  #worker: Worker | undefined
  #closed = false
  readonly write: Jobs['write'] = (files, mode, content) => this.#run('write', [files, mode, content], [content])
  readonly rename: Jobs['rename'] = (...paths) => this.#run('rename', paths)
  readonly place: Jobs['place'] = (...paths) => this.#run('place', paths)
  readonly read: Jobs['read'] = (...asked) => this.#run('read', asked)
  readonly stat: Jobs['stat'] = (...paths) => this.#run('stat', paths)

  /** Starts the thread, which takes a while. */
  begin(): Worker {
    if (this.#worker !== undefined) return this.#worker
    const worker = new Worker(source, { eval: true, execArgv: [], resourceLimits: limits })
    this.#worker = worker
    worker.unref()
    worker.on('message', answer => {
      this.#waiting.shift()?.resolve(answer)
      if (this.#waiting.length === 0) worker.unref()
    })
    let why = 'it has ended'
    worker.on('error', (error: Error) => {
      why = error.message
    })
    worker.on('exit', () => {
      this.#worker = undefined
      for (const { reject } of this.#waiting.splice(0)) reject(lost(why))
    })
    return worker
  }

  #run<K extends keyof Jobs>(job: K, asked: Parameters<Jobs[K]>, transfer: readonly ArrayBuffer[] = []) {
    return new Promise<Awaited<ReturnType<Jobs[K]>>>((resolve, reject) => {
      if (this.#closed) throw lost('the program ends')
      this.#waiting.push({ resolve: answer => resolve(answer as Awaited<ReturnType<Jobs[K]>>), reject })
      const worker = this.begin()
      worker.ref()
      worker.postMessage([job, asked], [...transfer])
    })
  }

  /** Ends the thread after its current system call; the jobs are then rejected. */
  close(): void {
    this.#closed = true
    void this.#worker?.terminate()
  }
}

const lost = (why: string): FileManagerError =>
  new FileManagerError('storage', 'the storage has failed', { cause: new Error(`the thread is lost: ${why}`) })

type Job<K extends keyof Jobs> = (...asked: Parameters<Jobs[K]>) => Awaited<ReturnType<Jobs[K]>>

/**
 * Program of the thread: only synchronous system calls. For thousands of small files this is much
 * faster than Node's thread pool, where each call has its own round trip. `FileThread` starts it from its source text,
 * so it may only use its parameters.
 */
function thread(
  fs: typeof import('node:fs'),
  { hash }: typeof import('node:crypto'),
  port: Pick<MessagePort, 'on' | 'postMessage'>,
): void {
  const { O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = fs.constants
  const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? 'EIO'

  const tried = (act: () => void): Outcome => {
    try {
      act()
      return undefined
    } catch (error) {
      return codeOf(error)
    }
  }

  const write: Job<'write'> = (files, mode, content) => {
    let at = 0
    return files.map(({ path, size, sha256 }) => {
      const piece = Buffer.from(content, at, size)
      at += size
      if (hash('sha256', piece) !== sha256) return 'checksum'
      return tried(() => fs.writeFileSync(path, piece, { flag: 'wx', mode }))
    })
  }

  const readOne = (path: string, into: Buffer): Read | NotRead => {
    const fd = fs.openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    try {
      const stats = fs.fstatSync(fd)
      if (!stats.isFile()) return { code: 'ENOENT' }
      if (stats.size > into.length) return { code: 'EFBIG' }
      let filled = 0
      for (let got = 1; got > 0 && filled < stats.size; filled += got)
        got = fs.readSync(fd, into, filled, stats.size - filled, filled)
      if (filled < stats.size) return { code: 'EIO' }
      return { size: filled, modified: stats.mtimeMs, sha256: hash('sha256', into.subarray(0, filled)) }
    } finally {
      fs.closeSync(fd)
    }
  }

  const read: Job<'read'> = (paths, largest, enough) => {
    const content = Buffer.allocUnsafeSlow(enough + largest)
    const files: (Read | NotRead)[] = []
    let filled = 0
    for (const path of paths) {
      if (filled >= enough) break
      try {
        const file = readOne(path, content.subarray(filled, filled + largest))
        files.push(file)
        if ('size' in file) filled += file.size
      } catch (error) {
        files.push({ code: codeOf(error) })
      }
    }
    return { files, content: content.subarray(0, filled) }
  }

  const stat: Job<'stat'> = paths =>
    paths.map(path => {
      const stats = fs.lstatSync(path, { throwIfNoEntry: false })
      return stats?.isFile() ? { size: stats.size, modified: stats.mtimeMs } : undefined
    })

  const rename: Job<'rename'> = (from, to) => from.map((path, i) => tried(() => fs.renameSync(path, to[i] ?? '')))

  const place: Job<'place'> = (from, to) =>
    from.map((path, i) =>
      tried(() => {
        fs.linkSync(path, to[i] ?? '')
        fs.unlinkSync(path)
      }),
    )

  const jobs = { write, rename, place, read, stat }
  port.on('message', ([job, asked]: [keyof Jobs, never]) => {
    const answer = (jobs[job] as (...asked: unknown[]) => object)(...(asked as unknown[]))
    port.postMessage(answer, 'content' in answer ? [(answer.content as Uint8Array).buffer as ArrayBuffer] : [])
  })
}
