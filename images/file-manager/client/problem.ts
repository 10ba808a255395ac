import type { ErrorCode } from '../protocol/errors.ts'
import { FileManagerError } from '../protocol/errors.ts'

/** Exit statuses of the program. */
export const exits = { done: 0, usage: 64, refused: 65, unreachable: 69, failed: 70, interrupted: 130 } as const

export type Exit = (typeof exits)[keyof typeof exits]

/** An error in one line, and advice in another sentence. */
export class Problem extends Error {
  readonly next: string
  readonly exit: Exit
  /** Error code of the protocol, if the error came from there. */
  readonly errorCode: ErrorCode | undefined

  constructor(message: string, next: string, exit: Exit = exits.failed, options?: { cause?: unknown }) {
    super(message, options)
    this.name = 'Problem'
    this.next = next
    this.exit = exit
    this.errorCode = options?.cause instanceof FileManagerError ? options.cause.errorCode : undefined
  }
}

export const usageProblem = (message: string, next: string): Problem => new Problem(message, next, exits.usage)

export const interrupted = (): Problem =>
  new Problem('interrupted', 'Run the same command again to resume.', exits.interrupted)

const renewHint = 'Run up again on this machine: it renews the credentials of this lab.'
const retryHint = 'Try again in a few seconds.'
const serverLogHint = 'See the server log for details.'

const hintsByCode: Partial<Record<ErrorCode, readonly [next: string, exit: Exit]>> = {
  'not-trusted': [`Is this a node of this lab? If it is: ${lowerFirst(renewHint)}`, exits.refused],
  unauthorized: [renewHint, exits.refused],
  unreachable: [
    'Check the address: any node of the lab, or 127.0.0.1 while `andamio forward` runs.',
    exits.unreachable,
  ],
  lost: [retryHint, exits.unreachable],
  idle: [retryHint, exits.unreachable],
  slow: ['Try again when the network is faster; partial transfers are kept.', exits.unreachable],
  busy: [retryHint, exits.unreachable],
  'not-ready': ["The server's storage is not responding; try again in a minute.", exits.unreachable],
  'shutting-down': [retryHint, exits.unreachable],
  'no-server': ['Servers need a few seconds after the lab starts; try again shortly.', exits.unreachable],
  'not-found': ['lls lists the remote files.', exits.failed],
  name: ['File names on the server cannot include folders; lls lists them.', exits.failed],
  'too-big': ['Split it into smaller files.', exits.failed],
  quota: ['Remove files from the storage first.', exits.failed],
  'no-space': ['Remove files from the storage first.', exits.failed],
  checksum: ['Try again; the damaged copy was thrown away.', exits.failed],
  superseded: ['Another upload of yours has replaced this one; there is nothing to do.', exits.failed],
  version: ['Update the client and the lab to the same version.', exits.failed],
}

function lowerFirst(sentence: string): string {
  return sentence.charAt(0).toLowerCase() + sentence.slice(1)
}

/** Converts any error to a problem with advice. `about` names what it concerns, usually a file. */
export function problemOf(thrown: unknown, about?: string): Problem {
  if (thrown instanceof Problem) return thrown
  const start = about === undefined ? '' : `${about}: `
  if (thrown instanceof FileManagerError) {
    if (thrown.errorCode === 'cancelled') return interrupted()
    const [next, exit] = hintsByCode[thrown.errorCode] ?? [serverLogHint, exits.failed]
    return new Problem(start + thrown.message, next, exit, { cause: thrown })
  }
  const { code, message } = thrown as NodeJS.ErrnoException
  const [what, next] = localErrors[code ?? ''] ?? [message, 'No further details are available.']
  return new Problem(start + what, next, exits.failed, { cause: thrown })
}

/** Errors of this machine's file system. */
const localErrors: Readonly<Record<string, readonly [what: string, next: string]>> = {
  ENOENT: ['there is no such file here', 'ls lists the local files.'],
  EACCES: ['permission denied on this machine', 'Look at the owner and mode of the file and its folder.'],
  EPERM: ['permission denied on this machine', 'Look at the owner and mode of the file and its folder.'],
  EISDIR: ['this is a folder', 'Only files can be transferred.'],
  ENOTDIR: ['a part of this path is not a folder', 'ls lists the local files.'],
  ENOSPC: ['the disk of this machine is full', 'Free some space; partial transfers are kept.'],
  EDQUOT: ['your disk quota on this machine is exceeded', 'Free some space; partial transfers are kept.'],
  EROFS: ['the local file system is read-only', 'Go to another folder.'],
  ENAMETOOLONG: ['the name is too long for this file system', 'Rename the file, then try again.'],
  EMFILE: ['too many files are open', 'Raise the limit: ulimit -n 4096.'],
}
