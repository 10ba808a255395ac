/**
 * A lab without running hosts. Real are the API server, the state folder with the local provider's keys and disks, and
 * the steps that remove hosts, nodes and objects. Doubles stand for the hosts' power, kubeadm and the garbage collector.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { noHosts, stopHosts } from '../../../engine/play/steps/hosts.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import type { Found, Provider, ProviderContext } from '../../../engine/provider/provider.ts'
import { type AnyResource, absent, onOperator, present, unknown } from '../../../engine/resource/resource.ts'
import { labsFolder, stateFolder } from '../../../engine/state/folders.ts'
import { everyHost, labLayout } from '../../../engine/state/layout.ts'
import { adminConfPath } from '../../../kube/api/cluster.ts'
import { type AnyObject, refOf } from '../../../kube/api/objects.ts'
import type { ClusterWriter } from '../../../kube/api/writer.ts'
import { labLabel } from '../../../kube/kubeadm/config.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { confirmDown } from '../../../lab/commands/down/down.ts'
import * as words from '../../../lab/program/vocabulary.ts'
import { storeProtection } from '../../../lab/steps/hosts/protect.ts'
import { retire } from '../../../lab/steps/hosts/retire.ts'
import { forgetLab } from '../../../lab/steps/hosts/state-folder.ts'
import { localProviderWithoutBoot, stepOf, TestMachine } from '../../../lab/testing/machine.ts'
import { labEndpoint } from '../../../providers/shared/keys.ts'
import { writesFact } from '../../../roles/manifests/role.ts'
import { appOf } from '../manifests/cluster.ts'
import { apps, type Command, type Inventory, isCollected, markedKinds, type World } from './model.ts'

const nodeKind = { apiVersion: 'v1', kind: 'Node' }
const allHosts = ['cp', 'worker1', 'worker2', 'nfs']
const eventsOfARun = 70

export class Doubles implements World {
  readonly hasBackups = false
  readonly #machine = new TestMachine()
  readonly #layout = labLayout(stateFolder('test'))
  readonly #running = new Set<string>()
  readonly #api: ClusterWriter
  readonly #adminConf: string
  /** Until the next change. */
  #objects: readonly AnyObject[] | undefined

  constructor(api: ClusterWriter, adminConf: string) {
    this.#api = api
    this.#adminConf = adminConf
  }

  async reset(): Promise<void> {
    rmSync(labsFolder(), { recursive: true, force: true })
    this.#running.clear()
    await this.#wipeEtcd()
  }

  async run({ playbook, inventory, limit, cutAt, yes = false, check = false, pruneData = false }: Command) {
    const cut = new AbortController()
    let left = cutAt === undefined ? Number.POSITIVE_INFINITY : cutAt * eventsOfARun
    const systems = inventory.apps.map(name =>
      appOf(
        name,
        apps[name].map(object => ({ object, file: name, place: name })),
      ),
    )
    const result = await this.#machine.run(playbook, this.#labOf(inventory, limit), this.#stepsOf(playbook), {
      yes,
      check,
      pruneData,
      stdoutClosed: cut.signal,
      known: { [systemsFact]: systems, [writesFact]: !check },
      ...(inventory.file !== 'namesake' && { provider: async context => this.#provider(context) }),
      onEvent: () => --left < 0 && queueMicrotask(() => cut.abort()),
    })
    this.#objects = undefined
    if (!this.#hasDisk('cp')) await this.#wipeEtcd()
    return result
  }

  async loseHost(host: string): Promise<void> {
    this.#running.delete(host)
    rmSync(this.#layout.host(host).disk, { force: true })
  }

  async readFile(host: string): Promise<string> {
    return this.#hasDisk(host) ? readFileSync(this.#layout.host(host).disk, 'utf8') : ''
  }

  async writeFile(host: string, text: string): Promise<void> {
    writeFileSync(this.#layout.host(host).disk, text)
  }

  async listObjects(): Promise<readonly AnyObject[]> {
    if (this.#objects) return this.#objects
    const all = (await Promise.all(markedKinds.map(kind => this.#api.list(kind, { namespace: 'default' })))).flat()
    await this.#delete(all.filter(object => isCollected(object, all)))
    this.#objects = all.filter(object => !isCollected(object, all))
    return this.#objects
  }

  async create(object: AnyObject): Promise<void> {
    this.#objects = undefined
    await this.#api.apply(object)
  }

  #hasDisk(host: string): boolean {
    return existsSync(this.#layout.host(host).disk)
  }

  async #delete(objects: readonly AnyObject[]): Promise<void> {
    await Promise.all(objects.map(object => this.#api.delete(refOf(object), object.metadata.uid)))
    this.#objects = undefined
  }

  async #wipeEtcd(): Promise<void> {
    await this.#delete([...(await this.listObjects()), ...(await this.#api.list(nodeKind))])
  }

  #labOf({ file, workers, protect }: Inventory, limit: string | undefined): LabHosts {
    const groups = {
      'control-plane': ['cp'],
      workers,
      cluster: ['cp', ...workers],
      storage: ['nfs'],
      registry: ['nfs'],
    }
    const lab = labOf(['cp', ...workers, 'nfs'], groups)
    return {
      ...lab,
      file: join(this.#machine.folder, `${file}.yaml`),
      vars: { manifests: { folders: [] } },
      provider: file === 'namesake' ? 'multipass' : 'local',
      hosts: lab.hosts.map(host => ({ ...host, size: { memory: '1G', cpus: 1 } })),
      ...(limit && { selected: [limit] }),
      ...(protect !== undefined && { protect }),
    }
  }

  /** Those of the playbook that need no shell on a host. */
  #stepsOf(playbook: Command['playbook']): readonly Step[] {
    const noShells = stepOf(run => this.#replaceShells(run))
    if (playbook === 'stop') return [stopHosts({ last: 'storage' })]
    if (playbook === 'down') return [noShells, confirmDown(), noHosts(), forgetLab()]
    return [
      ...[noShells, storeProtection(), words.askToRetire(), words.hosts(), stepOf(run => this.#join(run))],
      retire(),
      words.play('Apply manifests in order', { on: words.cluster, roles: [words.roles.manifests] }),
    ]
  }

  #replaceShells(run: Run): void {
    const reach = run.reach()
    run.reach = () => ({
      ...reach,
      tunnelTo: () => undefined,
      readOn: async (host, script) => {
        const { is } = run.hosts.found.get(host) ?? absent
        if (is === 'absent') return absent
        return is === 'running' && script.includes(adminConfPath) ? present(this.#adminConf) : unknown('no shell')
      },
    })
  }

  async #join(run: Run): Promise<void> {
    if (run.options.check) return
    const nodes = (await this.#api.list(nodeKind)).map(({ metadata }) => metadata.name)
    for (const name of run.hosts.inGroup('workers').filter(name => !nodes.includes(name)))
      await this.create({ ...nodeKind, metadata: { name, labels: { [labLabel]: run.lab.name } } })
  }

  #provider(context: ProviderContext): Provider {
    const local = localProviderWithoutBoot(context, join(this.#machine.folder, 'image'))
    const names = context.lab.hosts.map(({ name }) => name)
    const power = (host: string, after: boolean): AnyResource => ({
      kind: 'power',
      id: host,
      probe: onOperator(async () => present(this.#running.has(host))),
      diff: current =>
        current.is === 'present' && current.state === after ? [] : [{ attribute: 'running', before: !after, after }],
      apply: async () => void (after ? this.#running.add(host) : this.#running.delete(host)),
    })
    const find = (host: string): Found => {
      if (!this.#running.has(host)) return { is: this.#hasDisk(host) ? 'stopped' : 'absent' }
      const address = `127.0.0.${allHosts.indexOf(host) + 1}`
      const endpoint = labEndpoint(host, this.#layout.host(host), address, { user: '', identityFiles: [] })
      return { is: 'running', address, endpoint }
    }
    return {
      ...local,
      unappliedDifferences: async () => [],
      find: async (also = []) => new Map([...names, ...also].map(host => [host, find(host)])),
      stop: () => new Map(everyHost(this.#layout, names).map(host => [host, [power(host, false)]])),
      create() {
        const { shared, hosts } = local.create()
        return { shared, hosts: new Map([...hosts].map(([host, list]) => [host, [...list, power(host, true)]])) }
      },
      destroy() {
        const { shared, hosts } = local.destroy()
        return { shared, hosts: new Map([...hosts].map(([host, list]) => [host, [power(host, false), ...list]])) }
      },
    }
  }
}
