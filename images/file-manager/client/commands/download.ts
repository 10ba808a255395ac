import pLimit from 'p-limit'
import { FolderSync } from '../../program/folder-sync.ts'
import { FileThread } from '../../program/small-files.ts'
import type { Session } from '../../protocol/session.ts'
import { downloadFile, FileExistsError, PartialDownloads } from '../download.ts'
import { createFileFinder, listRemote } from '../link.ts'
import { isPattern, namesIn } from '../local-files.ts'
import { downloadPack } from '../pack-download.ts'
import { type Exit, exits, problemOf, usageProblem } from '../problem.ts'
import { type Transfer, transferAll, withRetries } from '../transfers.ts'
import { escapeControls, type Word } from '../words.ts'
import { type Command, type Context, splitOptions } from './command.ts'
import { combineExitCodes } from './upload.ts'

/** Up to this many names are requested directly; for more, the sizes are listed first. */
const maxNamesWithoutListing = 3

export const download: Command = {
  name: 'download',
  usage: 'FILE...',
  summary: 'copies files to here; asks before it replaces another',
  examples: ['download notes.txt', 'download *.txt', 'download --force notes.txt   replaces a notes.txt that is here'],
  completes: 'remote',
  async run(words, context, signal) {
    const { options, rest } = splitOptions(words, ['-f', '--force'])
    if (rest.length === 0) throw usageProblem('download which file?', 'lls lists the remote files.')
    const [files, missing] = await resolveRemoteFiles(rest, context, signal)
    if (files.size === 0) return missing
    const force = context.force || options.size > 0
    const overwritePolicy = createOverwritePolicy(context, force, signal)
    return combineExitCodes(missing, await receiveAll(files, context, overwritePolicy, signal))
  },
}

async function receiveAll(
  files: Sizes,
  context: Context,
  overwritePolicy: ReturnType<typeof createOverwritePolicy>,
  signal: AbortSignal,
): Promise<Exit> {
  const { folder } = context
  const [leftovers, sync, thread] = [new PartialDownloads(folder), new FolderSync(folder), new FileThread()]
  const existingNames = new Set(namesIn(folder))
  const wasHere = (name: string): boolean => existingNames.has(name)
  const into = { folder, leftovers, sync, thread, mayReplace: overwritePolicy.may, wasHere }
  const transfers = [...files].map(
    ([name, size]): Transfer => ({
      name,
      size,
      packable: true,
      run: (session, progress) =>
        downloadFile(session, name, { ...into, replace: overwritePolicy.may(name) }, progress),
      shouldRetry: error => (error instanceof FileExistsError ? overwritePolicy.ask(name) : Promise.resolve(false)),
    }),
  )
  try {
    if (transfers.length > 1) thread.begin()
    const pack = (session: Session, batch: readonly Transfer[]) =>
      downloadPack(
        session,
        batch.map(({ name }) => name),
        into,
        signal,
      )
    const exitCode = await transferAll('download', transfers.length, transfers, { ...context, signal, pack })
    // Make the renames durable. Best effort: some file systems cannot sync a folder.
    await sync.names().catch(() => undefined)
    return exitCode
  } finally {
    thread.close()
    sync.close()
  }
}

type Sizes = ReadonlyMap<string, number | undefined>

/** Names with their sizes, if listed; and the exit status for missing files. */
async function resolveRemoteFiles(
  words: readonly Word[],
  { link, report }: Context,
  signal: AbortSignal,
): Promise<[files: Sizes, missing: Exit]> {
  if (words.length <= maxNamesWithoutListing && !words.some(({ pattern }) => isPattern(pattern)))
    return [new Map(words.map(({ text }) => [text, undefined])), exits.done]
  const all = await withRetries(link, session => listRemote(session, signal), signal)
  const find = createFileFinder(all)
  let missing: Exit = exits.done
  const files = new Map<string, number>()
  for (const word of words)
    try {
      for (const { name, size } of find(word)) files.set(name, size)
    } catch (error) {
      missing = exits.failed
      report.emit({ type: 'problem', problem: problemOf(error) })
    }
  return [files, missing]
}

/** Whether existing files may be replaced: always with --force; otherwise it prompts for each file. */
function createOverwritePolicy({ report }: Context, force: boolean, signal: AbortSignal) {
  const serially = pLimit(1)
  const allowed = new Set<string>()
  let all = force
  return {
    may: (name: string): boolean => all || allowed.has(name),
    ask: (name: string): Promise<boolean> =>
      serially(async () => {
        if (all) return true
        if (report.ask === undefined || signal.aborted) return false
        const question = `${escapeControls(name)} already exists locally and differs. Replace it? [y/N/all] `
        const answer = (await report.ask(question, signal)).trim().toLowerCase()
        if (answer === 'all' || answer === 'a') all = true
        if (all || answer === 'y' || answer === 'yes') allowed.add(name)
        return allowed.has(name)
      }),
  }
}
