import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Json } from '../../engine/report/events.ts'
import type { Answer } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'

/** Probe results for one image, by `kind id`; null if hosts with this image gave different results. */
type Recorded = Record<string, Answer<Json> | null>

/** Placeholder for content that differs on every host. It never equals the hash of a role's content. */
const anyHash = 'sha256:another on every host'

/**
 * First-boot probe results of hosts, by image name, in a folder of the cache. An image never changes, so `--check` can
 * predict the next host from the first one.
 */
export class ImageRecord {
  readonly #folder: string
  readonly #machineSpecific: RegExp
  /** Host and resource of every answer in this run: only the first answer is from an unchanged host. */
  readonly #answered = new Set<string>()

  /**
   * `machineSpecific` matches the `kind id` of answers that do not depend on the image. By default all assertions,
   * which are about disks, clocks and CPUs.
   */
  constructor(folder: string, machineSpecific = /^assertion /) {
    this.#folder = folder
    this.#machineSpecific = machineSpecific
  }

  /** Whether any image was recorded before. */
  get hasEntries(): boolean {
    return existsSync(this.#folder) && readdirSync(this.#folder).length > 0
  }

  /** Undefined if no answer was recorded. */
  lookUp(image: string, host: string, kind: string, id: string): Answer<Json> | undefined {
    const answer = this.#read(image)[insertHostPlaceholder(keyOf(kind, id), host)]
    return answer ? fillHostPlaceholder(answer, host) : undefined
  }

  /** Records the first probe result of each resource, for a host created in this run. */
  save(
    image: string,
    host: string,
    answers: Iterable<readonly [kind: string, id: string, answer: Answer<Json>]>,
  ): void {
    const record = this.#read(image)
    let changed = false
    for (const [kind, id, lookUp] of answers) {
      const key = insertHostPlaceholder(keyOf(kind, id), host)
      const answerId = JSON.stringify([host, key])
      if (this.#answered.has(answerId) || lookUp.is === 'unknown' || this.#machineSpecific.test(keyOf(kind, id)))
        continue
      this.#answered.add(answerId)
      const hostIndependent = insertHostPlaceholder(lookUp, host)
      const before = record[key]
      if (before === null || JSON.stringify(before) === JSON.stringify(hostIndependent)) continue
      record[key] = before === undefined ? hostIndependent : mergeAnswers(before, hostIndependent)
      changed = true
    }
    if (changed) writeFileAtomically(this.#file(image), `${JSON.stringify(record, undefined, 2)}\n`)
  }

  #read(image: string): Recorded {
    return readJsonIfIntact<Recorded>(this.#file(image)) ?? {}
  }

  #file(image: string): string {
    return join(this.#folder, `${image.replaceAll('/', '-')}.json`)
  }
}

function mergeAnswers(one: Answer<Json>, other: Answer<Json>): Answer<Json> | null {
  const [first, second] = [one, other].map(answer =>
    JSON.stringify(answer).replaceAll(/"sha256:[^"]*"/g, `"${anyHash}"`),
  )
  return first === second ? (JSON.parse(first as string) as Answer<Json>) : null
}

const hostPlaceholder = '{host}'
/** Replaces the SHA-256 of a line with only the host name, as in /etc/hostname. */
const nameHashPlaceholder = '{sha256 of host}'

const nameHash = (host: string): string => sha256(`${host}\n`)

/**
 * Replaces the host's name in an answer by a placeholder, so that it fits any host. Replaces whole strings and final
 * words only.
 */
export function insertHostPlaceholder<T>(value: T, host: string): T {
  return mapStrings(value, text =>
    text === nameHash(host)
      ? nameHashPlaceholder
      : text === host
        ? hostPlaceholder
        : text.replace(new RegExp(` ${host}$`), ` ${hostPlaceholder}`),
  )
}

export function fillHostPlaceholder<T>(value: T, host: string): T {
  return mapStrings(value, text =>
    text.replaceAll(nameHashPlaceholder, nameHash(host)).replaceAll(hostPlaceholder, host),
  )
}

function mapStrings<T>(value: T, map: (text: string) => string): T {
  const mapped = (part: unknown): unknown => {
    if (typeof part === 'string') return map(part)
    if (Array.isArray(part)) return part.map(mapped)
    if (part === null || typeof part !== 'object') return part
    return Object.fromEntries(Object.entries(part).map(([key, inner]) => [key, mapped(inner)]))
  }
  return mapped(value) as T
}

/** Key of a resource's answer in the record. */
export const keyOf = (kind: string, id: string): string => `${kind} ${id}`

interface PredictorOptions {
  readonly record: ImageRecord
  /** Name of a host's image, different for each version; undefined if it is not known yet. */
  image(host: string): string | undefined
  /** Hosts created in this run. They are still unchanged. */
  readonly fresh: ReadonlySet<string>
  /** Probe results that hold for every such image, and need no recording. */
  predict(host: string, kind: string, id: string): Answer<Json> | undefined
}

/**
 * Predicts probe results of hosts that do not exist yet, for `--check`: from `predict` if possible, otherwise from those
 * recorded on earlier hosts with the same image.
 */
export const createProbePredictor = ({
  record,
  image,
  fresh,
  predict,
}: PredictorOptions): Required<Pick<Provider, 'pristine' | 'onProbed'>> => ({
  pristine(host, kind, id) {
    const name = image(host)
    return predict(host, kind, id) ?? (name === undefined ? undefined : record.lookUp(name, host, kind, id))
  },
  onProbed(host, answers) {
    const name = fresh.has(host) ? image(host) : undefined
    if (name === undefined) return
    const rows = [...answers].map(([{ kind, id }, answer]) => [kind, id, answer] as const)
    record.save(
      name,
      host,
      rows.filter(([kind, id]) => !predict(host, kind, id)),
    )
  },
})
