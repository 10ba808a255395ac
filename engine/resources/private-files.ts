/** A file that holds secrets is private on the host and is never shown, also if no `Secret` marks it. */
import { isSecretFile, maxSecretBytes } from '../archive/secret-files.ts'
import type { Change } from '../report/events.ts'
import { known } from '../resource/late.ts'
import type { Resource } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import type { Content } from './content.ts'
import { isWorldReadable } from './modes.ts'
import type { PathState } from './path-state.ts'

/** Whether plain content makes `path` a secret file, such as `.env` or a private key. */
export function makesSecretFile(path: string, content: Content): boolean {
  const value = known(content)
  if (value === undefined || value instanceof Secret) return false
  return isSecretFile(path, value.length > maxSecretBytes ? undefined : Buffer.from(value))
}

/** `marked`: the role has put a `Secret` into it. `found`: it is a secret file by its name or its content. */
type Secrecy = 'marked' | 'found' | undefined

const isPrivateMode = ({ attribute, after }: Change): boolean =>
  attribute === 'mode' && typeof after === 'string' && !isWorldReadable(after)

/** Lets a plan say why a file gets a private mode, and how a program can still read it. */
export function explainPrivateMode(
  file: Resource<PathState>,
  owner: string | number | undefined,
  secrecyOf: () => Secrecy,
): Resource<PathState> {
  return {
    ...file,
    diff: (current, will) =>
      file
        .diff(current, will)
        .map(change => (isPrivateMode(change) && secrecyOf() ? { ...change, why: 'it holds a secret' } : change)),
    warnings(current, changes, will) {
      const others = file.warnings?.call(this, current, changes, will) ?? []
      const change = changes.find(isPrivateMode)
      // A role that writes a `Secret` to a new file expects it to be private.
      const isSurprise = change && (secrecyOf() === 'found' || (secrecyOf() && change.before !== null))
      if (!isSurprise || owner !== undefined) return others
      return [
        ...others,
        `${file.id} holds passwords or keys, so it is private (${change.after}). ` +
          "If a program reads it as another user, name that user with owner: 'USER', or its group with owner: 'root:GROUP'.",
      ]
    },
  }
}
