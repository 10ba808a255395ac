/**
 * A student's term: a seeded sequence of edits, slips and faults on a lab with marked data. After each step every mark
 * must be there, unless the fault destroyed it, or the run named the loss beforehand and had the flag for it.
 */
import assert from 'node:assert'
import type { Event, HostLoss } from '../../../engine/report/events.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { randomFrom } from '../random.ts'

export interface Inventory {
  /** `default` is the one of a forgotten `--inventory`; `namesake` has another provider. */
  readonly file: 'mine' | 'default' | 'namesake'
  readonly workers: readonly string[]
  readonly apps: readonly (keyof typeof apps)[]
  readonly protect?: boolean
}

export interface Command {
  readonly playbook: 'up' | 'down' | 'stop' | 'backup' | 'restore'
  readonly inventory: Inventory
  readonly yes?: boolean
  readonly check?: boolean
  readonly pruneData?: boolean
  readonly limit?: string
  /** The run is cut off at this share of a usual run. */
  readonly cutAt?: number
}

/** Where a term takes place. Reads return undefined while the host is stopped or does not answer. */
export interface World {
  readonly hasBackups: boolean
  run(command: Command): Promise<{ readonly exit: number | null; readonly events: readonly Event[] }>
  loseHost(host: string): Promise<void>
  /** The mark on the NFS export or in a node's volume; empty if there is none. */
  readFile(host: string): Promise<string | undefined>
  writeFile(host: string, text: string): Promise<void>
  /** The objects of `markedKinds` in the namespace `default` that the garbage collector leaves. */
  listObjects(): Promise<readonly AnyObject[] | undefined>
  create(object: AnyObject): Promise<void>
}

export const markedKinds = [
  { apiVersion: 'v1', kind: 'ConfigMap' },
  { apiVersion: 'v1', kind: 'PersistentVolumeClaim' },
  { apiVersion: 'lab.test/v1', kind: 'Db' },
] as const
const [configMap, claim, database] = markedKinds
const named = (name: string) => ({ name, namespace: 'default' })
const spec = { storageClassName: 'term', accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } }

/** What an operator brings; a world keeps it installed. */
export const prerequisites: readonly AnyObject[] = [
  {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'dbs.lab.test' },
    spec: {
      group: 'lab.test',
      scope: 'Namespaced',
      names: { kind: 'Db', plural: 'dbs' },
      versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
    },
  },
  {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: 'term' },
    provisioner: 'lab.test/none',
    volumeBindingMode: 'WaitForFirstConsumer',
  },
]

export const apps = {
  notes: [
    { ...configMap, metadata: named('notes') },
    { ...claim, metadata: named('notes'), spec },
  ],
  db: [{ ...database, metadata: named('db') }],
} satisfies Record<string, readonly AnyObject[]>

export const isCollected = ({ metadata }: AnyObject, all: readonly AnyObject[]): boolean =>
  metadata.deletionTimestamp !== undefined ||
  (metadata.ownerReferences ?? []).some(owner => !all.some(other => other.metadata.uid === owner.uid))

const fileMarks = ['nfs', 'worker1', 'worker2']
const objectMarks = ['ConfigMap thesis', 'ConfigMap notes', 'PersistentVolumeClaim notes', 'PersistentVolumeClaim db']

/** Whether a reported loss names this mark, and the command has the documented flag for it. */
function covers({ host, what }: HostLoss, mark: string, { yes = false, pruneData = false }: Command): boolean {
  if (fileMarks.includes(mark)) return yes && host === mark && /^(its disk|the present content)/.test(what)
  if (/^(etcd$|all objects|all later changes)/.test(what)) return yes
  if (mark === 'ConfigMap notes') return yes && what === 'the app notes'
  return pruneData && what === mark.replace(' ', ' default/')
}

function isAnnounced(mark: string, command: Command, events: readonly Event[]): boolean {
  for (const event of events) {
    if (event.type === 'notice' && event.loss && covers(event.loss, mark, command)) return true
    if (event.type !== 'resource.end' || event.outcome !== 'changed') continue
    const isDeletion = event.changes.some(({ attribute, after }) => {
      const isOfMark = event.kind === 'host-disk' ? event.id === mark : attribute === mark.replace(' ', ' default/')
      return isOfMark && after === null
    })
    if (isDeletion) return false
  }
  return false
}

const toggle = <T>(list: readonly T[], item: T): T[] =>
  list.includes(item) ? list.filter(other => other !== item) : [...list, item]

export class Term {
  readonly counts = { commands: 0, refused: 0, announcedLosses: 0 }
  readonly #world: World
  readonly #random: () => number
  readonly #history: string[]
  #mine: Inventory = { file: 'mine', workers: ['worker1', 'worker2'], apps: ['notes', 'db'] }
  #isProtected = false
  /** An object's UID, or a file's text. */
  #marks = new Map<string, string>()
  #backup: ReadonlyMap<string, string> | undefined
  /** Marks whose loss was announced since they were last seen. */
  readonly #released = new Set<string>()

  constructor(world: World, seed: number) {
    this.#world = world
    this.#random = randomFrom(seed)
    this.#history = [`seed ${seed}`]
  }

  async play(steps: number): Promise<void> {
    await this.#run({ playbook: 'up', yes: true })
    assert.equal(this.#marks.size, fileMarks.length + objectMarks.length, 'marks at the start')
    for (let step = 0; step < steps; step++) await this.#step()
    // A stopped lab has not shown its marks yet.
    if ((await this.#read()).size < fileMarks.length + objectMarks.length)
      await this.#run({ playbook: 'up', yes: true })
  }

  #step(): Promise<unknown> {
    const chance = (probability: number): boolean => this.#random() < probability
    const pick = <T>(list: readonly T[]): T => list[Math.floor(this.#random() * list.length)] as T
    const flags = { yes: chance(0.6), check: chance(0.1), ...(chance(0.15) && { cutAt: this.#random() }) }
    const up = { playbook: 'up', pruneData: chance(0.25), ...flags } as const
    const other = (file: Inventory['file']): Inventory => ({ file, workers: ['worker1'], apps: [] })
    const edit = (change: Partial<Inventory>) => {
      this.#mine = { ...this.#mine, ...change }
      return this.#run(up)
    }
    return pick([
      () => this.#run(up),
      () => edit({ apps: toggle(this.#mine.apps, 'notes') }),
      () => edit({ apps: toggle(this.#mine.apps, 'db') }),
      () => edit({ workers: toggle(this.#mine.workers, 'worker2') }),
      () => edit({ protect: !this.#mine.protect }),
      () => this.#run({ ...up, inventory: other('default') }),
      () => this.#run({ playbook: 'down', ...flags, inventory: other('namesake') }),
      () => this.#run({ playbook: 'down', ...flags, ...(chance(0.7) && { limit: pick(['worker1', 'nfs']) }) }),
      () => this.#run({ playbook: 'stop' }),
      () => this.#lose(pick(fileMarks)),
      ...(this.#world.hasBackups ? [() => this.#backUp(), () => this.#restore()] : []),
    ])()
  }

  async #run(given: Omit<Command, 'inventory'> & Partial<Command>, isRetry = false): Promise<boolean> {
    const command = { inventory: this.#mine, ...given }
    const { playbook, inventory, check, yes, cutAt } = command
    const { exit, events } = await this.#world.run(command)
    const failures = events.flatMap(event => ('failure' in event && event.failure) || [])
    this.#history.push(`${JSON.stringify(command)}: exit ${exit} ${failures.map(one => JSON.stringify(one))}`)
    this.counts.commands++
    if (exit === 64) this.counts.refused++
    const isUp = playbook === 'up' && !check
    if (isUp && inventory.protect === false) this.#isProtected = false
    if (isUp && inventory.protect && exit === 0) this.#isProtected = true
    if (!check && !this.#isProtected && inventory.file !== 'namesake')
      for (const mark of this.#marks.keys()) if (isAnnounced(mark, command, events)) this.#released.add(mark)
    await this.#verify()
    const codes = failures.map(({ code }) => code)
    if (codes.includes('bug')) this.#fail('A command crashed')
    if (codes.includes('export-lost')) {
      // The student follows the advice, which must not lead in a circle.
      if (isRetry) this.#fail('The advice of export-lost does not help')
      return (await this.#run({ playbook: 'down', limit: 'nfs', yes: true })) && this.#run(given, true)
    }
    // Refusing everything would lose nothing either.
    if (yes && !check && cutAt === undefined && exit !== 0 && !codes.includes('lab-protected'))
      this.#fail('A command with --yes failed')
    if (isUp && exit === 0) await this.#plant(inventory)
    return exit === 0
  }

  async #lose(host: string): Promise<void> {
    this.#history.push(`${host} is lost`)
    await this.#world.loseHost(host)
    this.#marks.delete(host)
  }

  async #backUp(): Promise<void> {
    if (await this.#run({ playbook: 'backup' })) this.#backup = new Map(this.#marks)
  }

  async #restore(): Promise<void> {
    if (!this.#backup) return this.#backUp()
    if (!(await this.#run({ playbook: 'restore', yes: true }))) return
    // A restore also applies the inventory.
    const left = [
      !this.#mine.workers.includes('worker2') && 'worker2',
      !this.#mine.apps.includes('notes') && 'ConfigMap notes',
    ]
    this.#marks = new Map([...this.#marks, ...this.#backup].filter(([mark]) => !left.includes(mark)))
    await this.#verify()
  }

  /** The marks that can be read now; empty texts for those that are gone. */
  async #read(): Promise<Map<string, string>> {
    const found = new Map<string, string>()
    const [objects] = await Promise.all([
      this.#world.listObjects(),
      ...fileMarks.map(async host => {
        const text = await this.#world.readFile(host)
        if (text !== undefined) found.set(host, text)
      }),
    ])
    for (const mark of objects ? objectMarks : [])
      found.set(mark, objects?.find(({ kind, metadata }) => `${kind} ${metadata.name}` === mark)?.metadata.uid ?? '')
    return found
  }

  async #verify(): Promise<void> {
    for (const [mark, value] of await this.#read()) {
      const isReleased = this.#released.delete(mark)
      if (!this.#marks.has(mark) || this.#marks.get(mark) === value) continue
      if (!isReleased) this.#fail(`Unannounced loss: ${mark}`)
      this.#marks.delete(mark)
      this.counts.announcedLosses++
    }
  }

  async #plant({ workers }: Inventory): Promise<void> {
    const world = this.#world
    const writes = ['nfs', ...workers].map(host => world.writeFile(host, `mark ${this.#history.length}`))
    const [listed] = await Promise.all([world.listObjects(), ...writes])
    const objects = listed ?? this.#fail('The API does not answer after up')
    const find = (kind: string, name: string) => objects.find(one => one.kind === kind && one.metadata.name === name)
    if (!find(configMap.kind, 'thesis')) await world.create({ ...configMap, metadata: named('thesis') })
    // What the operator of a database does.
    const uid = find(database.kind, 'db')?.metadata.uid
    if (uid && !find(claim.kind, 'db'))
      await world.create({
        ...claim,
        metadata: { ...named('db'), ownerReferences: [{ ...database, name: 'db', uid }] },
        spec,
      })
    this.#marks = new Map([...(await this.#read())].filter(([, value]) => value !== ''))
  }

  #fail(message: string): never {
    throw new Error([message, ...this.#history].join('\n'))
  }
}
