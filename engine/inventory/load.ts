import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { usageError } from '../errors.ts'
import { quote } from '../shell/quote.ts'
import { decodeTextFile, displayPath, readAtMost } from '../state/text-file.ts'
import { closest, didYouMean } from '../suggest.ts'
import { calledAs } from './called-as.mjs'
import type { LabHosts } from './lab.ts'
import { findMisnamed, misnamedError, withoutSlips } from './near-names.ts'
import type { ParseOptions } from './parse.ts'

export interface OpenOptions {
  readonly cwd: string
  /** Folder in which a bare name such as `local` is looked up as `local.yaml`. */
  readonly builtinFolder: string
  /** Option that selects the inventory, for errors; `--inventory` by default. */
  readonly namedBy?: string | undefined
}

export type LoadOptions = OpenOptions & ParseOptions

export interface InventoryFile {
  /** Absolute, or relative to `cwd`. */
  readonly file: string
  readonly text: string
  /** Validates the inventory and selects its hosts. Throws one usage error (exit 64) with all problems. */
  parse(options: ParseOptions): LabHosts
}

export const loadInventory = async (nameOrPath: string, options: LoadOptions): Promise<LabHosts> =>
  (await openInventory(nameOrPath, options)).parse(options)

/** `nameOrPath` is a path if it contains a slash or ends in `.yaml` or a similar extension. */
export async function openInventory(nameOrPath: string, options: OpenOptions): Promise<InventoryFile> {
  const isPath = /[/\\]|\.\w+$/.test(nameOrPath)
  const file = isPath ? nameOrPath : join(options.builtinFolder, `${nameOrPath}.yaml`)
  // Load parsers on demand: neither `--help` nor a wrong flag needs them.
  const [bytes, { parseInventory }] = await Promise.all([
    readBytes(resolve(options.cwd, file)).catch(error => throwReadError(error, nameOrPath, isPath, options)),
    import('./parse.ts'),
  ])
  const text = decodeTextFile(bytes)
  return { file, text, parse: parseOptions => parseInventory(displayPath(file, options.cwd), text, parseOptions) }
}

/** In any encoding, this is more text than the parser accepts, so a file that is cut here is refused. */
const maxReadBytes = 5 * 2 ** 20
const pipeContents = new Map<string, Buffer>()

/** An inventory is loaded again once its roles and systems are known, and a pipe can be read only once. */
async function readBytes(path: string): Promise<Buffer> {
  const bytes = pipeContents.get(path) ?? readAtMost(path, maxReadBytes)
  if (!(await stat(path)).isFile()) pipeContents.set(path, bytes)
  return bytes
}

async function throwReadError(
  error: NodeJS.ErrnoException,
  given: string,
  isPath: boolean,
  { builtinFolder, cwd, namedBy: place = '--inventory' }: OpenOptions,
): Promise<never> {
  const names = (await listInventoryFiles(builtinFolder)).map(file => file.replace(inventoryExtension, ''))
  const builtinAdvice = `use a built-in inventory: ${names.join(', ')}`
  if (error.code === 'EISDIR') {
    throw usageError({
      code: 'inventory-unreadable',
      message: `${given} is a folder, not an inventory`,
      place,
      next: await adviceForFolder(given, cwd, builtinAdvice),
    })
  }
  if (!['ENOENT', 'ENOTDIR'].includes(error.code ?? '')) {
    throw usageError({
      code: 'inventory-unreadable',
      message: `Cannot read the inventory ${given}`,
      place,
      cause: error.message,
      next: `Make it readable for this user, or ${builtinAdvice}`,
    })
  }
  const link = findMisnamed(resolve(cwd, dirname(given)), [basename(given)])
  if (isPath && link?.path === resolve(cwd, given)) throw misnamedError(link)
  const suggestion = await findSimilarPath(given, isPath, cwd)
  throw usageError({
    code: 'inventory-not-found',
    message: `There is no inventory ${given}`,
    place,
    next: suggestion
      ? `There is ${suggestion}: did you mean that?`
      : isPath
        ? `Check the path, or ${builtinAdvice}`
        : didYouMean(given, names, 'there are'),
  })
}

const inventoryExtension = /\.(ya?ml|json)$/i

/** Names of possible inventories in a folder; empty if it cannot be read. */
const listInventoryFiles = async (folder: string): Promise<readonly string[]> =>
  (await readdir(folder, { withFileTypes: true }).catch(() => []))
    .filter(entry => !entry.isDirectory() && inventoryExtension.test(entry.name))
    .map(({ name }) => name)
    .sort()

/** Returns advice for a folder; an Ansible inventory is recognized by group_vars, host_vars or an .ini file. */
async function adviceForFolder(given: string, cwd: string, otherwise: string): Promise<string> {
  const folder = resolve(cwd, given)
  const all = await readdir(folder).catch(() => [])
  if (all.some(name => /^(group_vars|host_vars|.*\.ini)$/.test(name)))
    return `It is an Ansible inventory. Convert it: ${calledAs('import-ansible')} ${quote(given)} --out my.yaml`
  const [first, ...others] = await listInventoryFiles(folder)
  if (first === undefined) return `Give a file, or ${otherwise}`
  const more = others.length > 0 ? `; there are also ${others.slice(0, 5).join(', ')}` : ''
  return `Give a file in it, such as ${join(given, first)}${more}; or ${otherwise}`
}

/** Returns an existing file that was probably meant: `./prod` for `prod`, `lab.yml` for `lab.yaml` or `Lab.yaml`. */
async function findSimilarPath(given: string, isPath: boolean, cwd: string): Promise<string | undefined> {
  const folder = dirname(given)
  const entries = await readdir(resolve(cwd, folder), { withFileTypes: true }).catch(() => [])
  const names = entries.filter(entry => !entry.isDirectory()).map(({ name }) => name)
  const name = basename(given)
  const stem = (file: string) => withoutSlips(file).replace(inventoryExtension, '')
  const found = names.find(file => file === name) ?? names.find(file => stem(file) === stem(name))
  const suggestion =
    found ??
    (isPath
      ? closest(
          name,
          names.filter(file => inventoryExtension.test(file)),
          2,
        )
      : undefined)
  if (suggestion === undefined) return undefined
  const path = join(folder, suggestion)
  return path.includes('/') ? path : `./${path}`
}
