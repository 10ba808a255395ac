// kubectl gets two kubeconfigs to merge: the user's settings, which last, and the lab's address and
// credentials, which andamio writes (docs/adr/0037-kubectl-keeps-its-settings.md).
import { chmodSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { calledAs } from '../engine/inventory/called-as.mjs'
import { commandFor, flagsOf, type LabSelection } from '../engine/inventory/command-for.ts'
import { writePrivateFile } from '../engine/pki/authority.ts'
import type { SocketAddress } from '../engine/play/run/ports.ts'
import { labelLab } from '../engine/report/text.ts'
import { quote } from '../engine/shell/quote.ts'
import { writeFileAtomically } from '../engine/state/atomic.ts'
import { decodeText, peekText } from '../engine/state/text-file.ts'

interface Settings {
  readonly contexts?: readonly { readonly name: string; readonly context?: { readonly cluster?: string } }[] | null
  readonly 'current-context'?: string
}

/** An API server as this machine reaches it, with the administrator's credentials in PEM. */
export interface ApiAccess extends SocketAddress {
  readonly servername: string
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export const serverAt = ({ host, port }: SocketAddress): string =>
  `https://${isIPv6(host) ? `[${host}]` : host}:${port}`

/** What `kubectl config` has stored for one lab. */
export class KubectlSettings {
  readonly folder: string
  readonly file: string
  /** The last direct connection to the API. A cache: it may be deleted. */
  readonly connectionFile: string
  /** The second kubeconfig of terminals, after `andamio env`. A cache too. */
  readonly credentialsFile: string
  /** The name of the administrator, and of a context with that user which the settings cannot change. */
  readonly admin: string
  readonly lab: string

  constructor(lab: string, stateFolder: string) {
    this.lab = lab
    this.admin = `${lab}-admin`
    this.folder = join(stateFolder, 'kubectl')
    this.file = join(this.folder, 'config')
    this.connectionFile = join(this.folder, 'connection.json')
    this.credentialsFile = join(this.folder, 'credentials')
  }

  /** Leading arguments that make a command independent of the settings. */
  get adminFlags(): readonly string[] {
    return ['--context', this.admin]
  }

  /** The tasks on kubernetes.io write --cluster=kubernetes, which is kubeadm's default name. */
  get clusters(): readonly string[] {
    return [...new Set([this.lab, 'kubernetes'])]
  }

  async create(): Promise<void> {
    if (!existsSync(this.file)) await writePrivateFile(this.file, this.#formatDefaults())
  }

  #formatDefaults(): string {
    const contexts = [{ name: this.lab, context: { cluster: this.lab, user: this.admin } }]
    const config = { apiVersion: 'v1', kind: 'Config', contexts, 'current-context': this.lab }
    return `${JSON.stringify(config, undefined, 2)}\n`
  }

  formatCredentials(api: ApiAccess): string {
    const base64 = (pem: string): string => Buffer.from(pem).toString('base64')
    const cluster = {
      server: serverAt(api),
      'tls-server-name': api.servername,
      'certificate-authority-data': base64(api.ca),
    }
    const user = { 'client-certificate-data': base64(api.cert), 'client-key-data': base64(api.key) }
    return JSON.stringify({
      apiVersion: 'v1',
      kind: 'Config',
      clusters: this.clusters.map(name => ({ name, cluster })),
      users: [{ name: this.admin, user }],
      contexts: [{ name: this.admin, context: { cluster: this.lab, user: this.admin } }],
    })
  }

  /** Writes both files for terminals. The second is read-only, so that kubectl refuses a change that would not last. */
  async share(api: ApiAccess): Promise<void> {
    await this.create()
    await writePrivateFile(this.credentialsFile, this.formatCredentials(api))
    chmodSync(this.credentialsFile, 0o400)
  }

  isSharedAt(server: string): boolean {
    return peekText(this.credentialsFile).includes(`"${server}"`)
  }

  async adviseIfUnusable(asked: LabSelection = {}): Promise<readonly string[]> {
    if ((await this.readState()) !== 'unusable') return []
    const reset = commandFor({ asked }, 'kubeconfig', '--reset')
    return [`${this.file} is damaged, or has no current context. To reset it: ${reset}`]
  }

  /** kind, minikube and the clouds' programs add their cluster to the first file of `KUBECONFIG`, and switch to it. */
  async adviseIfForeign(asked: LabSelection = {}): Promise<readonly string[]> {
    // Saves loading the YAML parser.
    const hasClusters = peekText(this.file).includes('server')
    if (!hasClusters || (await this.readState()) !== 'foreign') return []
    // Without the `adminFlags` of other suggestions, which would leave the settings out.
    const back = [
      calledAs('kubectl'),
      ...flagsOf({ inventory: asked.inventory }).map(quote),
      'config use-context',
      this.lab,
    ]
    return [
      `The current context may not be the ${labelLab(this.lab)}: andamio did not add its cluster. To go back: ${back.join(' ')}`,
    ]
  }

  /** Returns where the old settings are now, if there were any: they may hold the only copy of a user's key. */
  reset(): string | undefined {
    for (const path of [`${this.file}.lock`, this.connectionFile]) rmSync(path, { force: true })
    if (!existsSync(this.file)) return undefined
    const kept = `${this.file}.${Date.now()}`
    renameSync(this.file, kept)
    // Helm in an open terminal needs a context.
    if (existsSync(this.credentialsFile)) writeFileAtomically(this.file, this.#formatDefaults())
    return kept
  }

  /** `default`: commands run as the lab's administrator, in the namespace `default`. `foreign`: on another cluster entry. */
  async readState(): Promise<'default' | 'changed' | 'foreign' | 'unusable'> {
    if (!existsSync(this.file)) return 'default'
    const { parse } = await import('yaml')
    try {
      const settings: Settings = parse(decodeText(readFileSync(this.file)), { logLevel: 'error' })
      if (settings['current-context'] === this.admin) return 'default'
      const current = settings.contexts?.find(({ name }) => name === settings['current-context'])
      if (!current) return 'unusable'
      if (!this.clusters.includes(current.context?.cluster ?? this.lab)) return 'foreign'
      const initial = { namespace: 'default', cluster: this.lab, user: this.admin }
      return isDeepStrictEqual({ namespace: 'default', ...current.context }, initial) ? 'default' : 'changed'
    } catch {
      return 'unusable'
    }
  }
}
