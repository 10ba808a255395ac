/** The guards of a `command`: the ways to see whether it must run. */
import type { Change } from '../report/events.ts'
import { withSizeLimit } from '../resource/host-query.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { type Answer, absent, present, type Ref } from '../resource/resource.ts'
import { inputsOf, secondsToHash } from '../resource/stamp.ts'
import { Secret, secretDigest } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import { readLegacyScript } from './command-records.ts'
import { compare, sha256 } from './content.ts'
import { hashInputsScript } from './systemd-probe.ts'

export type CommandState = string | { readonly [key: string]: string }

export interface Guard {
  /** Names its records on the host. */
  readonly key: string
  /** Its records belong to this path, whichever role and id the command has. */
  readonly creates?: string
  /** Shell text that sets `$answer`, or exits. It prints nothing, and so needs no subshell. */
  script(): string
  parse(output: string): Answer<CommandState>
  diff(current: Answer<CommandState>): readonly Change[]
  /** The hash of what it wants, if the command's definition does not cover that. */
  wanted?(): string
  /**
   * Shell text that sets `$andamio_inputs`. If it is given, the records must show too that the command is done, and
   * the answer starts with two lines for them, which `parse` does not get.
   */
  readonly hashInputs?: string
  readonly timeoutSeconds?: number
}

const diffDone = ({ is }: Answer<CommandState>): readonly Change[] =>
  compare({ done: true }, { done: is === 'present' })
const parseYes = (output: string): Answer<CommandState> => (output === 'yes' ? present('done') : absent)

export const guardByPath = (creates: string): Guard => ({
  key: `creates\0${creates}`,
  creates,
  // The shell's own test cannot tell a missing path from an I/O error.
  script: () => sh`if [ -e ${creates} ] || [ -L ${creates} ]; then answer=yes
elif LC_ALL=C stat -- ${creates} 2>&1 | grep -qE 'No such file|Not a directory'; then answer=no
else stat -- ${creates} >&2 || exit; answer=yes; fi`,
  parse: parseYes,
  diff: diffDone,
})

export const guardByScript = (id: string, done: () => string): Guard => ({
  key: `guard\0${id}`,
  // In a subshell, so that an `exit` in the fragment does not end the script.
  script: () => `(\n${done()}\n) >/dev/null
case $? in (0) answer=yes ;; (1) answer=no ;; (*) exit 2 ;; esac`,
  parse: parseYes,
  diff: diffDone,
})

export function guardByValue(
  id: string,
  get: () => string,
  want: Eventual<string | number | Secret> | undefined,
): Guard {
  if (want === undefined || want === null) throw new TypeError(`the command ${id} has get, and needs want too`)
  const textOf = (value: string | number | Secret = ''): string =>
    (value instanceof Secret ? value.reveal() : String(value)).replace(/\n+$/, '')
  const comparable = (value: string | number | Secret): string =>
    known(want) instanceof Secret ? secretDigest(textOf(value)) : textOf(value)
  const desired = want instanceof Late ? want.map(comparable) : comparable(want)
  return {
    key: `guard\0${id}`,
    // After a failure, the output is dropped: it may be a secret.
    script: () => `answer=$(\n${withSizeLimit(get())}\n) || exit`,
    // A late value may turn out to be a secret.
    parse: output => (known(want) === undefined ? absent : present(comparable(output))),
    diff: current => compare({ value: desired }, current.is === 'present' ? { value: current.state } : {}),
    wanted: () => sha256(textOf(known(want))),
  }
}

/** A guard that is satisfied if both are. The answer of `first` is `yes` or `no`. */
export const bothOf = (first: Guard, second: Guard): Guard => ({
  ...second,
  ...first,
  // The second one may need what the first one finds missing, as `app --version` needs the program.
  script: () => `${first.script()}
if [ "$answer" = yes ]; then
${second.script()}
answer="yes $answer"
fi`,
  parse: output => (output.startsWith('yes ') ? second.parse(output.slice('yes '.length)) : absent),
  diff: second.diff,
})

/** For `freshAfter`. The command also runs while the `other` guard is not satisfied. */
export function guardByInputs(id: string, watches: readonly Ref[], other: Guard | undefined): Guard {
  const inputs = inputsOf(watches)
  const hashInputs = `${hashInputsScript(inputs)}
andamio_inputs=none; [ -z "$sums" ] || andamio_inputs=$(printf %s "$sums" | sha256sum)
andamio_inputs=\${andamio_inputs%% *}`
  return {
    key: id,
    hashInputs,
    script: () => `${other?.script() ?? 'answer=yes'}
${hashInputs}
${readLegacyScript(id)}
answer="$andamio_inputs\n$legacy\n$answer"`,
    parse: other?.parse ?? parseYes,
    diff: other?.diff ?? diffDone,
    timeoutSeconds: secondsToHash(inputs),
  }
}
