import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { Clock } from './retry.ts'

/** A request to AWS whose result is not listed there yet. */
interface PendingRequest {
  /** Time of the latest attempt, in milliseconds since 1970. */
  readonly at: number
  /** Time of the first request. */
  readonly since: number
  /** Makes the request idempotent at AWS. */
  readonly nonce: string
  /** Index into the placements (zone and type) that the inventory allows. */
  readonly attempt: number
  /** Zone of a requested instance, if the request named one. */
  readonly zone?: string | undefined
}

interface JournalFile {
  readonly id: string
  readonly pending: Readonly<Record<string, PendingRequest>>
}

/** EC2 lists a new resource within five minutes, or never. */
export const visibilitySeconds = 330

/**
 * Local record of what AWS cannot tell: the id of this lab among others of the same name, and requests whose results
 * are not listed yet. Written before each call, so that a killed run leaves a trace of what may still appear.
 */
export class Journal {
  readonly file: string
  readonly #clock: Pick<Clock, 'now'>

  constructor(stateFolder: string, clock: Pick<Clock, 'now'>) {
    this.file = join(stateFolder, 'ec2.json')
    this.#clock = clock
  }

  /** Undefined until the lab has an id. */
  get id(): string | undefined {
    return this.#read()?.id
  }

  get isDamaged(): boolean {
    return existsSync(this.file) && this.id === undefined
  }

  /** Gives the lab its id, by default a new one. */
  initialize(id: string = randomBytes(6).toString('hex')): void {
    this.#write({ id, pending: {} })
  }

  findRequest(resource: string): PendingRequest | undefined {
    return this.#read()?.pending[resource]
  }

  /** Requested resources that may still appear. */
  get pendingResources(): readonly string[] {
    const { pending } = this.#read() ?? { pending: {} }
    return Object.keys(pending).filter(resource => this.isPending(resource))
  }

  /** Whether a requested resource may still appear. */
  isPending(resource: string): boolean {
    return this.secondsLeft(resource) > 0
  }

  secondsLeft(resource: string): number {
    const request = this.findRequest(resource)
    return request ? Math.max(0, visibilitySeconds - (this.#clock.now() - request.at) / 1000) : 0
  }

  /** Repeats an earlier request whose result was not seen, or starts a new one. */
  recordRequest(resource: string): PendingRequest {
    return this.#save(resource, { ...(this.findRequest(resource) ?? this.#newRequest()), at: this.#clock.now() })
  }

  /** Starts a new request, because the earlier one has certainly failed. */
  recordNewRequest(resource: string): PendingRequest {
    return this.#save(resource, this.#newRequest())
  }

  recordAttempt(resource: string, attempt: number, zone?: string): PendingRequest {
    return this.#save(resource, {
      ...(this.findRequest(resource) ?? this.#newRequest()),
      attempt,
      zone,
      at: this.#clock.now(),
    })
  }

  /** Removes a request whose result was seen or that was refused. */
  clearRequest(resource: string): void {
    const contents = this.#read()
    if (!contents?.pending[resource]) return
    const { [resource]: _, ...pending } = contents.pending
    this.#write({ ...contents, pending })
  }

  #newRequest(): PendingRequest {
    const now = this.#clock.now()
    return { at: now, since: now, nonce: randomBytes(8).toString('hex'), attempt: 0 }
  }

  #save(resource: string, request: PendingRequest): PendingRequest {
    const contents = this.#read()
    if (!contents) throw new Error(`${resource} was requested before the lab has an id`)
    this.#write({ ...contents, pending: { ...contents.pending, [resource]: request } })
    return request
  }

  #read(): JournalFile | undefined {
    return readJsonIfIntact<JournalFile>(this.file)
  }

  #write(contents: JournalFile): void {
    writeFileAtomically(this.file, `${JSON.stringify(contents, undefined, 2)}\n`)
  }
}
