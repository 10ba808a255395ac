// Tells the project that built a lab, also in a clone or a moved folder, from another one with the same lab name.
import { existsSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import * as z from 'zod'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { runProgram } from '../../engine/process/run.ts'
import { labelLab } from '../../engine/report/text.ts'
import { quote } from '../../engine/shell/quote.ts'
import { readJsonIfIntact, readStored, writeFileAtomically } from '../../engine/state/atomic.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { displayPath, peekText } from '../../engine/state/text-file.ts'
import { builtinFolder } from './builtin-inventories.ts'
import { readLabRecord, type StoredLab, writeLabRecord } from './record.ts'

/** What the inventory of the last successful `up` had. It outlives that file. */
const contentsShape = z.object({ apps: z.array(z.string()), roles: z.array(z.string()), hosts: z.array(z.string()) })
type Contents = z.infer<typeof contentsShape>

const contentsOf = ({ apps = {}, roles = [], hosts }: LabHosts): Contents => ({
  apps: Object.keys(apps),
  roles: roles.map(({ role }) => role),
  hosts: hosts.map(({ name }) => name),
})

const contentsFile = (key: string): string => join(stateFolder(key), 'project.json')

/** Undefined if the file is damaged, or if an earlier release built the lab. */
const readContents = (key: string): Contents | undefined => readJsonIfIntact(contentsFile(key), contentsShape)

/** Resolves symlinks only for a regular file: the real path of a pipe differs in each run. */
export const pathOf = ({ file }: LabHosts): string =>
  statSync(file, { throwIfNoEntry: false })?.isFile() ? realpathSync(file) : resolve(file)

export function recordInventory({ key }: StoredLab, lab: LabHosts): void {
  const record = readLabRecord(stateFolder(key))
  if (record) writeLabRecord(stateFolder(key), { ...record, inventory: pathOf(lab) })
}

/** After a successful build. This file also keeps the record of a lab on existing hosts that has no other file. */
export function recordProject(stored: StoredLab, lab: LabHosts): void {
  recordInventory(stored, lab)
  const text = `${JSON.stringify(contentsOf(lab), undefined, 2)}\n`
  if (text !== readStored(contentsFile(stored.key))) writeFileAtomically(contentsFile(stored.key), text)
}

export interface OtherProject {
  /** Names both inventories, and what the lab would lose. */
  readonly cause: string
  readonly next: string
}

/** Undefined if this project built the lab, or if nothing says which one did. */
export async function findOtherProject(
  { key, inventory }: StoredLab,
  lab: LabHosts,
): Promise<OtherProject | undefined> {
  if (inventory === undefined || inventory === pathOf(lab)) return undefined
  const [before, now] = [readContents(key), contentsOf(lab)]
  // Without a cluster, inventories of existing hosts remove nothing. One folder may have several of them.
  const onlyConfigures = lab.provider === 'static' && !existsSync(join(stateFolder(key), 'pki'))
  const sharesHosts = !before || overlap(before.hosts, now.hosts)
  if (onlyConfigures && (!sharesHosts || dirname(inventory) === dirname(pathOf(lab)))) return undefined
  if (await isSameProject(inventory, pathOf(lab), before, now)) return undefined

  const first = displayPath(inventory, process.cwd())
  const dropped = (['apps', 'hosts'] as const).flatMap(kind => {
    const names = before?.[kind].filter(name => !now[kind].includes(name)) ?? []
    return names.length > 0 ? `the ${names.length > 1 ? kind : kind.slice(0, -1)} ${names.join(', ')}` : []
  })
  const removed = before ? dropped.join(' and ') : 'the apps and hosts that only the first has'
  return {
    cause:
      `The ${labelLab(lab.name)} was built from ${first}, but this command uses ${lab.file}.` +
      (onlyConfigures || !removed ? '' : ` With that, up removes ${removed}.`),
    next: [
      existsSync(inventory)
        ? `If you meant the first project, give --inventory ${quote(first)}`
        : 'The first was moved or deleted; if you meant it, give it with --inventory.',
      `For a second lab, choose another name under \`lab:\` in ${lab.file}.`,
    ].join('\n'),
  }
}

const overlap = (some: readonly string[], others: readonly string[]): boolean => some.some(one => others.includes(one))

async function isSameProject(
  first: string,
  path: string,
  before: Contents | undefined,
  now: Contents,
): Promise<boolean> {
  // A shipped inventory is the same in every installation.
  if (dirname(path) === builtinFolder && first.endsWith(join('/inventory', basename(path)))) return true
  if (!statSync(first, { throwIfNoEntry: false })?.isFile()) {
    const known = before ? [...before.apps, ...before.roles] : []
    if (known.length > 0) return overlap(known, [...now.apps, ...now.roles])
    return basename(first) === basename(path) && dirname(path) !== builtinFolder
  }
  const [one, other] = await Promise.all([first, path].map(locateInGit))
  if (one && other && !overlap(one.roots, other.roots)) return false
  return (one !== undefined && one.path === other?.path) || peekText(first) === peekText(path)
}

/** All clones have the same root commits. Undefined without Git, outside a repository, and in a shallow clone. */
async function locateInGit(
  file: string,
): Promise<{ readonly roots: readonly string[]; readonly path: string } | undefined> {
  async function git(...args: readonly string[]): Promise<readonly string[]> {
    const { code, stdout } = await runProgram('git', args, { cwd: dirname(file), timeoutSeconds: 30 })
    return code === 0 ? stdout.toString().trimEnd().split('\n') : []
  }
  const [isShallow, prefix = ''] = await git('rev-parse', '--is-shallow-repository', '--show-prefix')
  const roots = isShallow === 'false' ? await git('rev-list', '--max-parents=0', 'HEAD') : []
  return roots.length > 0 ? { roots, path: prefix + basename(file) } : undefined
}
