/** The files of a project, and what is noted while they are read. */

import { type Dirent, readdirSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Failure } from '../../../engine/report/events.ts'
import { searchFolder } from '../../../kube/manifest/read/folder-search.ts'

/** Collects what is found while an app is read. */
export interface Findings {
  /** The app's location in the inventory. */
  readonly place: string
  readonly mistakes: Failure[]
  readonly warnings: string[]
  /** Warnings for pulled images that look like the project's own, keyed by image. `fix` is YAML for the entry. */
  readonly unbuilt: Map<string, { readonly warning: string; readonly fix: string }>
  /** What was found, chosen or changed for the user. */
  readonly notes: string[]
}

export const createFindings = (place: string): Findings => ({
  place,
  mistakes: [],
  warnings: [],
  unbuilt: new Map(),
  notes: [],
})

const skippedFolder = /^(\.(?!docker$)|(node_modules|vendor|venv|__pycache__)$)/

/** Files below a folder, without those of hidden folders, of dependencies, and of folders that cannot be read. */
export const listProjectFiles = (root: string): readonly string[] =>
  searchFolder(root, readEntries, read => {
    const folders = [root]
    const files: string[] = []
    for (const folder of folders)
      for (const entry of read(folder)) {
        if (!entry.isDirectory()) files.push(join(folder, entry.name))
        else if (!skippedFolder.test(entry.name)) folders.push(join(folder, entry.name))
      }
    return files
  }).sort()

export function readEntries(folder: string): readonly Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
  } catch {
    // Such as the data folder of a database that Compose has run as root.
    return []
  }
}

export const isInside = (path: string, folder: string): boolean => !/^\.\.(\/|$)/.test(relative(folder, path))
