import { randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { Connection } from '../connection/connection.ts'
import { quote } from '../shell/quote.ts'
import type { FragmentOutput } from './probe.ts'

/** One per fragment, in order; undefined if the response was incomplete. */
type Responses = readonly (FragmentResult | undefined)[]

interface PendingRequest {
  readonly fragments: readonly Fragment[]
  readonly resolve: (responses: Responses) => void
  readonly reject: (error: unknown) => void
}

/** Requests to a host that have been collected in the current tick of the event loop. */
const pending = new WeakMap<Connection, PendingRequest[]>()

/**
 * Sends fragments to a host. Requests that are made in the same tick travel as one script, so that the host's facts and
 * the state of a play's resources take one round trip, although their callers do not know of each other.
 *
 * Rejects with the connection's error.
 */
export function queryHost(connection: Connection, fragments: readonly Fragment[]): Promise<Responses> {
  return new Promise((resolve, reject) => {
    const request = { fragments, resolve, reject }
    const others = pending.get(connection)
    if (others) others.push(request)
    else {
      pending.set(connection, [request])
      void send(connection)
    }
  })
}

async function send(connection: Connection): Promise<void> {
  await setImmediate()
  const requests = pending.get(connection) ?? []
  pending.delete(connection)
  try {
    const responses = await runWithRetry(
      requests.flatMap(({ fragments }) => fragments),
      connection,
    )
    let at = 0
    for (const { fragments, resolve } of requests) {
      resolve(responses.slice(at, at + fragments.length))
      at += fragments.length
    }
  } catch (error) {
    for (const { reject } of requests) reject(error)
  }
}

/** A fragment that hangs or does not parse breaks the whole script, so the retry isolates each fragment. */
async function runWithRetry(fragments: readonly Fragment[], connection: Connection): Promise<Responses> {
  const responses = await runFragments(fragments, connection, false).catch((error): Responses => {
    if (!isTimeout(error)) throw error
    return []
  })
  const isComplete = responses.length === fragments.length && !responses.includes(undefined)
  return isComplete ? responses : runFragments(fragments, connection, true)
}

async function runFragments(
  fragments: readonly Fragment[],
  connection: Connection,
  isolated: boolean,
): Promise<Responses> {
  const { script, nonce, timeoutSeconds, parse } = compose(fragments, isolated)
  // Each fragment may be a long `read`, and the answer has several lines for each path in the script.
  const maxOutputBytes = 16 * (2 ** 20 * fragments.length + script.length)
  const result = await connection.exec('sh -s', { reads: true, stdin: script, nonce, timeoutSeconds, maxOutputBytes })
  return parse(result.stdout, result.stderr)
}

const maxMebibytes = 15

/** Lets a user's script fail with a clear message if its output would not fit into a response. */
export const withSizeLimit = (script: string): string => `andamio_value=$(\n${script}\n); andamio_status=$?
[ \${#andamio_value} -le ${maxMebibytes * 2 ** 20} ] ||
  { echo 'its output is longer than ${maxMebibytes} MiB; fetchFile copies a file of any size' >&2; exit 1; }
printf %s "$andamio_value"; exit "$andamio_status"`

const isTimeout = (error: unknown): boolean =>
  (error as { failure?: { code?: string } }).failure?.code === 'command-timeout'

/** A piece of POSIX sh that only reads, and its time limit. */
export interface Fragment {
  readonly script: string
  readonly timeoutSeconds: number
}

interface Batch {
  /** For `sh -s` on stdin. */
  readonly script: string
  /** Marks the answers of this script; different each time. */
  readonly nonce: string
  readonly timeoutSeconds: number
  /** One entry per fragment, in order; undefined if the answer was incomplete. */
  parse(stdout: Buffer, stderr: string): readonly (FragmentResult | undefined)[]
}

export interface FragmentResult extends FragmentOutput {
  readonly stderr: string
}

/**
 * Joins many fragments into one script, so that they take one round trip.
 *
 * The script is one compound command: the shell parses all of it before the first fragment runs, so a connection that
 * breaks half way runs nothing. Each fragment runs in its own subshell without input. Answers are framed by a nonce,
 * the fragment's number, its status and its length in bytes, so that no output can be mistaken for a frame.
 *
 * By default, fragments share the batch's time limit and cost one fork each. With `isolated`, each runs under `timeout`
 * in its own shell, which costs three more processes each; that is only needed to find the fragment that hangs or does
 * not parse.
 */
export function compose(
  fragments: readonly Fragment[],
  isolated: boolean,
  nonce = randomBytes(8).toString('hex'),
): Batch {
  const frames = fragments.map(({ script, timeoutSeconds }, number) => {
    // Through stdin, because an argument has at most 128 KiB.
    const body = isolated
      ? `printf %s ${quote(`{ :\n${script}\n} </dev/null`)} | timeout -k 1 ${timeoutSeconds} sh -s`
      : script
    return [
      `printf '%s %d\\n' ${nonce} ${number} >&2`,
      `out=$(exec </dev/null\n${body}\n)`,
      `status=$?; printf '%s %d %d %d\\n%s\\n' ${nonce} ${number} "$status" "\${#out}" "$out"`,
    ].join('\n')
  })
  const limits = fragments.map(fragment => fragment.timeoutSeconds)
  return {
    // LC_ALL makes ${#out} count bytes in every shell, and makes tools print what the parsers expect.
    script: `{ LC_ALL=C; export LC_ALL; set +e\n${frames.join('\n')}\nexit 0\n}\n`,
    nonce,
    timeoutSeconds: isolated ? sum(limits) + limits.length + 5 : Math.max(5, ...limits) + 5,
    parse: (stdout, stderr) => parse(stdout, stderr, nonce, fragments.length),
  }
}

function parse(stdout: Buffer, stderr: string, nonce: string, count: number): readonly (FragmentResult | undefined)[] {
  const stderrOf = stderrByFragment(stderr, nonce)
  const responses: (FragmentResult | undefined)[] = new Array(count).fill(undefined)
  let at = 0
  while (at < stdout.length) {
    const lineEnd = stdout.indexOf(0x0a, at)
    if (lineEnd < 0) break
    const header = stdout.toString('latin1', at, lineEnd).match(/^([0-9a-f]+) (\d+) (\d+) (\d+)$/)
    if (!header || header[1] !== nonce) break
    const [number, status, length] = header.slice(2).map(Number) as [number, number, number]
    const bodyEnd = lineEnd + 1 + length
    if (bodyEnd >= stdout.length) break // truncated: a complete frame ends with a newline
    responses[number] = {
      status,
      stdout: stdout.toString('utf8', lineEnd + 1, bodyEnd),
      stderr: stderrOf.get(number) ?? '',
    }
    at = bodyEnd + 1
  }
  return responses
}

function stderrByFragment(stderr: string, nonce: string): ReadonlyMap<number, string> {
  const byNumber = new Map<number, string>()
  for (const part of stderr.split(`${nonce} `).slice(1)) {
    const lineEnd = part.indexOf('\n')
    byNumber.set(Number(part.slice(0, lineEnd)), part.slice(lineEnd + 1).trim())
  }
  return byNumber
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)
