import { readFile, rm, rmdir, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { writePrivateFile } from '../pki/authority.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../resource/resource.ts'
import { bytes, type Content, compare, digest, removal, sha256, withoutSecrets } from './content.ts'

/** `content` is a SHA-256; `mode` octal. */
type FileState = { readonly content: string; readonly mode: string }

const mode = '0600'

/** Errors after which a folder stays: it is not empty, is a link or a mount, or is already gone. */
const ignoredErrors = ['ENOTEMPTY', 'ENOTDIR', 'EBUSY', 'ENOENT']

/**
 * A file on this machine, readable only for you: 0600, in a folder that is created with 0700 if it is missing.
 */
export function operatorFile(path: string, content: Content): Resource<FileState, undefined> {
  return {
    kind: 'operator-file',
    id: path,
    probe: onOperator(() => readState(path)),
    diff: current =>
      withoutSecrets(
        compare({ content: digest(content), mode }, current.is === 'present' ? current.state : {}),
        content,
      ),
    apply: () => writePrivateFile(path, bytes(content)),
  }
}

/**
 * Removes a file on this machine. Also removes its folder if it is empty then, and the empty folders in `above`, the
 * nearest first.
 */
export function operatorFileAbsent(path: string, above: readonly string[] = []): Resource<FileState, undefined> {
  return {
    kind: 'operator-file',
    id: path,
    probe: onOperator(() => readState(path)),
    diff: current => (current.is === 'present' ? removal() : []),
    async apply() {
      await rm(path, { force: true })
      for (const folder of [dirname(path), ...above])
        await rmdir(folder).catch(error => {
          if (!ignoredErrors.includes((error as NodeJS.ErrnoException).code ?? '')) throw error
        })
    },
  }
}

async function readState(path: string): Promise<Answer<FileState>> {
  try {
    const content = sha256(await readFile(path))
    return present({ content, mode: ((await stat(path)).mode & 0o7777).toString(8).padStart(4, '0') })
  } catch (error) {
    // ENOTDIR also means that there is no such file.
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return absent
    throw error
  }
}
