/** What the cron of Debian and Ubuntu accepts: crontab(5) and cron(8). It skips anything else without an error. */
import { known } from '../resource/late.ts'
import { bytes } from './content.ts'
import type { FilePart } from './file-part.ts'

export const cronFileName: RegExp = /^[\w-]+$/

/** Says why cron would ignore a file in one of its folders. */
export function cronWarnings(part: FilePart): readonly string[] {
  const [, folder, name = ''] = /^\/etc\/cron\.(d|hourly|daily|weekly|monthly)\/([^/.][^/]*)$/.exec(part.path) ?? []
  if (folder === undefined) return []
  const text = known(part.content) === undefined ? '' : Buffer.from(bytes(part.content)).toString()
  const [mode, isCrontab] = [Number.parseInt(part.mode, 8), folder === 'd']
  const reasons = [
    !cronFileName.test(name) && 'its name may have only letters, digits, _ and -',
    isCrontab && /[^\n]$/.test(text) && 'it must end with a newline',
    isCrontab && (mode & 0o022 || !/^(root|0):/.test(part.owner)) && 'only root may own it and write to it',
    !isCrontab && !(mode & 0o111) && 'it must be executable',
  ].filter(Boolean)
  return reasons.length > 0 ? [`cron ignores ${part.path}: ${reasons.join('; ')}. cronJob() writes a valid file.`] : []
}

interface Field {
  readonly name: string
  readonly min: number
  readonly max: number
  /** Names of the values, starting at `min`. */
  readonly names?: string
}

const fields: readonly Field[] = [
  { name: 'minute', min: 0, max: 59 },
  { name: 'hour', min: 0, max: 23 },
  { name: 'day of the month', min: 1, max: 31 },
  { name: 'month', min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec' },
  { name: 'day of the week', min: 0, max: 7, names: 'sun mon tue wed thu fri sat' },
]

/** Throws `TypeError` for a schedule that cron would reject or misread, or that never triggers. */
export function checkSchedule(schedule: string): string {
  if (/^@(reboot|yearly|annually|monthly|weekly|daily|midnight|hourly)$/.test(schedule)) return schedule
  const invalid = (why: string) => new TypeError(`not a cron schedule: ${JSON.stringify(schedule)}: ${why}`)
  const parts = schedule.trim().split(/\s+/)
  if (parts.length !== fields.length)
    throw invalid(`expected ${fields.map(({ name }) => name).join(', ')}; or a word such as @daily`)
  const [, , days = [], months = []] = fields.map((field, index) =>
    (parts[index] ?? '').split(',').flatMap(item => {
      const values = expand(item, field)
      if (!values) throw invalid(`"${item}" is not a valid ${field.name} (${field.min}-${field.max})`)
      return values
    }),
  )
  const leapYear = 2000
  const hasDate = months.some(month => Math.min(...days) <= new Date(leapYear, month, 0).getDate())
  if (!hasDate && parts[4]?.startsWith('*')) throw invalid('there is no such date')
  return parts.join(' ')
}

/** Returns the values of a number, a name or a range with an optional step; undefined if it is invalid. */
function expand(item: string, { min, max, names = '' }: Field): readonly number[] | undefined {
  const match = /^(\w+)(?:-(\w+)(?:\/(\d+))?)?$/.exec(item.toLowerCase().replace(/^\*(?=\/|$)/, `${min}-${max}`))
  if (!match) return undefined
  const [, from = '', to = from, every = 1] = match
  const parse = (word: string) => (/^\d+$/.test(word) ? Number(word) : min + names.split(' ').indexOf(word))
  const [first, last, step] = [parse(from), parse(to), Number(every)]
  if (first < min || last > max || first > last || step < 1 || step > max - min + 1) return undefined
  return Array.from({ length: Math.floor((last - first) / step) + 1 }, (_, index) => first + index * step)
}
