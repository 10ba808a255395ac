import { uptime } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import type { Connection } from '../../connection/connection.ts'
import { isUnreachable } from '../../connection/failures.ts'
import { AndamioError, exitCode } from '../../errors.ts'
import { LeaseRefused, type Permit, type WritePermission } from '../../resource/writer.ts'
import { raw, sh } from '../../shell/sh.ts'

interface LeaseOptions {
  readonly host: string
  readonly me: Holder
  /** Undefined while the host does not exist. Rejects when it cannot be reached. */
  connect(): Promise<Connection | undefined>
  /** Called once if the host cannot be reached and the run continues without a lease. */
  onUnreachable(cause: string): void
  /** Aborted when the run is interrupted, which stops the wait for optional responses. */
  readonly signal: AbortSignal
  /** A clock in seconds that keeps counting while this machine or process is suspended. */
  readonly clock?: () => number
}

const renewEverySeconds = 10
/**
 * How long a confirmation of the lease is trusted. The rest of its duration is a margin for requests in flight and for
 * clock skew.
 */
const trustSeconds = 24
const permitSeconds = 28
/** How long the lease's host may be unresponsive before the run gives up. */
const giveUpSeconds = 90
/** Interval for retrying an unreachable host, instead of retrying at every write. */
const retrySeconds = 60

/** A run's lease on a lab, held on one host or on several. */
export interface LabLease extends WritePermission {
  readonly refused: LeaseRefused | undefined
  readonly acquiredAt: number
  release(): Promise<void>
}

/**
 * Lets one run at a time work on a lab, from any machine: a lease on one of the lab's hosts, taken before the first
 * write and renewed until the end. If renewals fail for a while, writes wait until the lease is confirmed again.
 */
export class Lease implements LabLease {
  readonly #options: LeaseOptions
  readonly #clock: () => number
  #held: { readonly connection: Connection; readonly token: number; readonly confirmedAt: number } | undefined
  #inFlight: Promise<boolean> | undefined
  #timer: NodeJS.Timeout | undefined
  #unreachable: { readonly since: number } | undefined
  /** A refusal is final: what this run knows about its hosts may be outdated. */
  refused: LeaseRefused | undefined
  /** When the lease was acquired, by `performance.now`. Earlier reads may show another run's partial changes. */
  acquiredAt = Number.NEGATIVE_INFINITY

  constructor(options: LeaseOptions) {
    this.#options = options
    this.#clock = options.clock ?? uptime
  }

  async permit(): Promise<Permit | undefined> {
    for (;;) {
      if (this.refused) throw this.refused
      if (this.#held && this.#clock() - this.#held.confirmedAt < trustSeconds)
        return { token: this.#held.token, until: this.#held.confirmedAt + permitSeconds }
      if (!(await this.#shareRequest(() => this.#ensureHeld()))) return undefined
    }
  }

  async verify(): Promise<void> {
    await this.#inFlight?.catch(() => undefined) // its response may predate this call
    await this.#shareRequest(() => this.#ensureHeld())
    if (this.refused) throw this.refused
  }

  /** Releases the lease. If that fails, the lease expires. */
  async release(): Promise<void> {
    clearTimeout(this.#timer)
    await this.#inFlight?.catch(() => undefined)
    clearTimeout(this.#timer)
    const held = this.#held
    this.#held = undefined
    if (held && !this.refused) await this.#runScript(held.connection, release).catch(() => undefined)
  }

  /** Lets concurrent callers share one request in flight. */
  #shareRequest(work: () => Promise<boolean>): Promise<boolean> {
    this.#inFlight ??= work().finally(() => {
      this.#inFlight = undefined
    })
    return this.#inFlight
  }

  /** Returns whether the lease is held. If another run holds it, this call and all later ones throw. */
  async #ensureHeld(): Promise<boolean> {
    if (this.#held) return this.#withRetries(this.#held.connection, renewScript)
    if (this.#unreachable && this.#clock() - this.#unreachable.since < retrySeconds) return false
    try {
      const connection = await this.#options.connect()
      return connection ? await this.#withRetries(connection, acquireScript) : false
    } catch (error) {
      // Nothing was written under a lease yet, so this machine's own lock is enough.
      if (this.refused || !isConnectFailure(error)) throw error
      if (!this.#unreachable) this.#options.onUnreachable(causeOf(error))
      this.#unreachable = { since: this.#clock() }
      return false
    }
  }

  async #withRetries(connection: Connection, script: typeof acquireScript): Promise<true> {
    const began = this.#clock()
    for (let tries = 1; ; tries++) {
      try {
        return await this.#request(connection, script)
      } catch (error) {
        // The first failure may be a broken connection; the second attempt has opened a new one, with its own timeouts.
        if (isConnectFailure(error) && !this.#held && (tries > 1 || !isUnreachable(error))) throw error
        if (!isUnreachable(error) && !isTimeoutOrBusy(error)) throw error
        if (this.#clock() - began >= giveUpSeconds)
          throw this.#refuse(
            error instanceof LeaseRefused ? error : leaseUnreachable(this.#options.host, causeOf(error)),
          )
        await pause(1000, undefined, { signal: this.#options.signal })
      }
    }
  }

  /** The lease's age counts from the request, not the response, so it is never trusted for too long. */
  async #request(connection: Connection, script: typeof acquireScript): Promise<true> {
    const { host } = this.#options
    const requestedAt = this.#clock()
    const state = await this.#runScript(connection, script)
    if (state.is === 'theirs') throw this.#refuse(this.#held ? leaseLost(host, state) : leaseHeld(host, state))
    if (!this.#held) this.acquiredAt = performance.now()
    this.#held = { connection, token: state.token, confirmedAt: requestedAt }
    this.#renewLater(connection)
    return true
  }

  #renewLater(connection: Connection): void {
    clearTimeout(this.#timer)
    const tick = async (): Promise<void> => {
      // Ignore an error here: the next write asks for the lease again, and so does the next tick.
      const renew = () => this.#request(connection, renewScript).catch(() => true)
      // The request in flight may be a write's, which reports its own failure.
      await this.#shareRequest(renew).catch(() => undefined)
      if (this.#held && !this.refused) this.#renewLater(connection)
    }
    this.#timer = setTimeout(() => void tick(), renewEverySeconds * 1000).unref()
  }

  async #runScript(connection: Connection, script: (me: Holder) => string): Promise<LeaseState> {
    const stdin = script(this.#options.me)
    const { code, stdout, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds: 20 })
    const state = parseLeaseState(stdout.toString('utf8'))
    if (state) return state
    throw code === busyStatus ? leaseBusy(this.#options.host) : leaseFailed(this.#options.host, stderr)
  }

  #refuse(error: LeaseRefused): LeaseRefused {
    clearTimeout(this.#timer)
    this.refused = error
    return error
  }
}

const isConnectFailure = (error: unknown): boolean =>
  error instanceof AndamioError && (error.exit === exitCode.unreachable || error.exit === exitCode.hostKeyRefused)

const isTimeoutOrBusy = (error: unknown): boolean =>
  error instanceof AndamioError && ['command-timeout', 'lease-busy'].includes(error.failure.code)

const causeOf = (error: unknown): string => (error as AndamioError).failure.cause ?? (error as Error).message

/** Seconds after which a lease that is not renewed expires. */
const ttlSeconds = 30
/** Exit status for lock contention: too many runs asked for the lease. No other command here exits with it. */
export const busyStatus = 75

/** Holder of a lease, with text for messages. */
export interface Holder {
  /** Identifies the run. */
  readonly id: string
  /** Identifies the state folder, where the local lock allows one run at a time; empty without a lock. */
  readonly stateFolderId: string
  /** `root@box, process 4711`. */
  readonly who: string
  /** `up of lab demo`. */
  readonly what: string
}

interface LeaseState {
  readonly is: 'ours' | 'theirs'
  readonly token: number
  /** By the clock of the lease's host. */
  readonly since: string
  readonly who: string
  readonly what: string
  /** Seconds since the last renewal. */
  readonly ageSeconds: number
}

/** On disk, because the fencing token must never decrease. */
const file = '/var/lib/andamio/lease'
/** Time of the last renewal, as uptime. It is lost at a reboot; then the boot counts as the last renewal. */
const stamp = '/run/lock/andamio-lease.renewed'
const lock = '/run/lock/andamio-lease'

/**
 * Runs one action on the lease under a lock on the host. Ages are measured by uptime, which cannot be set. Prints the
 * lease's holder; an empty id means that it is free.
 */
const script = (me: Holder, act: string): string => sh`{ set -eu; umask 022
exec 9>>${raw(lock)}; flock -w 10 9 || exit ${busyStatus}
lease=${file}; stamp=${stamp}; me=${me.id}
token=0; id=; seat=; since=; who=; what=
if [ -s "$lease" ]; then
  { read -r token && read -r id && read -r seat && read -r since && read -r who && read -r what; } <"$lease" || :
fi
case $token in ''|*[!0-9]*) token=0; id= ;; esac
read -r now _ </proc/uptime; now=\${now%.*}
renewed=0; if [ -s "$stamp" ]; then read -r renewed <"$stamp" || :; fi
case $renewed in ''|*[!0-9]*) renewed=0 ;; esac
if [ "$renewed" -gt "$now" ]; then renewed=0; fi
renew() { echo "$now" >"$stamp.new"; mv -f "$stamp.new" "$stamp"; renewed=$now; }
write() {
  mkdir -p /var/lib/andamio
  printf '%s\n' "$token" "$id" "$seat" "$since" "$who" "$what" >"$lease.new"; sync -d "$lease.new"; mv -f "$lease.new" "$lease"
}
${raw(act)}
if [ "$id" = "$me" ]; then is=ours; else is=theirs; fi
printf '%s\n' "$is" "$token" "$since" "$who" "$what" "$((now - renewed))"
}
`

/**
 * Takes the lease unless another run holds an unexpired one. An earlier run with the same `stateFolderId` is dead,
 * because the local lock allows only one. The fencing token always increases; on a recreated host, which has lost the
 * last token, the clock ensures that.
 */
const acquireScript = (me: Holder): string =>
  script(
    me,
    sh`if [ "$id" = "$me" ]; then renew
elif [ -z "$id" ] || [ "$((now - renewed))" -ge ${ttlSeconds} ] || { [ -n "$seat" ] && [ "$seat" = ${me.stateFolderId} ]; }; then
  clock=$(date +%s); token=$((token + 1)); if [ "$clock" -gt "$token" ]; then token=$clock; fi
  id=$me; seat=${me.stateFolderId}; who=${me.who}; what=${me.what}; since=$(date -u +%Y-%m-%dT%H:%M:%SZ)
  renew; write
fi`,
  )

/** Renews the lease. One that has expired is still ours until another run takes it. */
const renewScript = (me: Holder): string => script(me, 'if [ "$id" = "$me" ]; then renew; fi')

/** Frees the lease, but keeps the fencing token, which must never decrease. */
const release = (me: Holder): string => script(me, 'if [ "$id" = "$me" ]; then id=; seat=; write; fi')

/** Returns undefined if the output is not in the format that these scripts print. */
function parseLeaseState(output: string): LeaseState | undefined {
  const [is, token, since = '', who = '', what = '', ageSeconds] = output.split('\n')
  if ((is !== 'ours' && is !== 'theirs') || !/^\d+$/.test(token ?? '') || !/^\d+$/.test(ageSeconds ?? ''))
    return undefined
  return { is, token: Number(token), since, who, what, ageSeconds: Number(ageSeconds) }
}

const holderOf = ({ what, who, since }: LeaseState): string => `${what} by ${who}, since ${since}`

const leaseHeld = (host: string, state: LeaseState): LeaseRefused =>
  new LeaseRefused({
    code: 'lease-held',
    message: `Another run holds this lab: ${holderOf(state)}`,
    place: host,
    cause: `It holds the lease on ${host}, and renewed it ${state.ageSeconds} s ago. Concurrent runs could undo each other's changes.`,
    next: `Wait for it to end, then run again. The lease of a killed run expires ${ttlSeconds} s after its last renewal.`,
  })

const leaseLost = (host: string, state: LeaseState): LeaseRefused =>
  new LeaseRefused({
    code: 'lease-lost',
    message: `Lost the lab lock: another run has taken over`,
    place: host,
    cause: state.who
      ? `Last holder of the lease on ${host}: ${holderOf(state)}`
      : `${host} has no record of our lease: the host was created again, or its disk was restored.`,
    next: 'When that run has ended, run the same command again.',
  })

const leaseUnreachable = (host: string, cause: string): LeaseRefused =>
  new LeaseRefused(
    {
      code: 'lease-unreachable',
      message: `${host}, which holds this run's lease, became unreachable, so the run has stopped`,
      place: host,
      cause,
      next: 'Make that host reachable again, then run the same command to resume.',
    },
    exitCode.unreachable,
  )

const leaseBusy = (host: string): LeaseRefused =>
  new LeaseRefused({
    code: 'lease-busy',
    message: `${host} could not grant the lab lock: too many runs compete for it`,
    place: host,
    next: 'Run again when fewer runs are under way.',
  })

const leaseFailed = (host: string, stderr: string): AndamioError =>
  new AndamioError({
    code: 'lease-failed',
    message: `${host} could not write the lab lock`,
    place: host,
    cause: stderr.trim().split('\n').at(-1) || 'the answer was incomplete',
    stderr: stderr.trim().split('\n').slice(-15),
    next: 'Fix the cause above, most often a full or read-only disk.',
  })
