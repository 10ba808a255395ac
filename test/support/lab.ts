import assert from 'node:assert'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { findHost } from '../../providers/local/host.ts'
import { nameOfThisRun } from './lab-name.ts'
import { killHost, leftovers } from './local-lab.ts'
import { figure, say } from './log.ts'
import {
  changedIds,
  findMispredicted,
  type PlaybookResult,
  project,
  type RunningPlaybook,
  runPlaybook,
  startCommand,
  startPlaybook,
  unknownIds,
} from './run-playbook.ts'
import { recordStarted } from './started.ts'
import { runOn, sshConfigEntry } from './system-ssh.ts'

/** The smallest lab with every part: the probe runs on the only worker. */
export const smallHosts = {
  cp: { groups: ['control-plane'], memory: '3G', cpus: 1 },
  worker1: { groups: ['workers'], memory: '2G', cpus: 1 },
  nfs: { groups: ['storage', 'registry'], memory: '1G', cpus: 1 },
}

export const oneHost = { cp: { groups: ['control-plane', 'workers', 'storage', 'registry'], memory: '4G', cpus: 1 } }

interface Inventory {
  readonly hosts?: object
  readonly vars?: Readonly<Record<string, object>>
  readonly [key: string]: unknown
}

const small: Inventory = {
  provider: 'local',
  source: 'mirror',
  hosts: smallHosts,
  groups: { cluster: { children: ['control-plane', 'workers'] } },
  vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] } },
}

export interface LabOptions {
  /** The lab gets this name with a random suffix. */
  readonly name: string
  /** A shipped inventory, in place of the small lab's. */
  readonly from?: string
  /** Replaces keys of that inventory. */
  readonly inventory?: Inventory
  /** Uses an empty cache instead of the user's. */
  readonly ownCache?: boolean
  /** Goes on with the lab in this folder, and keeps it at the end. */
  readonly folder?: string | undefined
  /** The lab is this user's, and not root's. */
  readonly user?: { readonly home: string; readonly within: readonly string[] } | undefined
}

/** A lab of local hosts for tests and benchmarks. Its state, credentials and backups are separate from the user's. */
export class TestLab {
  readonly name: string
  readonly folder: string
  readonly stateFolder: string
  readonly inventory: string
  /** Folder of its own cache, if it has one. */
  readonly cacheHome: string
  readonly env: { readonly XDG_STATE_HOME: string; readonly XDG_CONFIG_HOME: string; readonly XDG_DATA_HOME: string }
  /** Runs the lab's commands, in place of this checkout: the file of the command `andamio`. */
  program: string | undefined
  readonly #user: LabOptions['user']
  readonly #original: Inventory
  readonly #isKept: boolean
  readonly #running = new Set<RunningPlaybook>()

  constructor({ name, from, inventory, ownCache, folder, user }: LabOptions) {
    this.folder = user ? join(user.home, name) : (folder ?? mkdtempSync(join(tmpdir(), `andamio-${name}-`)))
    this.#isKept = folder !== undefined
    mkdirSync(this.folder, { recursive: true })
    const at = (path: string) => join(this.folder, path)
    const read = (file: string) => parse(readFileSync(file, 'utf8'))
    this.inventory = at('lab.yaml')
    this.name = existsSync(this.inventory) ? read(this.inventory).lab : nameOfThisRun(name)
    this.stateFolder = at(`state/andamio/${this.name}`)
    this.cacheHome = at('cache')
    // Go's cache is still the user's, so that image programs are not compiled again with all their packages.
    const GOCACHE = process.env.GOCACHE ?? join(dirname(cacheFolder()), 'go-build')
    const cache = ownCache ? { XDG_CACHE_HOME: this.cacheHome, GOCACHE } : {}
    this.env = { ...cache, XDG_STATE_HOME: at('state'), XDG_CONFIG_HOME: at('config'), XDG_DATA_HOME: at('data') }
    this.#user = user
    const down = { inventory: this.inventory, env: this.env }
    if (!process.env.KEEP_LAB) recordStarted(this.name, { name: this.name, stateFolder: this.stateFolder, down })
    this.#original = { ...(from ? read(join(project, `inventory/${from}.yaml`)) : small), ...inventory, lab: this.name }
    writeFileSync(this.inventory, stringify(this.#original))
  }

  /** Prefix of a command that runs as the lab's owner, with its variables. */
  get within(): readonly string[] {
    return [...(this.#user?.within ?? []), 'env', ...Object.entries(this.env).map(pair => pair.join('='))]
  }

  /** Writes the original inventory with these keys replaced. */
  rewrite(keys: Inventory = {}): Promise<void> {
    return writeFile(this.inventory, stringify({ ...this.#original, ...keys }))
  }

  /** Writes the original inventory with these hosts, variables and keys added. */
  extend({ hosts, vars = {}, ...keys }: Inventory = {}): Promise<void> {
    const merged = { ...this.#original.vars }
    for (const [role, values] of Object.entries(vars)) merged[role] = { ...merged[role], ...values }
    return this.rewrite({ ...keys, hosts: { ...this.#original.hosts, ...hosts }, vars: merged })
  }

  start(playbook: string, ...args: readonly string[]): RunningPlaybook {
    const all = ['--inventory', this.inventory, ...args]
    const running = this.program
      ? startCommand(playbook, [...this.within, this.program, playbook, '--json', ...all])
      : startPlaybook(playbook, all, {}, this.within)
    this.#running.add(running)
    void running.done.finally(() => this.#running.delete(running))
    return running
  }

  run(playbook: string, ...args: readonly string[]): Promise<PlaybookResult> {
    return this.start(playbook, ...args).done
  }

  async succeed(playbook: string, ...args: readonly string[]): Promise<PlaybookResult> {
    const result = await this.run(playbook, ...args)
    expect(result.exit, `exit status of ${[playbook, ...args].join(' ')}`).toBe(0)
    return result
  }

  up(...args: readonly string[]): Promise<PlaybookResult> {
    return this.run('up', '--yes', ...args)
  }

  /** A plan names its inventory itself. */
  applyPlan(plan: string): Promise<PlaybookResult> {
    return runPlaybook('up', ['--yes', '--plan', plan], {}, this.within)
  }

  /**
   * Runs check, up and up again. Whatever check knows, up must do, and nothing else. `unsure` matches the resources that
   * depend on an address which is known only after its host is created. With `exact`, check must know every change.
   */
  async converge(what: string, { unsure, exact }: { unsure?: RegExp; exact?: boolean } = {}): Promise<PlaybookResult> {
    const check = await this.up('--check')
    expect(check.exit, 'exit status of check').toBeOneOf([2, 3])
    const up = await this.succeed('up', '--yes')
    const actual = changedIds(up)
    const wrong = findMispredicted(check, actual).filter(id => actual.includes(id) || !unsure?.test(id))
    if (exact) wrong.push(...unknownIds(check).filter(id => actual.includes(id)))
    say(`${what}: ${Math.round(up.seconds)} s`)
    figure(`${what}: predicted changes that differ from actual ones`, wrong.length, { atMost: 0 }, '')
    figure(`${what}: changes of a second up`, changedIds(await this.succeed('up')).length, { atMost: 0 }, '')
    return up
  }

  /** Returns the ids of the checks that pass. One that fails is a missed figure, so that the test continues. */
  async verify(...args: readonly string[]): Promise<readonly string[]> {
    const { exit, events } = await this.run('verify', '--yes', '--verbose', ...args)
    const ends = events.filter(event => event.type === 'check.end').filter(event => !event.skipped)
    expect(ends.length, 'checks that ran').toBeGreaterThan(0)
    const passed = ends.filter(event => event.passed).map(({ id }) => id)
    if (passed.length === ends.length) expect(exit, 'exit status of verify').toBe(0)
    figure(`${['verify', ...args].join(' ')}: checks that pass`, passed.length, { atLeast: ends.length }, '')
    return passed
  }

  async removeHost(host: string): Promise<void> {
    await this.succeed('down', '--yes', '--limit', host)
  }

  killHost(host: string): Promise<void> {
    return killHost(this.env.XDG_STATE_HOME, this.name, host)
  }

  /** Runs a script as root on a host through the system's own ssh, and returns its stdout. */
  async on(host: string, script: string, limitSeconds?: number): Promise<string> {
    const found = await findHost(host, labLayout(this.stateFolder))
    return runOn(found, `sudo -n sh -eu <<'end of script'\n${script}\nend of script\n`, limitSeconds)
  }

  kubectl(args: string, host = 'cp'): Promise<string> {
    return this.on(host, `kubectl --kubeconfig /etc/kubernetes/admin.conf ${args}`)
  }

  /** Writes a configuration with which OpenSSH reaches these hosts by their names, and returns its path. */
  async writeSshConfig(hosts: readonly string[]): Promise<string> {
    const entries = hosts.map(async name => {
      const found = await findHost(name, labLayout(this.stateFolder))
      assert(found.is === 'running', `${name} runs`)
      return sshConfigEntry(name, found.endpoint)
    })
    const path = join(this.folder, 'ssh_config')
    await writeFile(path, (await Promise.all(entries)).join(''))
    return path
  }

  /** Lists everything of the lab on this machine: processes, links, rules, namespaces, files. */
  listLeftovers(): Promise<string[]> {
    return leftovers(this.name, this.env.XDG_STATE_HOME)
  }

  /** Removes the lab, and fails if anything is left. */
  async down(): Promise<void> {
    await this.killRuns()
    await this.succeed('down', '--yes')
    expect(await this.listLeftovers(), 'leftovers').toEqual([])
  }

  async end(): Promise<void> {
    await this.killRuns()
    const variables = Object.entries(this.env).map(pair => pair.join('='))
    if (this.#isKept) return say(`kept: ${variables.join(' ')} npx andamio status --inventory ${this.inventory}`)
    await this.down()
    await rm(this.folder, { recursive: true, force: true })
  }

  /** After a failure or a timeout, a run may still hold the lab's lock. */
  async killRuns(): Promise<void> {
    for (const { kill, done } of this.#running) {
      kill('SIGKILL')
      await done
    }
  }
}
