import type { Address } from '../protocol/dial.ts'
import { type ErrorCode, FileManagerError } from '../protocol/errors.ts'
import type { FileEntry } from '../protocol/messages.ts'
import { connect, type Session } from '../protocol/session.ts'
import type { Access } from './access.ts'
import type { Reporter } from './events.ts'
import { isPattern, matcher } from './local-files.ts'
import { interrupted, Problem } from './problem.ts'
import type { Word } from './words.ts'

interface LinkOptions {
  /** Address of the broker: any node of the lab. */
  readonly node: Address
  /** Replaces the address that the broker gives for the servers. */
  readonly server?: Address | undefined
  readonly access: Access
  /** 32 hex digits: see `Identity`. */
  readonly client: string
  readonly report: Pick<Reporter, 'emit'>
}

/**
 * Connection attempts are staggered and may overlap; each may reach a different server. While one of three servers is
 * on a lost node, all of them go there once in 6,561 times.
 */
const maxAttempts = 8
const attemptDelayMs = 2_000
const retryDelayMs = 250
/** Errors that another attempt would not change. */
const permanentErrors: ReadonlySet<ErrorCode> = new Set([
  'unauthorized',
  'not-trusted',
  'version',
  'bad-frame',
  'bad-message',
])

/**
 * Connection to a server of the lab, found through the broker. Connects on first use and again after a failure;
 * concurrent callers get the same session.
 */
export class Link {
  readonly #options: LinkOptions
  readonly #sessions = new Set<Session>()
  #current: Session | undefined
  #opening: Promise<Session> | undefined
  #server: Address | undefined
  #closed = false

  constructor(options: LinkOptions) {
    this.#options = options
  }

  /** Throws `FileManagerError`s, or an interruption if `signal` is aborted first. */
  async session(signal?: AbortSignal): Promise<Session> {
    if (this.#current?.usable) return this.#current
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined
    })
    return unlessAborted(this.#opening, signal)
  }

  async close(): Promise<void> {
    this.#closed = true
    await Promise.all([...this.#sessions].map(session => session.close()))
  }

  async #open(): Promise<Session> {
    const server = await this.#locate()
    const session = await this.#connectToServer(this.#options.server ?? server)
    this.#server = server
    this.#current = session
    this.#track(session)
    const { node, access, report } = this.#options
    report.emit({
      type: 'connected',
      node: node.host,
      server: session.welcome.name,
      plainText: access.authority === undefined,
    })
    return session
  }

  /** Keeps the last known server address if the broker is temporarily unavailable. */
  async #locate(): Promise<Address> {
    try {
      const broker = await this.#connect(this.#options.node)
      try {
        return await broker.request({ type: 'locate' })
      } finally {
        void broker.close()
      }
    } catch (error) {
      if (this.#server === undefined || !isTransient(error)) throw error
      return this.#server
    }
  }

  /** Races several attempts, because a NodePort may briefly route to a terminated pod. */
  #connectToServer(server: Address): Promise<Session> {
    return new Promise((resolve, reject) => {
      let [started, failed, settled] = [0, 0, false]
      let timer: NodeJS.Timeout | undefined
      const next = (): void => {
        if (settled || started === maxAttempts) return
        started++
        clearTimeout(timer)
        timer = setTimeout(next, attemptDelayMs)
        this.#connect(server).then(onConnected, onFailed)
      }
      const onConnected = (session: Session): void => {
        if (settled) void session.close()
        else finish(() => resolve(session))
      }
      const onFailed = (error: unknown): void => {
        failed++
        if (!isTransient(error) || failed === maxAttempts) finish(() => reject(error))
        else if (failed === started) setTimeout(next, retryDelayMs)
      }
      const finish = (settle: () => void): void => {
        if (settled) return
        settled = true
        clearTimeout(timer)
        settle()
      }
      next()
    })
  }

  #connect(address: Address): Promise<Session> {
    const { node, access, client } = this.#options
    const hello = {
      role: 'client',
      host: node.host,
      client,
      ...(access.token !== undefined && { token: access.token }),
    } as const
    return connect({ ...address, authority: access.authority, hello })
  }

  #track(session: Session): void {
    this.#sessions.add(session)
    void session.closed.then(why => {
      this.#sessions.delete(session)
      if (this.#closed || this.#current !== session) return
      this.#current = undefined
      this.#options.report.emit({ type: 'lost', server: session.welcome.name, why: why.message })
    })
  }
}

const isTransient = (error: unknown): boolean =>
  error instanceof FileManagerError && !permanentErrors.has(error.errorCode)

async function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise
  const settled = new AbortController()
  const aborted = new Promise<never>((_, reject) => {
    const stop = (): void => reject(interrupted())
    if (signal.aborted) stop()
    signal.addEventListener('abort', stop, { signal: settled.signal })
  })
  try {
    return await Promise.race([promise, aborted])
  } finally {
    settled.abort()
  }
}

/** Limit for names in memory, whatever a server sends. */
const maxListedFiles = 1_000_000

/** Most names that a server may send in one page. */
const pageSize = 1000

/** Lists all files of the server, page by page. Names are unchecked: check them before using them as paths. */
export async function listRemote(session: Session, signal: AbortSignal): Promise<readonly FileEntry[]> {
  const files: FileEntry[] = []
  let after: string | undefined
  do {
    const listed = await session.request(
      { type: 'list', limit: pageSize, ...(after !== undefined && { after }) },
      { signal },
    )
    for (const file of listed.files) files.push(file)
    const endless = listed.next !== undefined && after !== undefined && listed.next <= after
    if (endless || files.length > maxListedFiles)
      throw new FileManagerError('bad-message', 'the server sent an endless file list')
    after = listed.next
  } while (after !== undefined)
  return files
}

/**
 * Files that a word refers to: the one with this name, else all that match it as a pattern. Throws if there are none.
 */
export function createFileFinder(files: readonly FileEntry[]): (word: Word) => readonly FileEntry[] {
  const byName = new Map(files.map(file => [file.name, file]))
  return ({ text, pattern }) => {
    const named = byName.get(text)
    if (named !== undefined) return [named]
    const matches = isPattern(pattern) ? matcher(pattern) : () => false
    const found = isPattern(pattern) ? files.filter(({ name }) => matches(name)) : []
    if (found.length > 0) return found
    throw new Problem(`${text}: there is no such file on the server`, 'lls lists the remote files.')
  }
}
