import { readdirSync, readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import * as z from 'zod'
import { Problem, usageProblem } from './problem.ts'

/** Credentials for the file manager of one lab. */
export interface Access {
  /** Certificate of the trusted CA, PEM; undefined for plain text. */
  readonly authority: string | undefined
  readonly token: string | undefined
}

export interface AccessOptions {
  readonly lab?: string | undefined
  /** Credentials file to use instead of searching for one. */
  readonly config?: string | undefined
  readonly plainText?: boolean | undefined
}

const credentialsSchema = z.object({
  lab: z.string(),
  nodes: z.array(z.string()).default([]),
  ca: z.string().default(''),
  token: z.string().min(1),
  plainText: z.boolean().default(false),
})

type StoredCredentials = z.infer<typeof credentialsSchema>

const fileName = 'file-manager.json'
const credentialsHint =
  'Run up on this machine to write the credentials file, or pass a copy of the file with --config FILE.'

/** Folder in which labs store the credentials for this user's programs. */
export const configFolder = (environment: NodeJS.ProcessEnv): string =>
  join(environment.XDG_CONFIG_HOME || join(homedir(), '.config'), 'andamio')

/**
 * Credentials of the lab that `host` is a node of, or of the only lab. Calls `warn` for insecure files. Throws a
 * `Problem` with the names of the labs if the choice is not clear.
 */
export function findAccess(
  host: string,
  options: AccessOptions,
  environment: NodeJS.ProcessEnv,
  warn: (line: string) => void,
): Access {
  const folder = configFolder(environment)
  if (options.config !== undefined) return accessOf(read(options.config, warn), options)
  if (options.lab !== undefined) return accessOf(read(join(folder, checkLab(options.lab), fileName), warn), options)
  const labs = labsIn(folder)
  const stored = labs.map(lab => read(join(folder, lab, fileName), warn))
  const found = stored.find(({ nodes }) => nodes.includes(host)) ?? (stored.length === 1 ? stored[0] : undefined)
  if (found !== undefined) return accessOf(found, options)
  if (options.plainText) return { authority: undefined, token: undefined }
  if (labs.length === 0) throw new Problem(`there are no credentials for any lab in ${folder}`, credentialsHint)
  throw usageProblem(`${host} is not a node of any known lab`, `Select the lab: --lab ${labs.join(' or --lab ')}.`)
}

/** Omits the CA for plain text, if the lab or the caller asks for it. */
function accessOf(stored: StoredCredentials, options: AccessOptions): Access {
  const plainText = stored.plainText || options.plainText === true
  return { authority: plainText ? undefined : stored.ca, token: stored.token }
}

function labsIn(folder: string): string[] {
  const hasCredentials = (lab: string): boolean =>
    statSync(join(folder, lab, fileName), { throwIfNoEntry: false }) !== undefined
  try {
    return readdirSync(folder, { withFileTypes: true })
      .filter(entry => entry.isDirectory() && hasCredentials(entry.name))
      .map(entry => entry.name)
      .sort()
  } catch {
    return []
  }
}

function checkLab(lab: string): string {
  if (/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(lab)) return lab
  throw usageProblem(`${JSON.stringify(lab)} is not a valid lab name`, 'Use letters, digits, dots and dashes.')
}

function read(path: string, warn: (line: string) => void): StoredCredentials {
  let text: string
  try {
    if ((statSync(path).mode & 0o077) !== 0 && process.platform !== 'win32')
      warn(`others can read ${path}, which holds a token: restrict it with chmod 600`)
    text = readFileSync(path, 'utf8')
  } catch (error) {
    throw new Problem(`the credentials ${path} cannot be read: ${(error as Error).message}`, credentialsHint, 70, {
      cause: error,
    })
  }
  const stored = credentialsSchema.safeParse(tryParseJson(text))
  if (stored.success) return stored.data
  throw new Problem(`${path} does not hold credentials of a file manager`, credentialsHint)
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
