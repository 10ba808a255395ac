import pLimit from 'p-limit'
import { FolderSync } from '../../program/folder-sync.ts'
import { FileThread } from '../../program/small-files.ts'
import type { Session } from '../../protocol/session.ts'
import { downloadFile, InTheWay, Leftovers } from '../download.ts'
import { finderOf, listRemote } from '../link.ts'
import { isPattern, namesIn } from '../local-files.ts'
import { downloadPack } from '../pack-download.ts'
import { type Exit, exits, problemOf, usageProblem } from '../problem.ts'
import { persistently, type Transfer, transferAll } from '../transfers.ts'
import { visible, type Word } from '../words.ts'
import { type Command, type Context, parted } from './command.ts'
import { firstOf } from './upload.ts'

/** Up to this many names are requested directly; for more, the sizes are listed first. */
const fewNames = 3

export const download: Command = {
  name: 'download',
  takes: 'FILE...',
  summary: 'copies files to here; asks before it replaces another',
  more: ['download notes.txt', 'download *.txt', 'download --force notes.txt   replaces a notes.txt that is here'],
  completes: 'remote',
  async run(words, context, signal) {
    const { options, rest } = parted(words, ['-f', '--force'])
    if (rest.length === 0) throw usageProblem('download which file?', 'lls lists what there is.')
    const [files, missing] = await filesOf(rest, context, signal)
    if (files.size === 0) return missing
    const force = context.force || options.size > 0
    const replacing = replacements(context, force, signal)
    return firstOf(missing, await receiveAll(files, context, replacing, signal))
  },
}

async function receiveAll(
  files: Sizes,
  context: Context,
  replacing: ReturnType<typeof replacements>,
  signal: AbortSignal,
): Promise<Exit> {
  const { folder } = context
  const [leftovers, sync, thread] = [new Leftovers(folder), new FolderSync(folder), new FileThread()]
  const here = new Set(namesIn(folder))
  const wasHere = (name: string): boolean => here.has(name)
  const into = { folder, leftovers, sync, thread, mayReplace: replacing.may, wasHere }
  const transfers = [...files].map(
    ([name, size]): Transfer => ({
      name,
      size,
      packable: true,
      run: (session, moving) => downloadFile(session, name, { ...into, replace: replacing.may(name) }, moving),
      again: error => (error instanceof InTheWay ? replacing.ask(name) : Promise.resolve(false)),
    }),
  )
  try {
    if (transfers.length > 1) thread.begin()
    const pack = (session: Session, some: readonly Transfer[]) =>
      downloadPack(
        session,
        some.map(({ name }) => name),
        into,
        signal,
      )
    const ended = await transferAll('download', transfers.length, transfers, { ...context, signal, pack })
    // Make the renames durable. Best effort: some file systems cannot sync a folder.
    await sync.names().catch(() => undefined)
    return ended
  } finally {
    thread.close()
    sync.close()
  }
}

type Sizes = ReadonlyMap<string, number | undefined>

/** Names with their sizes, if listed; and the exit status for missing files. */
async function filesOf(
  words: readonly Word[],
  { link, report }: Context,
  signal: AbortSignal,
): Promise<[files: Sizes, missing: Exit]> {
  if (words.length <= fewNames && !words.some(({ pattern }) => isPattern(pattern)))
    return [new Map(words.map(({ text }) => [text, undefined])), exits.done]
  const all = await persistently(link, session => listRemote(session, signal), signal)
  const find = finderOf(all)
  let missing: Exit = exits.done
  const files = new Map<string, number>()
  for (const word of words)
    try {
      for (const { name, size } of find(word)) files.set(name, size)
    } catch (error) {
      missing = exits.failed
      report.tell({ type: 'problem', problem: problemOf(error) })
    }
  return [files, missing]
}

/** Whether existing files may be replaced: always with --force; otherwise it prompts for each file. */
function replacements({ report }: Context, force: boolean, signal: AbortSignal) {
  const inTurn = pLimit(1)
  const allowed = new Set<string>()
  let all = force
  return {
    may: (name: string): boolean => all || allowed.has(name),
    ask: (name: string): Promise<boolean> =>
      inTurn(async () => {
        if (all) return true
        if (report.ask === undefined || signal.aborted) return false
        const question = `${visible(name)} is here already, and is not the same. Replace it? [y/N/all] `
        const answer = (await report.ask(question, signal)).trim().toLowerCase()
        if (answer === 'all' || answer === 'a') all = true
        if (all || answer === 'y' || answer === 'yes') allowed.add(name)
        return allowed.has(name)
      }),
  }
}
