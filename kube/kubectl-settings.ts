// `andamio kubectl` gives kubectl two kubeconfigs to merge: the user's settings, which last, and the lab's address and
// credentials, which are written for each call (docs/adr/0037-kubectl-keeps-its-settings.md).
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { writePrivateFile } from '../engine/pki/authority.ts'

interface Settings {
  readonly contexts?: readonly { readonly name: string; readonly context?: object }[] | null
  readonly 'current-context'?: string
}

/** What `kubectl config` has stored for one lab. */
export class KubectlSettings {
  readonly folder: string
  readonly file: string
  /** The last direct connection to the API. A cache: it may be deleted. */
  readonly connectionFile: string
  /** The name of the administrator, and of a context with that user which the settings cannot change. */
  readonly admin: string
  readonly lab: string

  constructor(lab: string, stateFolder: string) {
    this.lab = lab
    this.admin = `${lab}-admin`
    this.folder = join(stateFolder, 'kubectl')
    this.file = join(this.folder, 'config')
    this.connectionFile = join(this.folder, 'connection.json')
  }

  /** Leading arguments that make a command independent of the settings. */
  get adminFlags(): readonly string[] {
    return ['--context', this.admin]
  }

  async create(): Promise<void> {
    if (existsSync(this.file)) return
    const contexts = [{ name: this.lab, context: { cluster: this.lab, user: this.admin } }]
    const config = { apiVersion: 'v1', kind: 'Config', contexts, 'current-context': this.lab }
    await writePrivateFile(this.file, `${JSON.stringify(config, undefined, 2)}\n`)
  }

  /** Returns where the old settings are now, if there were any: they may hold the only copy of a user's key. */
  reset(): string | undefined {
    for (const path of [`${this.file}.lock`, this.connectionFile]) rmSync(path, { force: true })
    if (!existsSync(this.file)) return undefined
    const kept = `${this.file}.${Date.now()}`
    renameSync(this.file, kept)
    return kept
  }

  /** `default`: commands run as the lab's administrator, in the namespace `default`. */
  async readState(): Promise<'default' | 'changed' | 'unusable'> {
    if (!existsSync(this.file)) return 'default'
    const { parse } = await import('yaml')
    try {
      const settings: Settings = parse(readFileSync(this.file, 'utf8'), { logLevel: 'error' })
      if (settings['current-context'] === this.admin) return 'default'
      const current = settings.contexts?.find(({ name }) => name === settings['current-context'])
      if (!current) return 'unusable'
      const initial = { namespace: 'default', cluster: this.lab, user: this.admin }
      return isDeepStrictEqual({ namespace: 'default', ...current.context }, initial) ? 'default' : 'changed'
    } catch {
      return 'unusable'
    }
  }
}
