/**
 * A large folder is one resource, the whole, which changes nothing itself. Its probe finds the paths that differ, and
 * only these become resources: its parts.
 */
import type { Json } from '../report/events.ts'
import type { Answer, AnyResource, Parts, Ref } from './resource.ts'

type Answers = ReadonlyMap<AnyResource, Answer<Json>>

/** The parts of a whole, or else the resource itself. */
export const refsOf = (ref: Ref & { readonly parts?: Parts }): readonly Ref[] =>
  ref.parts ? [...ref.parts.refs.values()] : [ref]

/** A part belongs to the role, the `attempt` and the `around` of its whole. Any other resource is returned as it is. */
export function partOf(whole: AnyResource, id: string): AnyResource {
  const { parts, site, attempt, around } = whole
  if (!parts) return whole
  return { ...parts.make(id), ...(site && { site }), ...(attempt && { attempt }), ...(around && { around }) }
}

export const allPartsOf = (whole: AnyResource): readonly AnyResource[] =>
  refsOf(whole).map(({ id }) => partOf(whole, id))

/** The probe of a whole finds the answer of each part that differs, by id. */
const differingIn = (answer: Answer<Json>): Readonly<Record<string, Answer<Json>>> =>
  answer.is === 'present' ? Object(answer.state) : {}

/** The answers with those of the parts that differ in place of their whole's. */
export const splitAnswers = (answers: Answers): Answers =>
  new Map(
    [...answers].flatMap(([resource, answer]) =>
      resource.parts && answer.is === 'present'
        ? Object.entries(differingIn(answer)).map(([id, found]) => [partOf(resource, id), found] as const)
        : [[resource, answer] as const],
    ),
  )

/** The parts of a list's wholes. They follow their whole, which is left out if it stands for no others. */
export class ListedParts {
  readonly #byWhole = new Map<AnyResource, Map<string, AnyResource>>()

  /** Adds the parts that differ or are wanted, and all if the answer is unknown. Returns what it says about the new ones. */
  add(list: readonly AnyResource[], whole: AnyResource, answer: Answer<Json>, isWanted: (part: Ref) => boolean) {
    const isFirst = !this.#byWhole.has(whole)
    const listed = this.#byWhole.getOrInsert(whole, new Map())
    const [start, refs, differing] = [list.indexOf(whole), refsOf(whole), differingIn(answer)]
    const rest = list.slice(start + 1 + listed.size)
    const added = new Map<AnyResource, Answer<Json> | undefined>()
    for (const ref of refs) {
      const found = differing[ref.id]
      if (!listed.has(ref.id) && (found || answer.is !== 'present' || isWanted(ref)))
        added.set(listed.getOrInsert(ref.id, partOf(whole, ref.id)), found)
    }
    const stays = !isFirst || listed.size < refs.length
    const parts = refs.flatMap(({ id }) => listed.get(id) ?? [])
    return { list: list.slice(0, start + Number(stays)).concat(parts, rest), added }
  }
}

/** Whether another resource of the list declares one of its parts, which must then be merged with that. */
export const overlaps = (whole: AnyResource, list: readonly AnyResource[]): boolean =>
  list.toSpliced(list.indexOf(whole), 1).some(other => refsOf(other).some(({ id }) => whole.parts?.refs.has(id)))
