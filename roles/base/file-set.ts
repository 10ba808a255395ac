import { dirname } from 'node:path/posix'
import { absent, present, type Resource } from '../../engine/resource/resource.ts'
import { compare, digest, withoutSecrets } from '../../engine/resources/content.ts'
import { type FilePart, putFile, rootFile } from '../../engine/resources/file-part.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'

const settingsFolder = '/etc/andamio'
const backupSuffix = '.andamio.orig'

/** Hashes by path; null for a listed file that is missing. */
type Hashes = Readonly<Record<string, string | null>>

/**
 * Files whose names depend on the inventory. The host keeps a list of them, so that those that are no longer declared
 * are removed, and no others; a file that was overwritten is restored.
 * `reload` runs after a change, and again if it was interrupted. `isPublic` says that no file ever has a secret.
 */
export function fileSet(
  id: string,
  files: readonly FilePart[],
  reload = ':',
  { isPublic = false } = {},
): Resource<Hashes> {
  // Any of the files may have held a password, so no plain hash is reported.
  const hidden = isPublic ? '' : new Secret('')
  const list = `${settingsFolder}/${id}.list`
  /** Marks an interrupted apply: this path is in the list during an apply, but the file is never created. */
  const unfinished = `${settingsFolder}/${id}.unfinished`
  const paths = files.map(({ path }) => path)
  const listOf = (listed: readonly string[]): FilePart => rootFile(list, `${listed.join('\n')}\n`)
  const obsolete = (found: Hashes): readonly string[] => Object.keys(found).filter(path => !paths.includes(path))
  return {
    kind: 'file-set',
    id,
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`[ -e ${list} ] || exit 0
while read -r path; do if [ -f "$path" ]; then sha256sum -- "$path" || exit; else echo "-  $path"; fi; done < ${list}`,
      parse(output) {
        const lines = [...output.matchAll(/^(\S+) {2}(.+)$/gm)]
        const hashes = lines.map(([, hash, path]) => [path, hash === '-' ? null : `sha256:${hash}`])
        return lines.length === 0 ? absent : present<Hashes>(Object.fromEntries(hashes))
      },
    },
    diff(current) {
      const found = current.is === 'present' ? current.state : {}
      return [
        ...files.flatMap(({ path, content }) => withoutSecrets(compare({ [path]: digest(content) }, found), hidden)),
        ...obsolete(found).map(attribute => ({ attribute, before: 'present', after: 'absent' })),
      ]
    },
    async apply(on, current) {
      const found = current.is === 'present' ? current.state : {}
      const removed = obsolete(found)
      const what = `update the settings of ${id}`
      await on.run(
        sh`umask 022; mkdir -p ${[list, ...paths].map(dirname)}
for path in ${paths.filter(path => !(path in found))}; do
  if [ -e "$path" ]; then cp -a "$path" "$path"${backupSuffix}; else rm -f "$path"${backupSuffix}; fi
done`,
        { what },
      )
      await putFile(on, listOf([...paths, ...removed, unfinished]))
      for (const file of files) await putFile(on, file)
      await on.run(
        sh`for path in ${removed}; do
  rm -f "$path"
  if [ -e "$path"${backupSuffix} ]; then cp -a "$path"${backupSuffix} "$path"; fi
done
${raw(reload)}`,
        { what, timeoutSeconds: 300 },
      )
      if (files.length > 0) await putFile(on, listOf(paths))
      else await on.run(sh`rm ${list}; rmdir --ignore-fail-on-non-empty ${settingsFolder}`, { what })
      // Last, so that an interrupted removal can be repeated.
      if (removed.length > 0) await on.run(sh`rm -f ${removed.map(path => path + backupSuffix)}`, { what })
    },
  }
}
