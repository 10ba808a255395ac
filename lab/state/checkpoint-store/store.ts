// A lab's checkpoints on disk. Each change is prepared in a draft, and takes effect with one rename.
import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as z from 'zod'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { withThousands } from '../../../engine/report/text.ts'
import { readJson, writeFileAtomically } from '../../../engine/state/atomic.ts'
import { checkpointsFolder, foldersIn, listCheckpoints, stateOfCheckpoint } from '../../../engine/state/layout.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { findPartsDamage } from '../../../mirror/lab-parts.ts'
import { type CopyOptions, copyState, listCopiedFiles, listRevertedEntries, measureState } from './state-copy.ts'

const formatVersion = 1

const manifestSchema = z.object({
  version: z.literal(formatVersion),
  time: z.iso.datetime(),
  hosts: z.array(
    z.object({
      name: z.string(),
      groups: z.array(z.string()).readonly(),
      size: z.record(z.string(), z.json()),
      wasRunning: z.boolean(),
    }),
  ),
  /** The parts of the cluster that worked, and for which a revert waits. */
  working: z.array(z.string()).readonly(),
  /** The times of the backups from which this state descends. Release 0.7.0 did not record them. */
  backups: z.array(z.string()).readonly().optional(),
  /** The length of each file of the state, by its path. */
  files: z.record(z.string(), z.number()),
})
export type Manifest = z.infer<typeof manifestSchema>
export type SavedHost = Manifest['hosts'][number]

/** A finished copy that has no effect until it is committed. */
export interface Draft {
  commit(): Promise<void>
}

/** Throws a usage error. A name is a folder's name; those with a leading dot are drafts. */
export function requireValidName(name: string): void {
  if (/^[\p{L}\p{N}][\p{L}\p{N}._-]{0,59}$/u.test(name)) return
  throw usageError({
    message: `${JSON.stringify(name)} cannot be the name of a checkpoint`,
    next: 'Use up to 60 letters, digits, dots, hyphens and underscores, and begin with a letter or digit: before-upgrade',
  })
}

const manifestFile = (folder: string): string => join(folder, 'checkpoint.json')
const inventoryFile = (folder: string): string => join(folder, 'inventory.yaml')
/** In a revert: the entries of the state folder that the checkpoint does not have. */
const obsoleteFile = (folder: string): string => join(folder, 'obsolete.json')
const draftPrefix = '.draft-'

/** Whoever changes the store holds the lab's lock. */
export class CheckpointStore {
  readonly #stateFolder: string
  readonly #root: string
  /** A committed revert, whose entries have not all been moved into the state folder yet. */
  readonly #journal: string

  constructor(stateFolder: string) {
    this.#stateFolder = stateFolder
    this.#root = checkpointsFolder(stateFolder)
    this.#journal = join(this.#root, '.revert')
  }

  get names(): readonly string[] {
    return listCheckpoints(this.#stateFolder)
  }

  get hasUnfinishedRevert(): boolean {
    return existsSync(this.#journal)
  }

  /** The checkpoint's copy of the state folder. */
  stateOf(name: string): string {
    return stateOfCheckpoint(this.#folderOf(name))
  }

  inventoryOf(name: string): string {
    return inventoryFile(this.#folderOf(name))
  }

  measure(name: string): number {
    return measureState(this.stateOf(name))
  }

  /** Throws `checkpoint-unknown`, or `checkpoint-unusable` unless a revert could use it. */
  read(name: string): Manifest {
    return verify(name, this.#folderOf(name))
  }

  /** The hosts must be stopped. */
  async draftSave(
    name: string,
    { inventory, ...lab }: Pick<Manifest, 'hosts' | 'working' | 'backups'> & { readonly inventory: string },
    options: CopyOptions = {},
  ): Promise<Draft> {
    requireValidName(name)
    const time = new Date().toISOString()
    const draft = await this.#copyToDraft(this.#stateFolder, options)
    const state = stateOfCheckpoint(draft)
    const files = Object.fromEntries(listCopiedFiles(state).map(path => [path, statSync(join(state, path)).size]))
    const manifest: Manifest = { version: formatVersion, time, ...lab, files }
    writeFileAtomically(inventoryFile(draft), inventory)
    writeFileAtomically(manifestFile(draft), `${JSON.stringify(manifest, undefined, 2)}\n`)
    verify(name, draft)
    return { commit: () => renameDurably(draft, join(this.#root, name)) }
  }

  /** The hosts may run until the commit. `records` are further files of the state folder, which change with the disks. */
  async draftRevert(
    name: string,
    options: CopyOptions = {},
    records: Readonly<Record<string, string>> = {},
  ): Promise<Draft> {
    this.read(name)
    const draft = await this.#copyToDraft(this.stateOf(name), options)
    return {
      commit: async () => {
        for (const [file, text] of Object.entries(records))
          writeFileAtomically(join(stateOfCheckpoint(draft), file), text)
        const incoming = foldersIn(stateOfCheckpoint(draft))
        const obsolete = listRevertedEntries(this.#stateFolder).filter(entry => !incoming.includes(entry))
        writeFileAtomically(obsoleteFile(draft), JSON.stringify(obsolete))
        await renameDurably(draft, this.#journal)
        await this.recover()
      },
    }
  }

  async delete(name: string): Promise<void> {
    await renameDurably(this.#folderOf(name), this.#nameDraft())
    await this.removeDrafts()
  }

  /** Completes a committed revert, and removes drafts. It may be interrupted and repeated at any point. */
  async recover(): Promise<void> {
    if (this.hasUnfinishedRevert) await this.#replayJournal()
    await this.removeDrafts()
  }

  async removeDrafts(): Promise<void> {
    for (const draft of foldersIn(this.#root).filter(name => name.startsWith(draftPrefix)))
      await rm(join(this.#root, draft), { recursive: true, force: true, maxRetries: 3 })
  }

  /** All disks are within one entry, `hosts`, so old and new ones are never side by side. */
  async #replayJournal(): Promise<void> {
    const incoming = stateOfCheckpoint(this.#journal)
    const replaced = this.#nameDraft()
    await mkdir(replaced, { mode: 0o700 })
    const obsolete = readJson<string[]>(obsoleteFile(this.#journal)) ?? []
    for (const entry of [...obsolete, ...foldersIn(incoming)]) {
      const target = join(this.#stateFolder, entry)
      if (existsSync(target)) await rename(target, join(replaced, entry))
      if (!obsolete.includes(entry)) await rename(join(incoming, entry), target)
    }
    await syncFolder(this.#stateFolder)
    await renameDurably(this.#journal, this.#nameDraft())
  }

  async #copyToDraft(from: string, options: CopyOptions): Promise<string> {
    const draft = this.#nameDraft()
    await copyState(from, stateOfCheckpoint(draft), options).catch(async (error: unknown) => {
      await this.removeDrafts()
      throw error
    })
    return draft
  }

  /** Never the same twice, because the `cp` of a killed run may still be writing to its draft. */
  #nameDraft(): string {
    return join(this.#root, `${draftPrefix}${randomUUID()}`)
  }

  #folderOf(name: string): string {
    const { names } = this
    if (names.includes(name)) return join(this.#root, name)
    throw usageError({
      code: 'checkpoint-unknown',
      message: `The lab has no checkpoint ${name}`,
      place: this.#stateFolder,
      next:
        names.length > 0
          ? didYouMean(name, names, 'there are')
          : 'It has none at all. If you meant another lab, give its --inventory.',
    })
  }
}

/** A checkpoint needs all of its files in their full length, and the record of the parts from which its hosts boot. */
function verify(name: string, folder: string): Manifest {
  const manifest = readManifest(name, folder)
  for (const [path, bytes] of Object.entries(manifest.files)) {
    const size = statSync(join(stateOfCheckpoint(folder), path), { throwIfNoEntry: false })?.size
    if (size === undefined) throw unusable(name, folder, `${path} is missing`)
    if (size !== bytes)
      throw unusable(name, folder, `${path} has ${withThousands(size)} bytes instead of ${withThousands(bytes)}`)
  }
  if (findPartsDamage(stateOfCheckpoint(folder))) throw unusable(name, folder, 'parts.json is damaged')
  return manifest
}

function readManifest(name: string, folder: string): Manifest {
  let json: { readonly version?: unknown } | null
  try {
    json = JSON.parse(readFileSync(manifestFile(folder), 'utf8'))
  } catch (error) {
    throw unusable(name, folder, `checkpoint.json cannot be read: ${(error as Error).message}`)
  }
  if (Number(json?.version) > formatVersion)
    throw unusable(name, folder, `a later release has saved it, in format ${json?.version}`, 'Update andamio.')
  const { data } = manifestSchema.safeParse(json)
  if (!data) throw unusable(name, folder, 'checkpoint.json is damaged')
  return data
}

const unusable = (name: string, place: string, cause: string, next = 'Use another checkpoint, or a backup.') =>
  new AndamioError({
    code: 'checkpoint-unusable',
    message: `The checkpoint ${name} cannot be used; nothing was changed`,
    place,
    cause,
    next,
  })

async function renameDurably(folder: string, to: string): Promise<void> {
  await syncFolder(folder)
  await rename(folder, to)
  await syncFolder(dirname(to))
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path)
  await folder.sync().finally(() => folder.close())
}
