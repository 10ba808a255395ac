/** Refuses a user's declaration that contradicts another one for the same host, in any play. */
import { type Contradiction, findContradiction, subjectsOf } from '../../resources/contradictions.ts'
import { declaredAt, PlaybookError } from '../ending/playbook-error.ts'
import type { Run } from '../run/run.ts'
import { adviseOnConflict, listCertain, type RoleResource } from './role-evaluation.ts'

interface Declared extends RoleResource {
  /** Undefined for a play that has not begun. */
  readonly play: string | undefined
  readonly isWithinRead?: boolean
}

const isUsers = ({ resource }: RoleResource): boolean => resource.site !== undefined

/** All that the plays have declared for one host. Shipped roles are not compared with each other. */
export class ContradictionCheck {
  readonly #run: Run
  readonly #host: string
  readonly #roles = new Set<string>()
  readonly #bySubject = new Map<string, Declared[]>()
  /** They are indexed only once a user's role has declared something, which many runs never need. */
  #pending: Declared[] = []
  #hasUsers = false

  constructor(run: Run, host: string) {
    this.#run = run
    this.#host = host
  }

  /** Compares a play's list with itself, with the earlier plays, and with the roles that are still to come. */
  addPlay(play: string, list: readonly RoleResource[]): void {
    // A host may play the same list twice, as after it was drained.
    this.#pending = this.#pending.filter(one => one.play !== play)
    for (const [subject, all] of this.#bySubject)
      this.#bySubject.set(
        subject,
        all.filter(one => one.play !== play),
      )
    this.#add(play, list, false)
    if (list.some(isUsers)) for (const later of this.#listLater()) this.#compare(later, this.#refuseUnlessIntended)
  }

  /** Adds what a `read` of the play has expanded to. */
  addRead(play: string, list: readonly RoleResource[]): void {
    this.#add(play, list, true)
  }

  #add(play: string, list: readonly RoleResource[], isWithinRead: boolean): void {
    for (const { role, resource } of list) {
      this.#roles.add(role)
      this.#pending.push({ role, resource, play, isWithinRead })
    }
    this.#hasUsers ||= list.some(isUsers)
    if (this.#hasUsers) for (const one of this.#pending.splice(0)) this.#index(one, this.#refuseUnlessIntended)
  }

  /** Before any host is contacted: throws if a user's role certainly contradicts a shipped one. */
  checkAhead(): void {
    for (const declared of this.#listLater())
      this.#index(declared, (one, other, subject, found) => {
        if (!found.isGuess && isUsers(one) !== isUsers(other)) throw describe(one, other, subject, found)
      })
  }

  #listLater(): readonly Declared[] {
    const roles = this.#run.playbook.steps.flatMap(step => step.rolesOn?.(this.#run, this.#host) ?? [])
    const later = roles.filter(({ name }) => !this.#roles.has(name))
    return listCertain(this.#run, this.#host, later).map(one => ({ ...one, play: undefined }))
  }

  #index(one: Declared, onFound: OnFound): void {
    for (const subject of this.#compare(one, onFound)) this.#bySubject.getOrInsert(subject, []).push(one)
  }

  /** Returns its subjects. */
  #compare(one: Declared, onFound: OnFound): readonly string[] {
    const subjects = subjectsOf(one.resource)
    for (const subject of subjects)
      for (const earlier of this.#bySubject.get(subject) ?? []) {
        const found = (isUsers(one) || isUsers(earlier)) && findContradiction(earlier.resource, one.resource, subject)
        if (found) onFound(earlier, one, subject, found)
      }
    return subjects
  }

  /** A playbook may stop a service, or put a file in place, for the time of the plays in between. */
  readonly #refuseUnlessIntended: OnFound = (one, other, subject, found) => {
    // A late value of a later play may still become known.
    if (found.isGuess && other.play === undefined) return
    // What two plays read may have changed in between, and then stay.
    if (one.isWithinRead && other.isWithinRead && one.play !== other.play) return
    const isPassing = ['running', 'state'].includes(found.attribute) && one.play !== other.play
    const error = describe(one, other, subject, found)
    if (!isPassing || !isUsers(one) || !isUsers(other)) throw error
    if (other.play !== undefined) this.#run.warnOnce(`${error.message}, so every run changes it twice`)
  }
}

type OnFound = (earlier: Declared, later: Declared, subject: string, found: Contradiction) => void

function describe(one: Declared, other: Declared, subject: string, { attribute }: Contradiction): PlaybookError {
  const nameOf = (declared: Declared) =>
    `${declared.role} (${isUsers(declared) ? (declaredAt(declared.resource) ?? 'yours') : 'shipped'})`
  const aspect = { state: 'whether it exists', running: 'whether it runs', enabled: 'whether it starts at boot' }[
    attribute
  ]
  return new PlaybookError(
    `The roles ${nameOf(one)} and ${nameOf(other)} want ${subject} in two ways: they differ in ${aspect ?? `its ${attribute}`}`,
    adviseOnConflict(one, other),
    (isUsers(other) ? other : one).resource,
  )
}
