/** Output of a real converged host for one script; both are stored without the nonce that frames the output. */
export interface RecordedResponse {
  readonly script: string
  readonly stdout: string
  readonly stderr: string
}

/** Replaces a batch's nonce in recorded texts. */
const placeholder = 'NONCE'
const firstFrame = /printf '%s %d\\n' ([0-9a-f]{16}) 0 >&2/

/** Returns the nonce of a batch's script; undefined for another script. */
export const nonceOf = (script: string): string | undefined => firstFrame.exec(script)?.[1]

/** Replaces the nonce with the placeholder, so that recordings match across runs. */
export const withoutNonce = (text: string, nonce: string): string => text.replaceAll(nonce, placeholder)

/** Returns the recorded response to a script, with that script's nonce filled in; undefined if there is none. */
export function findResponse(script: string, answers: readonly RecordedResponse[]): RecordedResponse | undefined {
  const nonce = nonceOf(script)
  if (nonce === undefined) return undefined
  const recorded = withoutNonce(script, nonce)
  const found = answers.find(answer => answer.script === recorded)
  if (!found) return undefined
  const withNonce = (text: string): string => text.replaceAll(placeholder, nonce)
  return { script, stdout: withNonce(found.stdout), stderr: withNonce(found.stderr) }
}
