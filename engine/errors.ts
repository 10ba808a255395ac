import type { Failure, UnsentNotice } from './report/events.ts'

/** Exit statuses of a run. */
export const exitCode = {
  done: 0,
  changesFound: 2,
  unknownsFound: 3,
  usage: 64,
  hostKeyRefused: 65,
  unreachable: 69,
  failed: 70,
  locked: 75,
  interrupted: 130,
} as const

export type ExitCode = (typeof exitCode)[keyof typeof exitCode]

/**
 * A user-facing error: a stable code, a place, a cause and a next step. Any other error that is thrown is a bug and is
 * reported as one, with its stack.
 */
export class AndamioError extends Error {
  readonly failure: Failure
  readonly exit: ExitCode
  /** Printed above the error if the error prevents the run from starting. */
  warnings: readonly UnsentNotice[] = []

  constructor(failure: Failure, exit: ExitCode = exitCode.failed, options?: { cause?: unknown }) {
    super(failure.message, options)
    this.name = 'AndamioError'
    this.failure = failure
    this.exit = exit
  }
}

export type Severity = 'error' | 'warning'

/** A finding of a validation or a diagnosis. With a code, it is a `Failure` that can be thrown. */
export interface Problem extends Omit<Failure, 'code'> {
  readonly next: string
  /** Default `error`. */
  readonly severity?: Severity
}

export const isError = ({ severity }: Pick<Problem, 'severity'>): boolean => severity !== 'warning'
export const errorIf = (condition: boolean): Severity => (condition ? 'error' : 'warning')

/** This advice also works if Node was installed with nvm, and so is not on sudo's PATH. */
export const sudoAdvice = 'the same command with sudo. Put this before it: sudo env "PATH=$PATH"'

/** Bad input, or a loss or cost without consent. */
export function usageError(failure: Omit<Failure, 'code'> & { code?: string }): AndamioError {
  return new AndamioError({ code: 'usage', ...failure }, exitCode.usage)
}

/** The error for an output file, named by an option, that cannot be created. */
export const fileUnwritable = (path: string, error: unknown): AndamioError =>
  usageError({
    code: 'file-unwritable',
    message: `${path} cannot be written`,
    cause: (error as Error).message,
    next: /^(ENOSPC|EDQUOT)\b/.test((error as Error).message)
      ? 'Free some space on that disk, and run the command again.'
      : 'Nothing was changed. Choose a new file in an existing, writable folder.',
  })
