import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { expect } from 'vitest'
import { stringify } from 'yaml'
import { labLayout } from '../../../engine/provider/lab/layout.ts'
import { findHost } from '../../../engine/provider/local/host.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { leftovers } from '../local-lab.ts'
import { type PlaybookResult, type RunningPlaybook, runPlaybook, startPlaybook } from '../run-playbook.ts'
import { runOn } from '../system-ssh.ts'
import { prepare } from './reaching.ts'

/** A lab with one local host, and ways to break it. */
export class LabOfOne {
  readonly host = 'one'
  readonly #name: string
  readonly #folder: string
  readonly #fields: object
  readonly #begun: RunningPlaybook[] = []
  readonly #env: { readonly XDG_STATE_HOME: string }

  constructor(name: string, folder: string, env: { readonly XDG_STATE_HOME: string }, fields: object = {}) {
    this.#name = name
    this.#folder = folder
    this.#env = env
    this.#fields = fields
  }

  /** Starts the playbook that prepares the host; `vars` override the roles' defaults. */
  async start(args: readonly string[] = [], vars: object = {}): Promise<RunningPlaybook> {
    const running = startPlaybook(prepare, ['--inventory', await this.#inventory(vars), ...args], this.#env)
    this.#begun.push(running)
    return running
  }

  async run(args: readonly string[] = [], vars: object = {}): Promise<PlaybookResult> {
    return (await this.start(args, vars)).done
  }

  async #inventory(vars: object): Promise<string> {
    const file = join(this.#folder, `${this.#name}.yaml`)
    const hosts = { [this.host]: { memory: '1G', cpus: 1, ...this.#fields } }
    // Only the kernel and the image come from the mirror.
    await writeFile(file, stringify({ lab: this.#name, provider: 'local', source: 'upstream', hosts, vars }))
    return file
  }

  found(): Promise<Found> {
    return findHost(this.host, labLayout(join(this.#env.XDG_STATE_HOME, 'andamio', this.#name)))
  }

  /** Runs a script there as root, independently of the project, and returns its output. */
  async root(script: string): Promise<string> {
    return (await runOn(await this.found(), sh`sudo -n sh -euc ${script}`)).trimEnd()
  }

  /** Returns a checksum of all files that users or roles have created. */
  checksum(): Promise<string> {
    const files = 'find /etc /home /srv /usr/local -type f -print0 | sort -z'
    return this.root(`${files} | xargs -0 sha256sum | sha256sum; dpkg-query -W | sha256sum`)
  }

  /** Takes apt's lock, like another program. */
  async holdApt(): Promise<void> {
    const program = [
      'import fcntl, time',
      'lock = open("/var/lib/dpkg/lock-frontend", "w")',
      'fcntl.lockf(lock, fcntl.LOCK_EX)',
      'open("/run/held", "w")',
      'time.sleep(3600)',
    ]
    await this.root(`setsid python3 -c '${program.join('; ')}' >/dev/null 2>&1 </dev/null & echo $! >/run/holder
until [ -e /run/held ]; do sleep 0.2; done`)
  }

  async releaseApt(): Promise<void> {
    await this.root('kill "$(cat /run/holder)"; rm -f /run/held')
  }

  /** Removes the lab, and fails if anything is left. */
  async down(): Promise<void> {
    await this.#endRuns()
    if (this.#begun.length === 0) return
    await runPlaybook('down', ['--inventory', await this.#inventory({}), '--yes'], this.#env)
    expect(await leftovers(this.#name, this.#env.XDG_STATE_HOME), 'things left after down').toEqual([])
  }

  /** Ends all runs: after a failed step, one may still be running and hold the lab's lock. */
  async #endRuns(): Promise<void> {
    for (const { done, kill } of this.#begun) {
      const ended = await Promise.race([done.then(() => true), setTimeout(100, false)])
      if (!ended) kill('SIGKILL')
      await done
    }
  }
}
