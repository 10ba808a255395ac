import { setTimeout as pause } from 'node:timers/promises'
import type { Event, Failure } from '../../report/events.ts'
import type { Run } from './run.ts'

type WatchedRun = Pick<Run, 'provider'> & { readonly hosts: Pick<Run['hosts'], 'found' | 'takesPart'> }

/**
 * Polls the provider during a wait to see whether the hosts still run. A wait on an API does not notice a dead host,
 * and would last until its timeout.
 */
export class Watchdog {
  readonly #waiting = new Set<string>()
  readonly #rebooting = new Set<string>()
  readonly #stopped = new AbortController()

  on(event: Event): void {
    if (event.type === 'wait') this.#waiting.add(event.host)
    if (event.type === 'resource.start' && event.kind === 'reboot') this.#rebooting.add(event.host)
    if (event.type === 'resource.end') for (const hosts of [this.#waiting, this.#rebooting]) hosts.delete(event.host)
  }

  /** Returns the first host that two polls in a row find dead; undefined after `stop`. */
  async watch(run: WatchedRun, everySeconds = 10): Promise<{ host: string; failure: Failure } | undefined> {
    const { signal } = this.#stopped
    let suspects: ReadonlyMap<string, string> = new Map()
    while (await pause(everySeconds * 1000, true, { signal }).catch(() => false)) {
      const dead = await this.#findDead(run)
      for (const [host, cause] of dead) {
        if (!suspects.has(host) || signal.aborted) continue
        const next = 'Run the same command again, which starts the host.'
        return {
          host,
          failure: { code: 'host-not-running', message: `${host} has stopped during this run`, cause, next },
        }
      }
      suspects = dead
    }
    return undefined
  }

  stop(): void {
    this.#stopped.abort()
  }

  async #findDead(run: WatchedRun): Promise<ReadonlyMap<string, string>> {
    const isExpected = (host: string): boolean =>
      run.hosts.found.get(host)?.is === 'running' && run.hosts.takesPart(host) && !this.#rebooting.has(host)
    const expected = [...run.hosts.found.keys()].filter(isExpected)
    if (this.#waiting.size === 0 || expected.length === 0) return new Map()
    run.provider.refresh?.()
    // If the provider does not respond, no host counts as dead.
    const found = await run.provider.find().catch(() => undefined)
    return new Map(
      expected.flatMap(host => {
        const now = found?.get(host)
        const isDead = (now?.is === 'stopped' || now?.is === 'absent') && !now.isChanging
        return isDead ? [[host, now.why ?? `it is ${now.is}`] as const] : []
      }),
    )
  }
}
