// Matches submissions to the students of a roster.
import { indexBy } from '../../../kube/manifest/catalog.ts'
import { keyOf, type Roster, type Student, splitWords } from './roster.ts'
import type { Sender, Submission } from './submissions.ts'

export interface Match {
  /** Set only if all names and ids in the submission match exactly one student. */
  readonly student?: Student
  /** Otherwise, the possible authors. */
  readonly candidates: readonly Student[]
}

export const listNames = ({ name, results }: Submission): readonly string[] => [
  name,
  ...results.map(({ student }) => student),
]

/** Returns a function that matches by the platform's id, the file or folder name, and the name that the student typed. */
export function createMatcher({ rows }: Roster): (submission: Submission) => Match {
  const students = rows.flatMap(({ student }) => student ?? [])
  const withKey = createLookup(students, ({ keys }) => keys)
  const withWord = createLookup(students, ({ words }) => words)
  const withId = createLookup(students, ({ ids }) => Object.entries(ids).map(([platform, id]) => `${platform} ${id}`))
  const listSimilar = (name: string) => splitWords(name).flatMap(withWord).filter(resembles(name))

  return submission => {
    const { sender } = submission
    const names = listNames(submission)
    const byId = sender ? withId(`${sender.platform} ${sender.id}`) : []
    const clues = [byId, ...names.flatMap(splitName).map(keyOf).map(withKey)].filter(found => found.length > 0)
    if (clues.length === 0) return { candidates: [...new Set(names.flatMap(listSimilar))] }
    const fitting = [...clues.map(found => new Set(found)).reduce((all, found) => all.intersection(found))]
    const [student] = fitting
    if (student === undefined) return { candidates: [...new Set(clues.flat())] }
    if (fitting.length > 1 || (sender && !matchesSender(sender, student))) return { candidates: fitting }
    return { student, candidates: [] }
  }
}

/** Returns a function that finds the items with a key, in their order. */
export function createLookup<T, Key>(
  items: readonly T[],
  keysOf: (item: T) => Iterable<Key>,
): (key: Key) => readonly T[] {
  const index = indexBy(items, item => [...keysOf(item)])
  return key => index.get(key) ?? []
}

/** `Ana Muñoz (00123)` has a name and an id. */
function splitName(text: string): readonly string[] {
  const ids = /[\w.+-]+@[\w.-]+|[a-z]*\d{3,}[a-z]?/gi
  return [text, text.replace(ids, ' '), ...(text.match(ids) ?? [])]
}

/** Checks a match against the platform's authenticated sender, because a result file may be copied. */
function matchesSender({ platform, name, id }: Sender, student: Student): boolean {
  if (student.ids[platform] !== undefined) return student.ids[platform] === id
  return student.words.length === 0 || student.keys.has(keyOf(name)) || resembles(name)(student)
}

/** One of the two names is a part of the other. */
function resembles(name: string): (student: Student) => boolean {
  const typed = splitWords(name)
  const isPart = (part: readonly string[], whole: readonly string[]) =>
    part.length > 0 && part.every(word => whole.includes(word))
  return ({ words }) => isPart(typed, words) || isPart(words, typed)
}
