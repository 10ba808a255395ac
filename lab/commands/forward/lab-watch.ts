// What `forward` knows of a lab whose hosts and API come and go. If a question gets no answer, the last one holds.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Run } from '../../../engine/play/run/run.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { apiPort, cluster, pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { isRunning, listServices } from '../../inventory/client-ports.ts'
import { providerFor } from '../../inventory/providers.ts'
import { needsForward } from '../../steps/access/kubeconfig.ts'

/** The local provider reads a few files. The others start a program or call a cloud, so they are asked sparingly. */
const providerPauseMs = 30_000

export class LabWatch {
  /** Undefined until the API has answered. */
  services: readonly Service[] | undefined
  /** The API is forwarded only if the kubeconfig needs that: Docker Desktop's own Kubernetes has the same local port. */
  isApiIndirect = false

  readonly #run: Run
  readonly #sshAddresses = new Map<string, string>()
  #listing: Promise<void> | undefined
  #hasFailed = false
  #foundAt = Number.NEGATIVE_INFINITY

  constructor(run: Run) {
    this.#run = run
    this.#recordAddresses()
  }

  get missingHosts(): readonly string[] {
    return this.#run.lab.hosts.map(({ name }) => name).filter(host => !isRunning(this.#run, host))
  }

  /** A connection has failed, perhaps because its host has stopped or moved. */
  suspectHosts(): void {
    this.#hasFailed = true
  }

  /** A request that outlasts the limit goes on, and a later call gets its answer. */
  async refreshServices(limitSeconds: number): Promise<void> {
    const run = this.#run
    this.isApiIndirect ||= await needsForward(run).catch(() => false)
    this.#listing ??= this.#listServices().finally(() => {
      this.#listing = undefined
    })
    const limit = sleep(limitSeconds * 1000, undefined, { signal: run.signal, ref: false }).catch(() => undefined)
    await Promise.race([this.#listing, limit])
  }

  async #listServices(): Promise<void> {
    const run = this.#run
    try {
      if ((await run.hosts.api(cluster)).is !== 'present') return
      this.services = await listServices(run)
      this.isApiIndirect ||= !(await run.ports.isDirect(pickControlPlane(run), apiPort))
    } catch {
      this.suspectHosts()
      // It may come back on another host, or with another CA after a restore.
      await run.hosts.closeApi(cluster)
    }
  }

  async refreshHosts(): Promise<void> {
    const run = this.#run
    const isInDoubt = this.#hasFailed || this.missingHosts.length > 0
    if (run.lab.provider !== 'local' && !(isInDoubt && performance.now() - this.#foundAt > providerPauseMs)) return
    this.#hasFailed = false
    const before = run.hosts.found
    // SSH still works after a cloud's credentials have expired.
    await this.#findHosts().catch(() => undefined)
    run.hosts.found = new Map([...before, ...[...run.hosts.found].filter(([, { is }]) => is !== 'unknown')])
    this.#foundAt = performance.now()
    // An open session would reconnect to the old address.
    if (this.#recordAddresses().hasMoved) await run.hosts.disconnect()
  }

  async #findHosts(): Promise<void> {
    const run = this.#run
    const { lab, stateFolder, signal } = run
    if (lab.provider === 'local') return run.hosts.find()
    // The run's own provider would answer from its cache.
    run.hosts.found = await (
      await providerFor({ lab, stateFolder, signal, cacheFolder: cacheFolder(), emit() {} })
    ).find()
  }

  #recordAddresses(): { readonly hasMoved: boolean } {
    let hasMoved = false
    for (const [host, found] of this.#run.hosts.found) {
      if (found.is !== 'running') continue
      const address = `${found.endpoint.address}:${found.endpoint.port}`
      hasMoved ||= (this.#sshAddresses.get(host) ?? address) !== address
      this.#sshAddresses.set(host, address)
    }
    return { hasMoved }
  }
}
