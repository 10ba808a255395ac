import { isAbsolute, sep } from 'node:path'
import { AndamioError, type ExitCode, exitCode } from '../../errors.ts'
import { userName } from '../../process/identity.ts'
import type { Failure } from '../../report/events.ts'
import { cacheFolder, configsFolder, labsFolder } from '../../state/folders.ts'
import type { RunCore } from '../context.ts'
import { playbookFailure } from './playbook-error.ts'

/** Ends a run whose failures have been reported already, host by host. */
export class RunStopped extends Error {
  readonly exit: ExitCode
  constructor(exit: ExitCode) {
    super('the run has stopped')
    this.exit = exit
  }
}

/**
 * Called after each play, which finishes on the healthy hosts: if any host failed, stops the run with the most severe
 * exit status.
 */
export function stopIfFailed(
  run: RunCore & { readonly results: { readonly failures: ReadonlyMap<string, ExitCode> } },
): void {
  if (run.signal.aborted) throw new RunStopped(exitCode.interrupted)
  if (run.lease?.refused) throw run.lease.refused
  const exits = new Set(run.results.failures.values())
  const mostSevere = [exitCode.hostKeyRefused, exitCode.failed].find(exit => exits.has(exit))
  if (exits.size > 0) throw new RunStopped(mostSevere ?? [...exits][0] ?? exitCode.failed)
}

export const exitOf = (error: unknown): ExitCode => (error instanceof AndamioError ? error.exit : exitCode.failed)

/** The host was not reached, so nothing was done on it. */
export const isUnreachable = (exit: ExitCode): boolean =>
  exit === exitCode.unreachable || exit === exitCode.hostKeyRefused

/**
 * Converts any error into a failure for the user: a file system error, a mistake in a playbook or role, or else a bug,
 * with its stack.
 */
export function failureOf(error: unknown): Failure {
  if (error instanceof AndamioError) return error.failure
  const fileSystemError = toFileSystemError(error)
  if (fileSystemError) return fileSystemError.failure
  const mistake = playbookFailure(error)
  if (mistake) return mistake
  const { message, stack } = error instanceof Error ? error : new Error(String(error))
  return {
    code: 'bug',
    message: `This is a bug in andamio: ${message}`,
    stderr: stack?.split('\n').slice(1, 8) ?? [],
    next: 'Please report it with this output.',
  }
}

/** A folder that andamio writes to, and the variable that sets it. */
interface OwnFolder {
  readonly what: string
  readonly path: string
  readonly variable: string
}

const ownFolders = (): readonly OwnFolder[] => [
  { what: 'state folder', path: labsFolder(), variable: 'XDG_STATE_HOME' },
  { what: 'cache folder', path: cacheFolder(), variable: 'XDG_CACHE_HOME' },
  { what: 'config folder', path: configsFolder(), variable: 'XDG_CONFIG_HOME' },
]

/**
 * Explanations by error code: those that apply to any path, and those that apply only to andamio's own folders.
 * Elsewhere the latter are bugs.
 */
const anyPathHints: Readonly<Record<string, () => string>> = {
  EACCES: () => `permission denied; running as ${userName()}`,
  EPERM: () => `not permitted; running as ${userName()}`,
  EROFS: () => 'its file system is read-only',
}
const ownFolderHints: Readonly<Record<string, () => string>> = {
  ENOTDIR: () => 'expected a folder, found a file',
  EEXIST: () => 'expected a folder, found a file',
  EISDIR: () => 'expected a file, found a folder',
  ELOOP: () => 'its symbolic links form a loop',
}
const diskFullCodes = ['ENOSPC', 'EDQUOT']

/**
 * Turns an error of this machine's file system into `disk-full` or `path-unusable`. Undefined for any other error,
 * which is a bug.
 */
export function toFileSystemError(error: unknown, uid = process.getuid?.()): AndamioError | undefined {
  if (!(error instanceof Error)) return undefined
  const { code = '', path, syscall = '' } = error as NodeJS.ErrnoException
  // Running out of inotify watches has the same code as a full disk.
  if (diskFullCodes.includes(code) && syscall !== 'watch') return diskFull(error.message, path)
  // Spawn and network errors use these codes for other problems.
  if (path === undefined || !isAbsolute(path) || syscall.startsWith('spawn')) return undefined
  // A parent such as the home folder can be in the way, but not by being a folder.
  const isInTheWay = (folder: OwnFolder): boolean => code !== 'EISDIR' && isWithin(folder.path, path)
  const own = ownFolders().find(folder => isWithin(path, folder.path) || isInTheWay(folder))
  const why = anyPathHints[code] ?? (own && ownFolderHints[code])
  if (why === undefined) return undefined
  const remedies = [
    ...(uid !== 0 && code in anyPathHints && code !== 'EROFS' ? ['run the same command with sudo'] : []),
    ...(code in ownFolderHints ? ['move it away'] : []),
    ...(own
      ? [`set ${own.variable} to ${code in ownFolderHints ? 'another folder' : 'a folder that this user may write'}`]
      : []),
  ]
  return new AndamioError({
    code: 'path-unusable',
    message: own ? `The ${own.what} cannot be used: ${path}` : `${path} cannot be used`,
    place: 'this machine',
    cause: `${why()} (${syscall}: ${code})`,
    next: sentence(remedies.length > 0 ? remedies.join(', or ') : 'fix that, then run the same command again'),
  })
}

const diskFull = (cause: string, path: string | undefined): AndamioError =>
  new AndamioError({
    code: 'disk-full',
    message: `No disk space left on this machine${path === undefined ? '' : ` for ${path}`}`,
    place: 'this machine',
    cause,
    next: `Free some space, then run the same command again. See: df -h ${[...ownFolders().map(({ path }) => path), '/tmp'].join(' ')}`,
  })

const isWithin = (path: string, folder: string): boolean => path === folder || path.startsWith(folder + sep)

const sentence = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}.`
