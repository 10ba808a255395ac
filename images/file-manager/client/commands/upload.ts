import type { Stats } from 'node:fs'
import { findLocal, pathFrom, statLocal } from '../local-files.ts'
import { type Exit, exits, Problem, usageProblem } from '../problem.ts'
import { openSource } from '../source.ts'
import { type Transfer, transferAll } from '../transfers.ts'
import { type Packable, uploadFile, uploadPack } from '../upload.ts'
import type { Word } from '../words.ts'
import { type Command, type Context, splitOptions } from './command.ts'

export const upload: Command = {
  name: 'upload',
  usage: 'FILE...',
  summary: 'copies files to the server, over what has the same name',
  examples: ['upload notes.txt', 'upload *.txt', 'upload "two words.txt" other\\ file.txt', 'upload ../pictures/*.png'],
  completes: 'local',
  async run(words, context, signal) {
    const { rest } = splitOptions(words, [])
    if (rest.length === 0) throw usageProblem('upload which file?', 'For example: upload notes.txt, or upload *.txt')
    const [paths, missing] = resolveLocalFiles(rest, context)
    assertUniqueNames(paths)
    if (paths.length === 0) return missing
    const transferExitCode = await transferAll('upload', paths.length, transfersOf(paths, context), {
      ...context,
      signal,
      pack: (session, pack) => {
        const files = pack.flatMap(({ file }) => (file === undefined ? [] : [file]))
        return uploadPack(session, files, context.cutOff, signal)
      },
    })
    return combineExitCodes(missing, transferExitCode)
  },
}

/** Returns the first non-zero exit status; an interrupt takes precedence. */
export const combineExitCodes = (first: Exit, second: Exit): Exit =>
  second === exits.interrupted || first === exits.done ? second : first

/** Returns the unique paths, and the exit status for missing files. */
function resolveLocalFiles(
  words: readonly Word[],
  { folder, report }: Context,
): [paths: readonly string[], missing: Exit] {
  let missing: Exit = exits.done
  const paths = words.flatMap(word => {
    const found = findLocal(word, folder).filter(
      ({ path, byPattern }) => !byPattern || statLocal(folder, path)?.isFile(),
    )
    if (found.length > 0) return found.map(({ path }) => path)
    report.emit({
      type: 'problem',
      problem: new Problem(`${word.text}: no file here matches`, 'ls lists the local files.'),
    })
    missing = exits.failed
    return []
  })
  return [[...new Set(paths)], missing]
}

/** Refuses two files with the same name on the server, because one of them would be lost. */
function assertUniqueNames(paths: readonly string[]): void {
  const named = new Map<string, string>()
  for (const path of paths) {
    const name = path.slice(path.lastIndexOf('/') + 1).normalize('NFC')
    const duplicate = named.get(name)
    if (duplicate !== undefined) throw duplicateNameError(duplicate, path, name)
    named.set(name, path)
  }
}

const duplicateNameError = (one: string, other: string, name: string): Problem =>
  usageProblem(`${one} and ${other} would both be ${name} on the server`, 'Rename one of them.')

interface Upload extends Transfer {
  /** Set for a regular file, which may be sent in a pack. */
  readonly file: Packable | undefined
}

/** Each file is opened only when its transfer starts. */
function* transfersOf(paths: readonly string[], context: Context): Generator<Upload> {
  for (const path of paths) yield transferOf(path, statLocal(context.folder, path), context)
}

function transferOf(path: string, stats: Stats | undefined, { folder, nonce, cutOff }: Context): Upload {
  const absolutePath = pathFrom(folder, path)
  const packable = stats?.isFile() === true
  return {
    name: path,
    size: stats?.size,
    packable,
    file: packable ? { path: absolutePath, shown: path, seen: stats } : undefined,
    async run(session, progress) {
      const source = await openSource(absolutePath, nonce, path)
      try {
        return await uploadFile(session, source, cutOff, progress)
      } finally {
        await source.file.close()
      }
    },
  }
}
