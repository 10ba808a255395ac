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
  readonly report: Pick<Reporter, 'tell'>
}

/** Connection attempts are staggered and may overlap; each may reach a different server. */
const attempts = 4
const patience = 2_000
const shortPause = 250
/** Errors that another attempt would not change. */
const final: ReadonlySet<ErrorCode> = new Set(['unauthorized', 'not-trusted', 'version', 'bad-frame', 'bad-message'])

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
    const session = await this.#reach(this.#options.server ?? server)
    this.#server = server
    this.#current = session
    this.#keep(session)
    const { node, access, report } = this.#options
    report.tell({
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
      if (this.#server === undefined || !mayPass(error)) throw error
      return this.#server
    }
  }

  /** Races several attempts, because a NodePort may briefly route to a terminated pod. */
  #reach(server: Address): Promise<Session> {
    return new Promise((resolve, reject) => {
      let [begun, failed, over] = [0, 0, false]
      let timer: NodeJS.Timeout | undefined
      const next = (): void => {
        if (over || begun === attempts) return
        begun++
        clearTimeout(timer)
        timer = setTimeout(next, patience)
        this.#connect(server).then(won, lost)
      }
      const won = (session: Session): void => {
        if (over) void session.close()
        else finish(() => resolve(session))
      }
      const lost = (error: unknown): void => {
        failed++
        if (!mayPass(error) || failed === attempts) finish(() => reject(error))
        else if (failed === begun) setTimeout(next, shortPause)
      }
      const finish = (tell: () => void): void => {
        if (over) return
        over = true
        clearTimeout(timer)
        tell()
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

  #keep(session: Session): void {
    this.#sessions.add(session)
    void session.closed.then(why => {
      this.#sessions.delete(session)
      if (this.#closed || this.#current !== session) return
      this.#current = undefined
      this.#options.report.tell({ type: 'lost', server: session.welcome.name, why: why.message })
    })
  }
}

const mayPass = (error: unknown): boolean => error instanceof FileManagerError && !final.has(error.errorCode)

async function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise
  const over = new AbortController()
  const aborted = new Promise<never>((_, reject) => {
    const stop = (): void => reject(interrupted())
    if (signal.aborted) stop()
    signal.addEventListener('abort', stop, { signal: over.signal })
  })
  try {
    return await Promise.race([promise, aborted])
  } finally {
    over.abort()
  }
}

/** Limit for names in memory, whatever a server sends. */
const most = 1_000_000

/** Most names that a server may send in one page. */
const page = 1000

/** Lists all files of the server, page by page. Names are unchecked: check them before using them as paths. */
export async function listRemote(session: Session, signal: AbortSignal): Promise<readonly FileEntry[]> {
  const files: FileEntry[] = []
  let after: string | undefined
  do {
    const listed = await session.request(
      { type: 'list', limit: page, ...(after !== undefined && { after }) },
      { signal },
    )
    for (const file of listed.files) files.push(file)
    const endless = listed.next !== undefined && after !== undefined && listed.next <= after
    if (endless || files.length > most)
      throw new FileManagerError('bad-message', 'the server lists files without an end')
    after = listed.next
  } while (after !== undefined)
  return files
}

/**
 * Files that a word refers to: the one with this name, else all that match it as a pattern. Throws if there are none.
 */
export function finderOf(files: readonly FileEntry[]): (word: Word) => readonly FileEntry[] {
  const byName = new Map(files.map(file => [file.name, file]))
  return ({ text, pattern }) => {
    const named = byName.get(text)
    if (named !== undefined) return [named]
    const matches = isPattern(pattern) ? matcher(pattern) : () => false
    const found = isPattern(pattern) ? files.filter(({ name }) => matches(name)) : []
    if (found.length > 0) return found
    throw new Problem(`${text}: there is no such file on the server`, 'lls lists what there is.')
  }
}
