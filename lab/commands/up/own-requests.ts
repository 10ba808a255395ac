// Finds andamio's own requests in an app's log. They cannot be marked: many access logs have only the method and the
// path, and another path could get another response.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ClientRequest } from 'node:http'
import { stripVTControlCharacters } from 'node:util'
import type { LogLine } from '../logs/logs.ts'

/** Node publishes every request of this process here. */
const created = 'http.client.request.created'

/** When a request may be logged, from its start: a node's clock may lag, and a server may log only its response. */
const windowMs = { before: 1000, after: 5000 }

/** Logs are not read during a round, which may be this long. */
const keptMs = 30 * 60_000

interface Request {
  readonly method: string
  readonly path: string
  readonly at: number
  /** The programs that have logged it. A proxy and its backend both do. */
  readonly loggedBy: Set<string>
}

/** Records the HTTP requests of this process, until it is disposed. */
export class OwnRequests implements Disposable {
  readonly #requests: Request[] = []

  constructor() {
    subscribe(created, this.#record)
  }

  [Symbol.dispose](): void {
    unsubscribe(created, this.#record)
  }

  /** Each request accounts for one line of a program, so the same request of a user still shows. */
  readonly isLoggedBy = ({ text, time = '', program }: LogLine): boolean => {
    const loggedAt = Date.parse(time)
    const request = this.#requests.find(
      ({ at, loggedBy, method, path }) =>
        loggedAt >= at - windowMs.before &&
        loggedAt <= at + windowMs.after &&
        !loggedBy.has(program) &&
        isAccessLine(text, method, path),
    )
    request?.loggedBy.add(program)
    return request !== undefined
  }

  readonly #record = (message: unknown): void => {
    const { method, path } = (message as { readonly request: ClientRequest }).request
    const at = Date.now()
    while ((this.#requests[0]?.at ?? at) < at - keptMs) this.#requests.shift()
    this.#requests.push({ method, path, at, loggedBy: new Set() })
  }
}

/** It has a status, or ends with the path. An error that names the request has neither, and a server error stays too. */
function isAccessLine(text: string, method: string, path: string): boolean {
  const words = stripVTControlCharacters(text)
    .split(/[\s"',|{}()]+|\b(?:method|path|url|uri|status)=/)
    .filter(word => word !== '')
  if (!words.includes(method) || !words.includes(path)) return false
  const status = words.find(word => /^:?[1-5]\d\d$/.test(word))
  return status === undefined ? words.at(-1) === path : !/^:?5/.test(status)
}
