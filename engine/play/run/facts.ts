import { didYouMean } from '../../suggest.ts'
import type { RunDependencies } from '../context.ts'
import { PlaybookError } from '../ending/playbook-error.ts'
import type { Fact } from '../roles/fact.ts'

/** The values that steps and hosts provide to the roles of later plays. */
export class Facts {
  readonly #values: Map<string, unknown>
  /** The facts that steps may provide; undefined allows any name. */
  readonly #names: readonly string[] | undefined
  readonly #onChange: () => void

  constructor({ facts, known = {} }: Pick<RunDependencies, 'facts' | 'known'>, onChange: () => void) {
    this.#values = new Map(Object.entries(known))
    this.#names = facts
    this.#onChange = onChange
  }

  get<T>(fact: Fact<T>): T | undefined {
    return this.#values.get(fact) as T | undefined
  }

  set<T>(fact: Fact<T>, value: NoInfer<T> | undefined): void {
    this.#onChange()
    this.#values.set(fact, value)
  }

  /**
   * Returns the host that a fact is about, undefined for a fact that a step provides. Throws if nothing provides it.
   */
  hostOf(name: string, hosts: { has(host: string): boolean; require(host: string): void }): string | undefined {
    const [, host] = /^(?:facts|os|addresses) of (.+)$/.exec(name) ?? []
    if (this.#names?.includes(name)) return undefined
    if (host !== undefined) {
      if (this.#names) hosts.require(host)
      return hosts.has(host) ? host : undefined
    }
    if (!this.#names || this.#values.has(name)) return undefined
    const names = [...new Set([...this.#names, ...this.#values.keys(), 'os of HOST', 'addresses of HOST'])]
    throw unknownNameError(`no step provides the fact ${name}`, name, names)
  }
}

export function unknownNameError(message: string, name: string, names: readonly string[]): PlaybookError {
  const advice = didYouMean(name, names, 'there are')
  return new PlaybookError(message, `${advice.slice(0, 1).toUpperCase()}${advice.slice(1)}`)
}
