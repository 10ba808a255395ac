/** Lines of files that a resource does not own, but that declare the same thing: /etc/fstab, /etc/exports, apt's sources. */
import type { Failure } from '../report/events.ts'
import type { Ref, WillChange } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { unescapeMount } from './path-state.ts'
import { isWithin } from './prerequisites.ts'

export type LinePlace = { readonly file: string; readonly line: number }

export interface NumberedLine extends LinePlace {
  readonly text: string
}

export const formatPlace = ({ file, line }: LinePlace): string => `${file}:${line}`

/**
 * Prints `FILE<tab>NUMBER<tab>TEXT` for each line that is not a comment, with one process, or none if no file has
 * content. `patterns` is trusted shell text, and `text` an expression of awk. The user and password of a URL stay on
 * the host.
 */
export const numberedLinesScript = (patterns: string, text = '$0'): string => sh`set --
for file in ${raw(patterns)}; do if [ -f "$file" ] && [ -s "$file" ]; then set -- "$@" "$file"; fi; done
[ $# = 0 ] || awk '!/^[ \t]*#/ { gsub("//[^/ ]*@", "//"); print FILENAME "\t" FNR "\t" ${raw(text)} }' "$@" || exit`

export function readNumberedLines(output: string): readonly NumberedLine[] {
  return output.split('\n').flatMap(printed => {
    const [, file, line, text = ''] = /^(\/[^\t]*)\t(\d+)\t?(.*)$/s.exec(printed) ?? []
    return file === undefined ? [] : [{ file, line: Number(line), text: text.trimEnd() }]
  })
}

const mayEditAnyFile = ({ kind }: Ref): boolean => ['command', 'read', 'role'].includes(kind)

/**
 * Whether an earlier change may remove a line of this file, so that check mode must not refuse because of it. Packages
 * and services do not count: they leave an administrator's lines alone.
 */
export function mayBeEdited(file: string, will: WillChange): boolean {
  const mayEdit = (ref: Ref): boolean =>
    mayEditAnyFile(ref) || (['file', 'directory', 'folder-pruned'].includes(ref.kind) && isWithin(file, ref.id))
  return will.earlier?.().some(mayEdit) ?? false
}

/** In check mode, names the conflict that `find` does not refuse only because an earlier command may end it. */
export function warnOfLikelyRefusal(
  find: (will: WillChange) => Failure | undefined,
  will: WillChange | undefined,
): readonly string[] {
  const failure = will && find({ ...will, earlier: () => will.earlier?.().filter(ref => !mayEditAnyFile(ref)) ?? [] })
  return failure ? [`${failure.message}. The run stops here, unless an earlier step removes that line.`] : []
}

/** Roles of the inventory run after the lab's own, unless they have this stage. */
export const inEarlierRole = 'In a role (with stage: before-cluster, to precede the built-in ones)'

/** Decodes the octal escapes of fstab(5) and exports(5), and drops a final slash. */
export const decodePath = (word: string): string => unescapeMount(word).replace(/(?<=.)\/+$/, '')

export const adviseOnHost = ({ file }: LinePlace): string =>
  `On the host, remove that line from ${file}, then run again.`

export const adviseOnLine = (place: LinePlace): string =>
  `${adviseOnHost(place)} ${inEarlierRole}, declare editFile({ path: '${place.file}', edits: [{ remove: /.../ }] }) first.`
