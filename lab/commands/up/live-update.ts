// Brings every running container of an app to the last edit: those that run now, and those that start later.
import { EventEmitter } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { counted, printable } from '../../../engine/report/text.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import type { ContainerWriter } from '../../../kube/nodes/container-files.ts'
import { type SyncObstacle, type SyncPlan, toObstacle } from '../../apps/deploy/sync-plan.ts'

/** Files that have changed together. */
export interface Edit {
  /** Absolute. */
  readonly files: readonly string[]
  /** By `performance.now()`. */
  readonly noticedAt: number
}

export const describeEdit = ({ files }: Edit): string =>
  files.length === 1 ? printable(showPath(files[0] ?? '')) : counted(files.length, 'file')

export interface RunningContainer {
  readonly id: string
  readonly pod: string
  readonly node: string
  /** Its image's key among the app's builds. */
  readonly image: string
  /** The reference of one build. Without it, the container has the manifest's own name, which follows the builds. */
  readonly pinned?: string | undefined
}

type Writer = Pick<ContainerWriter, 'write' | 'close'>

interface Listener {
  print(text: string): void
  /** The last edit needs a build. Without an obstacle, `sync` does not name its files. */
  onRebuild(obstacle?: SyncObstacle): void
}

/** After this time, an edit is reported without a node's answer. */
const patienceMs = 5000
const retryMs = 2000

/** Emits `synced` when containers have got files. */
export class LiveUpdate extends EventEmitter {
  hasWritten = false
  readonly #plan: SyncPlan
  readonly #listener: Listener
  readonly #closed = new AbortController()
  /** The version that each container has, by its id. */
  readonly #versions = new Map<string, number>()
  /** The nodes, by what goes on there. */
  readonly #writers = new Map<string, Promise<Writer>>()
  readonly #busy = new Set<string>()
  readonly #lost = new Set<string>()
  #openWriter: ((node: string) => Promise<Writer>) | undefined
  #containers: readonly RunningContainer[] | undefined
  /** The edit that is not reported yet, with the images that it changes, and the containers that have it. */
  #pending: { readonly edit: Edit; readonly images: readonly string[]; readonly done: Set<string> } | undefined

  constructor(plan: SyncPlan, listener: Listener) {
    super()
    this.#plan = plan
    this.#listener = listener
  }

  /** False if the edit needs a build. That may also turn out later. */
  accept(edit: Edit): boolean {
    if (this.#closed.signal.aborted) return false
    const result = this.#plan.add(edit.files)
    if (!('images' in result)) return this.#giveUp(result.obstacle)
    const earlier = this.#pending
    this.#pending = {
      edit: earlier ? { ...earlier.edit, files: [...new Set([...earlier.edit.files, ...edit.files])] } : edit,
      images: [...(earlier?.images ?? []), ...result.images],
      done: new Set(),
    }
    this.#update()
    return !this.#closed.signal.aborted
  }

  /** Called whenever the app's containers have changed. */
  follow(containers: readonly RunningContainer[], openWriter: (node: string) => Promise<Writer>): void {
    this.#containers = containers.filter(container => this.#runsOwnBuild(container))
    this.#openWriter = openWriter
    if (this.#closed.signal.aborted) return
    for (const { node } of this.#containers) this.#writerOn(node).catch(() => undefined)
    this.#update()
  }

  /** An edit that has not arrived is left to a build. */
  close(): void {
    if (this.#pending) this.#giveUp()
    this.#closed.abort()
    for (const node of this.#writers.keys()) this.#closeWriter(node)
  }

  /** Another run may have deployed its own build. Only a run with this one would find and undo the synced files. */
  #runsOwnBuild({ image, pinned }: RunningContainer): boolean {
    const own = this.#plan.images.get(image)?.reference
    return own !== undefined && (pinned ?? own) === own
  }

  #giveUp(obstacle?: SyncObstacle): false {
    if (!this.#closed.signal.aborted) this.#listener.onRebuild(obstacle)
    this.#closed.abort()
    return false
  }

  #listOutdated(): readonly RunningContainer[] {
    const versionOf = (image: string) => this.#plan.images.get(image)?.version ?? 0
    return (this.#containers ?? []).filter(({ id, image }) => (this.#versions.get(id) ?? 0) < versionOf(image))
  }

  #update(): void {
    const [containers, pending] = [this.#containers, this.#pending]
    if (!containers || this.#closed.signal.aborted) return
    const unused = pending?.images.find(key => !containers.some(({ image }) => image === key))
    if (pending && unused)
      return void this.#giveUp(toObstacle(describeEdit(pending.edit), `no container runs this build of ${unused}`))
    const outdated = this.#listOutdated()
    for (const container of outdated) if (!this.#busy.has(container.node)) void this.#serve(container)
    if (!pending || outdated.some(({ node }) => !this.#lost.has(node))) return
    this.#pending = undefined
    const seconds = ((performance.now() - pending.edit.noticedAt) / 1000).toFixed(2)
    const missed = [...new Set(outdated.map(({ node }) => node))].join(', ')
    const rest = missed && ` There is no answer from ${missed}, whose containers get the files later.`
    this.#listener.print(
      `Synced ${describeEdit(pending.edit)} to ${counted(pending.done.size, 'container')} in ${seconds} s.${rest}`,
    )
    this.emit('synced')
  }

  async #serve(container: RunningContainer): Promise<void> {
    const { node } = container
    const timer = setTimeout(() => this.#markLost(node), patienceMs).unref()
    this.#busy.add(node)
    try {
      await this.#write(container)
      this.#lost.delete(node)
    } catch (error) {
      this.#closeWriter(node)
      if (!this.#lost.has(node) && !this.#closed.signal.aborted)
        this.#listener.print(`Cannot sync to ${node}: ${printable((error as Error).message)}`)
      this.#markLost(node)
      await pause(retryMs, undefined, { signal: this.#closed.signal }).catch(() => undefined)
    }
    clearTimeout(timer)
    this.#busy.delete(node)
    this.#update()
  }

  async #write({ id, pod, node, image: key }: RunningContainer): Promise<void> {
    const writer = await this.#writerOn(node)
    const image = this.#plan.images.get(key)
    if (!image || this.#closed.signal.aborted) return
    const { version, tag } = image
    const files = image.listChangesAfter(this.#versions.get(id) ?? 0)
    this.hasWritten = true
    const result = await writer.write({ container: id, tag, files })
    if (typeof result === 'object') return void this.#giveUp(toObstacle(`to ${pod}`, printable(result.refusal)))
    this.#versions.set(id, version)
    if (result === 'gone' || this.#closed.signal.aborted) return
    if (this.#pending) return void this.#pending.done.add(id)
    this.#listener.print(`Synced the earlier edits to ${pod}.`)
    this.emit('synced')
  }

  #markLost(node: string): void {
    this.#lost.add(node)
    this.#update()
  }

  #writerOn(node: string): Promise<Writer> {
    const writer = this.#writers.get(node) ?? this.#openWriter?.(node) ?? Promise.reject(new Error('not connected'))
    this.#writers.set(node, writer)
    return writer
  }

  #closeWriter(node: string): void {
    this.#writers.get(node)?.then(
      writer => writer.close(),
      () => undefined,
    )
    this.#writers.delete(node)
  }
}
