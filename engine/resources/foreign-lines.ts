/** Lines of files that a resource does not own, but that declare the same thing: /etc/fstab, /etc/exports, apt's sources. */
import { type AnyResource, absent, type Declarer, type Ref, type WillChange } from '../resource/resource.ts'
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

/**
 * Whether an earlier change may remove a line of this file, so that check mode must not refuse because of it. Packages
 * and services do not count: they leave an administrator's lines alone.
 */
export function mayBeEdited(file: string, will: WillChange): boolean {
  const mayEdit = ({ kind, id }: Ref): boolean =>
    ['command', 'read', 'role'].includes(kind) ||
    (['file', 'directory', 'folder-pruned'].includes(kind) && isWithin(file, id))
  return will.earlier?.().some(mayEdit) ?? false
}

/** Whether any role of the host declares this resource as absent, even in a later play. Slow. */
export function isDeclaredAbsent({ kind, id }: Ref, declarer: Declarer | undefined): boolean {
  const removes = (other: AnyResource): boolean =>
    other.kind === kind && other.id === id && other.diff(absent, { change: () => false }).length === 0
  return declarer?.listAll().some(({ resource }) => removes(resource)) ?? false
}

/** Decodes the octal escapes of fstab(5) and exports(5), and drops a final slash. */
export const decodePath = (word: string): string => unescapeMount(word).replace(/(?<=.)\/+$/, '')

export const adviseOnLine = ({ file }: LinePlace): string =>
  `On the host, remove that line from ${file}, then run again. In a role, declare editFile({ path: '${file}', edits: [{ remove: /.../ }] }) first.`
