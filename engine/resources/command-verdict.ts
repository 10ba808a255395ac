/** Decides from a host's records whether a command is done. Pure. */
import type { Failure } from '../report/events.ts'
import { type CommandRecord, legacyOrigin, type RecordHeader, type Version } from './command-records.ts'

/** Why only the user can say whether a command must run. */
interface Doubt {
  readonly about: 'outcome' | 'leftover' | 'owner'
  /** The record to which the user appends the answer. */
  readonly file: string
}

export interface Verdict {
  /** `running`: the command of an earlier run may not have ended yet. */
  readonly is: 'done' | 'due' | 'unfinished' | 'running'
  readonly doubt?: Doubt
  /** For the record that is written if the command runs. */
  readonly header: RecordHeader
  /** For the role's own record, if it is done by another record or by the user's answer. */
  readonly adopted?: RecordHeader
  /** Records of attempts that no longer matter once the command is done. */
  readonly obsolete?: readonly string[]
}

export interface Evidence {
  readonly role: string
  /** The role's own record, which need not exist. */
  readonly file: string
  readonly version: Version
  readonly records: readonly CommandRecord[]
  /** Other roles of the playbook that give this host a command with the same id. Slow. */
  findNamesakes(): readonly { readonly role: string; readonly isSame: boolean }[]
}

const isAnswered = ({ status }: CommandRecord): boolean => status === 'done' || status === 'again'

const hasVersion = (record: Version, { definition, inputs }: Version): boolean =>
  (record.definition ?? definition) === definition && (record.inputs ?? inputs) === inputs

/** The user's answer separates a record from those that it was taken over from. */
function nextHeader({ role, records }: Evidence, previous?: CommandRecord): RecordHeader {
  const sequence = Math.max(0, ...records.map(record => record.sequence)) + 1
  return { role, sequence, origin: previous && !isAnswered(previous) ? previous.origin : String(sequence) }
}

/** For `freshAfter`, where the records are the only evidence. Any role's record counts, unless the own one is newer. */
export function judgeByRecords(evidence: Evidence): Verdict {
  const { role, file, version, records } = evidence
  const own = records.find(record => record.file === file)
  const others = records
    .filter(record => record !== own && record.inputs && record.sequence > (own?.sequence ?? -1))
    .sort((a, b) => b.sequence - a.sequence)
  const match = [...others, ...(own ? [own] : [])].find(record => hasVersion(record, version))
  if (!match) return judgeNewVersion(evidence, own)

  const header = nextHeader(evidence, match)
  const doubt = (about: Doubt['about']): Doubt => ({ about, file: match.file || file })
  if (match.status === 'done') return { is: 'done', header, adopted: header }
  if (match.status === 'began') return { is: 'unfinished', header, doubt: doubt('outcome') }
  if (match.status !== 'succeeded') return { is: 'unfinished', header }

  // A role that shared this record, or has not finished, has since begun another definition. That may be a later
  // version under another name, or a command of its own.
  const successor = others.find(
    ({ origin, status, sequence, definition }) =>
      (origin === match.origin || status !== 'succeeded') &&
      sequence > match.sequence &&
      definition !== version.definition,
  )
  const namesake = successor && evidence.findNamesakes().find(other => other.role === successor.role)
  if (namesake?.isSame) return { is: 'due', header }
  if ((successor && !namesake) || (!match.definition && hasRival(evidence)))
    return { is: 'due', header, doubt: doubt('owner') }
  if (match === own) return { is: 'done', header }
  return { is: 'done', header, adopted: { role, sequence: match.sequence, origin: match.origin } }
}

const hasRival = (evidence: Evidence): boolean => evidence.findNamesakes().some(({ isSame }) => !isSame)

/** An earlier release's record is of an older version, unless another role may have written it over this role's. */
function judgeNewVersion(evidence: Evidence, own: CommandRecord | undefined): Verdict {
  const { file, version, records } = evidence
  const previous = own ?? records.find(({ definition }) => definition === version.definition)
  const legacy = previous ? [] : records.filter(({ origin }) => origin === legacyOrigin)
  const header = nextHeader(evidence, previous ?? legacy[0])
  if (own && own.status !== 'succeeded' && own.status !== 'done') return { is: 'unfinished', header }
  const isContested = legacy.length > 1 || (legacy.length === 1 && hasRival(evidence))
  return { is: 'due', header, ...(isContested && version.definition && { doubt: { about: 'owner', file } }) }
}

/** For `creates`, `done` and `get`. A record exists only after an attempt that has not succeeded. */
export function judgeByGuard(evidence: Evidence, isSatisfied: boolean): Verdict {
  const { file, version, records } = evidence
  const attempts = records.filter(record => record.file === file || record.definition === version.definition)
  const common = { header: nextHeader(evidence), obsolete: attempts.map(record => record.file) }
  const last = attempts.toSorted((a, b) => a.sequence - b.sequence).at(-1)
  if (!last || last.status === 'done') return { ...common, is: isSatisfied ? 'done' : 'due' }
  if (isSatisfied && last.status === 'left-nothing') return { ...common, is: 'done' }
  // After an attempt at another `want`, the guard shows the value from before that attempt: this is a rollback.
  if (!isSatisfied || last.status === 'again' || last.inputs !== version.inputs) return { ...common, is: 'unfinished' }
  return {
    ...common,
    is: 'unfinished',
    doubt: { about: last.status === 'began' ? 'outcome' : 'leftover', file: last.file },
  }
}

export function describeDoubt(id: string, { about, file }: Doubt, creates: string | undefined): Failure {
  const answer = (word: string) => `\n  echo ${word} | sudo tee -a ${file}`
  const causes = {
    outcome: 'the host has no record of its end, as after a reboot or a power cut',
    leftover: creates
      ? `it has failed and left ${creates}, which may be incomplete`
      : 'it has failed, so its work may be incomplete although its guard is satisfied',
    owner: 'another role has used the same id on this host, and the record may belong to either',
  }
  return {
    code: 'command-in-doubt',
    message: about === 'owner' ? `Cannot tell whether the command ${id} has run` : `The command ${id} did not finish`,
    cause: causes[about],
    next: [
      'Look at the host, do one of these there, then run the same command again.',
      `To run it again${creates ? `, delete ${creates} or move it away.` : `:${answer('again')}`}`,
      `If its work is complete:${answer('done')}`,
    ].join('\n'),
  }
}
