/** Env files as Compose reads them, without interpolation: docs.docker.com/reference/compose-file/services/#env_file */
import { usageError } from '../../engine/errors.ts'
import { readText } from '../../kube/manifest/read/files.ts'
import { showPath } from '../../kube/manifest/read/reading.ts'

const blank = /[ \t]*(?:#.*)?\n/
const assignment = /[ \t]*(?:export[ \t]+)?([-\w.]+)[ \t]*[=:]/
const quotedValue = /[ \t]*(?:"((?:\\[\s\S]|[^"\\])*)"|'((?:\\'|[^'])*)')/
const plainValue = /(?![ \t]*["'])(.*)\n/
const statement = new RegExp(
  `${blank.source}|${assignment.source}(?:${quotedValue.source}${blank.source}|${plainValue.source})`,
  'y',
)

const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\', $: '$' }

/** Throws for a line that it cannot read. No message quotes a value. */
export function readEnvFile(path: string, warn?: (message: string) => void): Record<string, string> {
  const text = `${readText(path).replace(/\r\n?/g, '\n')}\n`
  const placeOf = (offset: number) => `${showPath(path)}:${text.slice(0, offset).split('\n').length}`
  const variables = new Map<string, string>()
  for (let offset = 0; offset < text.length; offset = statement.lastIndex) {
    statement.lastIndex = offset
    const [line, name, double, single, plain] = statement.exec(text) ?? []
    const refuse = (message: string, next: string) =>
      usageError({ code: 'app-invalid', message, place: placeOf(offset), next })
    if (line === undefined)
      throw refuse(
        'This line of the env file is not NAME=value',
        'Close every quote, and put a value of several lines in quotes.',
      )
    if (name === undefined) continue
    const value =
      double?.replace(/\\(.)/g, (written, letter: string) => escapes[letter] ?? written) ??
      single?.replaceAll("\\'", "'") ??
      String(plain)
        .replace(/[ \t]#.*/, '')
        .trim()
    if (value.includes('\ufffd')) throw refuse(`The value of ${name} is not UTF-8`, 'Save the file as UTF-8.')
    if (single === undefined && /(?<!\\)\$[{$a-z_]/i.test(double ?? value))
      warn?.(
        `${placeOf(offset)}: variables in the value of ${name} are not expanded. Write their values, or use single quotes`,
      )
    variables.set(name, value)
  }
  return Object.fromEntries(variables)
}
