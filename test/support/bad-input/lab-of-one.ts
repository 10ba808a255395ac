import type { Found } from '../../../engine/provider/provider.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { findHost } from '../../../providers/local/host.ts'
import type { TestLab } from '../lab.ts'
import { useNewLab } from '../lab-fixture.ts'
import type { PlaybookResult, RunningPlaybook } from '../run-playbook.ts'
import { runOn } from '../system-ssh.ts'
import { prepare } from './reaching.ts'

/** A lab with one local host, and ways to break it. */
export class LabOfOne {
  readonly host = 'one'
  readonly #lab: TestLab

  constructor(name: string, fields: object = {}) {
    const hosts = { [this.host]: { memory: '1G', cpus: 1, ...fields } }
    // Only the kernel and the image come from the mirror.
    this.#lab = useNewLab({ name, inventory: { source: 'upstream', hosts, groups: undefined, vars: {} } })
  }

  /** Starts the playbook that prepares the host; `vars` override the roles' defaults. */
  async start(args: readonly string[] = [], vars = {}): Promise<RunningPlaybook> {
    await this.#lab.rewrite({ vars })
    return this.#lab.start(prepare, ...args)
  }

  async run(args: readonly string[] = [], vars = {}): Promise<PlaybookResult> {
    return (await this.start(args, vars)).done
  }

  found(): Promise<Found> {
    return findHost(this.host, labLayout(this.#lab.stateFolder))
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
}
