import type { ListedFile } from '../events.ts'
import { createFileFinder, listRemote } from '../link.ts'
import { findLocal, namesIn, pathFrom, statLocal } from '../local-files.ts'
import { exits, Problem } from '../problem.ts'
import { withRetries } from '../transfers.ts'
import type { Word } from '../words.ts'
import { type Command, splitOptions } from './command.ts'

export const ls: Command = {
  name: 'ls',
  usage: '[PATTERN...]',
  summary: 'lists the files here, on this machine',
  examples: ['ls', 'ls *.txt', 'ls folder', 'ls "two words.txt"'],
  completes: 'local',
  async run(words, { report, folder }) {
    const { rest } = splitOptions(words, [])
    const paths = rest.length === 0 ? listVisible('', folder) : rest.flatMap(word => expandArgument(word, folder))
    report.emit({ type: 'listed', where: 'here', files: paths.flatMap(path => statEntry(path, folder)) })
    return exits.done
  },
}

const listVisible = (path: string, folder: string): string[] =>
  namesIn(pathFrom(folder, path))
    .filter(name => !name.startsWith('.'))
    .map(name => path + name)

function expandArgument(word: Word, folder: string): string[] {
  const matches = findLocal(word, folder)
  const [only] = matches
  if (only === undefined || (!only.byPattern && statLocal(folder, only.path) === undefined))
    throw new Problem(`${word.text}: there is no such file here`, 'ls lists the local files.')
  if (only.byPattern || !statLocal(folder, only.path)?.isDirectory()) return matches.map(({ path }) => path)
  return listVisible(only.path.endsWith('/') ? only.path : `${only.path}/`, folder)
}

/** Empty for files that were removed in the meantime, and for broken links. */
function statEntry(path: string, folder: string): ListedFile[] {
  const stats = statLocal(folder, path)
  if (stats === undefined) return []
  return [{ name: path, size: stats.isDirectory() ? undefined : stats.size, modified: stats.mtimeMs }]
}

export const lls: Command = {
  name: 'lls',
  usage: '[PATTERN...]',
  summary: 'lists the files on the server',
  examples: ['lls', 'lls *.txt'],
  completes: 'remote',
  async run(words, { link, report }, signal) {
    const { rest } = splitOptions(words, [])
    const all = await withRetries(link, session => listRemote(session, signal), signal)
    const files = rest.length === 0 ? all : [...new Set(rest.flatMap(createFileFinder(all)))]
    report.emit({ type: 'listed', where: 'remote', files })
    return exits.done
  },
}
