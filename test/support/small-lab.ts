import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import { cacheFolder } from '../../engine/play/folders.ts'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import { findHost } from '../../engine/provider/local/host.ts'
import { leftovers } from './local-lab.ts'
import { equal, holds } from './proof.ts'
import { type PlaybookResult, type RunningPlaybook, runPlaybook, startPlaybook } from './run-playbook.ts'
import { runOn, sshConfigEntry } from './system-ssh.ts'

/** The smallest lab with every part: the probe runs on the only worker. `up` takes about five minutes on two cores. */
export const smallHosts = {
  cp: { groups: ['control-plane'], memory: '3G', cpus: 1 },
  worker1: { groups: ['workers'], memory: '2G', cpus: 1 },
  nfs: { groups: ['storage', 'registry'], memory: '1G', cpus: 1 },
}

export interface LabWish {
  readonly name: string
  /** Overrides parts of the inventory: `hosts`, `vars`, `source`. */
  readonly inventory?: object
  readonly env?: NodeJS.ProcessEnv
  /** Uses an empty cache instead of the user's. */
  readonly ownCache?: boolean
  /** Keeps state and inventory in this folder, to reuse the lab later; by default they are deleted at the end. */
  readonly folder?: string | undefined
}

/** A lab for one test, whose state is separate from the user's. */
export class SmallLab {
  readonly name: string
  readonly folder: string
  readonly stateFolder: string
  readonly inventory: string
  /** Folder of its own cache, if it has one. */
  readonly cacheHome: string
  readonly #env: NodeJS.ProcessEnv
  readonly #stateHome: string
  readonly #kept: boolean

  private constructor(wish: LabWish, folder: string) {
    this.name = wish.name
    this.folder = folder
    this.#stateHome = join(folder, 'state')
    this.stateFolder = join(this.#stateHome, 'andamio', wish.name)
    this.inventory = join(folder, 'lab.yaml')
    this.cacheHome = join(folder, 'cache')
    // Go's cache is still the user's, so that image programs are not compiled again with all their packages.
    const GOCACHE = process.env.GOCACHE ?? join(dirname(cacheFolder()), 'go-build')
    const cache = wish.ownCache ? { XDG_CACHE_HOME: this.cacheHome, GOCACHE } : {}
    this.#env = { ...wish.env, ...cache, XDG_STATE_HOME: this.#stateHome }
    this.#kept = wish.folder !== undefined
  }

  static async make(wish: LabWish): Promise<SmallLab> {
    if (wish.folder !== undefined) await mkdir(wish.folder, { recursive: true })
    const lab = new SmallLab(wish, wish.folder ?? (await mkdtemp(join(tmpdir(), `andamio-${wish.name}-`))))
    await lab.rewrite(wish.inventory)
    return lab
  }

  /** Writes the inventory again, with these changes to the small lab. */
  async rewrite(differing: object = {}): Promise<void> {
    const document = {
      lab: this.name,
      provider: 'local',
      source: 'mirror',
      hosts: smallHosts,
      groups: { cluster: { children: ['control-plane', 'workers'] } },
      vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] } },
      ...differing,
    }
    await writeFile(this.inventory, stringify(document))
  }

  start(playbook: string, ...args: readonly string[]): RunningPlaybook {
    return startPlaybook(playbook, ['--inventory', this.inventory, ...args], this.#env)
  }

  up(...args: readonly string[]): Promise<PlaybookResult> {
    return runPlaybook('up', ['--inventory', this.inventory, '--yes', ...args], this.#env)
  }

  /** Applies a plan, which names its inventory itself. */
  carryOut(plan: string): Promise<PlaybookResult> {
    return runPlaybook('up', ['--yes', '--plan', plan], this.#env)
  }

  upWith(env: NodeJS.ProcessEnv): Promise<PlaybookResult> {
    return runPlaybook('up', ['--inventory', this.inventory, '--yes'], { ...this.#env, ...env })
  }

  async removeHost(host: string): Promise<void> {
    const { exit } = await this.start('down', '--yes', '--limit', host).done
    equal(exit, 0, `exit status of down --limit ${host}`)
  }

  /** Runs a script as root on a host through the system's own ssh, and returns its stdout. */
  async on(host: string, script: string): Promise<string> {
    const found = await findHost(host, labLayout(this.stateFolder))
    return runOn(found, `sudo -n sh -eu <<'end of script'\n${script}\nend of script\n`)
  }

  /** Writes a configuration with which OpenSSH reaches these hosts by their names, and returns its path. */
  async writeSshConfig(hosts: readonly string[]): Promise<string> {
    const entries = hosts.map(async name => {
      const found = await findHost(name, labLayout(this.stateFolder))
      holds(found.is === 'running', `${name} runs`)
      return sshConfigEntry(name, found.endpoint)
    })
    const path = join(this.folder, 'ssh_config')
    await writeFile(path, (await Promise.all(entries)).join(''))
    return path
  }

  /** Removes the lab, and fails if anything is left; does nothing if the lab is kept. */
  async end(): Promise<void> {
    if (this.#kept) return
    const { exit } = await this.start('down', '--yes').done
    equal(exit, 0, 'exit status of down')
    equal(await leftovers(this.name, this.#stateHome), [], 'things left of the lab')
    await rm(this.folder, { recursive: true, force: true })
  }
}
