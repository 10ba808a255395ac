import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { readJson, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { Clock } from './retry.ts'

/** A request to AWS whose result is not listed there yet. */
interface Pending {
  /** Milliseconds since 1970. */
  readonly at: number
  /** Time of the first request. */
  readonly since: number
  /** Makes the request idempotent at AWS. */
  readonly nonce: string
  /** Index into the places and types that the inventory allows. */
  readonly attempt: number
  /** Zone of a requested instance, if the request named one. */
  readonly zone?: string | undefined
}

interface Written {
  readonly id: string
  readonly pending: Readonly<Record<string, Pending>>
}

/** A requested thing appears within five minutes, or was not made. */
export const visibilitySeconds = 330

/**
 * Local record of what AWS cannot tell: the id of this lab among others of the same name, and requests whose results
 * are not listed yet. Written before each call, so that a killed run leaves a trace of what may still appear.
 */
export class Journal {
  readonly file: string
  readonly #clock: Clock

  constructor(stateFolder: string, clock: Clock) {
    this.file = join(stateFolder, 'ec2.json')
    this.#clock = clock
  }

  /** Undefined until the lab has an id. */
  get id(): string | undefined {
    return this.#read()?.id
  }

  /** Gives the lab its id, by default a new one. */
  begin(id: string = randomBytes(6).toString('hex')): void {
    this.#write({ id, pending: {} })
  }

  pending(what: string): Pending | undefined {
    return this.#read()?.pending[what]
  }

  /** Requested things that may still appear. */
  get awaited(): readonly string[] {
    const { pending } = this.#read() ?? { pending: {} }
    return Object.keys(pending).filter(what => this.mayCome(what))
  }

  /** Whether a requested thing may still appear. */
  mayCome(what: string): boolean {
    return this.secondsLeft(what) > 0
  }

  secondsLeft(what: string): number {
    const pending = this.pending(what)
    return pending ? Math.max(0, visibilitySeconds - (this.#clock.now() - pending.at) / 1000) : 0
  }

  /** Repeats an earlier request whose result was not seen, or starts a new one. */
  ask(what: string): Pending {
    return this.#keep(what, { ...(this.pending(what) ?? this.#fresh()), at: this.#clock.now() })
  }

  /** Starts a new request, because the earlier one has certainly failed. */
  askNew(what: string): Pending {
    return this.#keep(what, this.#fresh())
  }

  next(what: string, attempt: number, zone?: string): Pending {
    return this.#keep(what, { ...(this.pending(what) ?? this.#fresh()), attempt, zone, at: this.#clock.now() })
  }

  /** Removes a request whose result was seen or that was refused. */
  settled(what: string): void {
    const written = this.#read()
    if (!written?.pending[what]) return
    const { [what]: _, ...pending } = written.pending
    this.#write({ ...written, pending })
  }

  #fresh(): Pending {
    const now = this.#clock.now()
    return { at: now, since: now, nonce: randomBytes(8).toString('hex'), attempt: 0 }
  }

  #keep(what: string, pending: Pending): Pending {
    const written = this.#read()
    if (!written) throw new Error(`${what} is asked for before the lab has an id`)
    this.#write({ ...written, pending: { ...written.pending, [what]: pending } })
    return pending
  }

  #read(): Written | undefined {
    return readJson<Written>(this.file)
  }

  #write(written: Written): void {
    writeFileAtomically(this.file, `${JSON.stringify(written, undefined, 2)}\n`)
  }
}
