/** Result of a call to a simulated program. */
export interface CallResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export const succeedsWith = (value: unknown): CallResult => ({
  code: 0,
  stdout: typeof value === 'string' ? value : `${JSON.stringify(value, undefined, 4)}\n`,
  stderr: '',
})

export const failsWith = (stderr: string, code = 2): CallResult => ({ code, stdout: '', stderr: `${stderr}\n` })

/** A call that the test does not expect. It is thrown, not reported, so that the test fails. */
export class UnexpectedCall extends Error {
  constructor(program: string, args: readonly string[], why: string) {
    super(`stand-in ${program}: unexpected call ${JSON.stringify(args)}: ${why}`)
  }
}
