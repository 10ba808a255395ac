// Reads what a student has handed in into memory, and writes a copy of it that has only regular files.
import { lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { unzipSync } from 'fflate'
import { megabytes, withThousands } from '../../../../engine/report/text.ts'
import { sha256 } from '../../../../engine/resources/content.ts'
import { hashOf } from '../../../../engine/state/hash.ts'
import { NotGraded } from '../../../../lab/checks/forms.ts'
import { splitZipPath } from '../submissions.ts'

interface File {
  /** The content; for a symlink, its target. */
  readonly bytes: Uint8Array
  readonly mode: number
}

/** Limits for all files together. A ZIP counts with both its packed and its unpacked size. */
export interface Limits {
  readonly bytes: number
  readonly files: number
}

const isLink = ({ mode }: File): boolean => (mode & 0o170000) === 0o120000
const ignored = /(^|\/)(\.git|\.DS_Store|__MACOSX|node_modules|\.?venv|__pycache__)(\/|$)/

/** Files by their relative paths. Its methods throw `NotGraded`. */
export class FileTree {
  readonly #files = new Map<string, File>()
  /** Tracks empty folders too: a Dockerfile may copy one, and an export has one for a student without files. */
  readonly #folders = new Set([''])
  readonly #limits: Limits
  readonly #used = { bytes: 0, files: 0 }

  constructor(limits: Limits) {
    this.#limits = limits
  }

  get paths(): readonly string[] {
    return [...this.#files.keys()].sort()
  }

  /** Adds a file or a folder at `path`. It follows no link, and opens no pipe or device. */
  read(source: string, path: string): void {
    if (ignored.test(path)) return
    const stats = lstatSync(source)
    this.#count(stats.isFile() ? stats.size : 0)
    if (stats.isDirectory()) {
      this.#folders.add(path)
      for (const name of readdirSync(source)) this.read(join(source, name), join(path, name))
    } else if (stats.isSymbolicLink()) this.#add(path, { bytes: readlinkSync(source, 'buffer'), mode: stats.mode })
    else if (stats.isFile()) this.#add(path, { bytes: readFileSync(source), mode: stats.mode })
  }

  /** Replaces a ZIP by its content. */
  unpack(zip: string): void {
    const { bytes } = this.#files.get(zip) as File
    this.#files.delete(zip)
    const modes = new Map<string, number>()
    try {
      const contents = unzipSync(bytes, {
        filter: ({ name, size, originalSize, attrs }) => {
          // A file from Windows has no mode, and is executable, as in a Docker build on Windows.
          modes.set(name, attrs >>> 16 || 0o755)
          const parts = splitZipPath(name)
          if (parts.includes('..')) throw new NotGraded(`${zip} has the path ${name}, which points outside the archive`)
          if (ignored.test(parts.join('/'))) return false
          this.#count(Math.max(size, originalSize))
          const isFolder = /[\\/]$/.test(name)
          if (isFolder) this.#folders.add(join(dirname(zip), ...parts))
          return !isFolder
        },
      })
      for (const [name, mode] of modes)
        if (contents[name]) this.#add(join(dirname(zip), ...splitZipPath(name)), { bytes: contents[name], mode })
    } catch (error) {
      throw error instanceof NotGraded ? error : new NotGraded(`${zip} cannot be unpacked: ${(error as Error).message}`)
    }
  }

  /** Replaces each symlink to a file in this tree with a copy. Removes all other links, and returns their paths. */
  replaceLinks(): readonly string[] {
    const links = [...this.#files].filter(([, file]) => isLink(file))
    for (const [path] of links) this.#files.delete(path)
    return links.flatMap(([path, { bytes }]) => {
      const target = Buffer.from(bytes).toString()
      const file = isAbsolute(target) ? undefined : this.#files.get(join(dirname(path), target))
      if (file === undefined) return path
      this.#count(file.bytes.length)
      this.#add(path, file)
      return []
    })
  }

  hash(): string {
    return hashOf([...this.#files].map(([path, file]) => `${path} ${modeOf(file)} ${sha256(file.bytes)}`).sort())
  }

  write(folder: string): void {
    for (const path of this.#folders) mkdirSync(join(folder, path), { recursive: true })
    for (const [path, file] of this.#files) {
      mkdirSync(dirname(join(folder, path)), { recursive: true })
      writeFileSync(join(folder, path), file.bytes, { mode: modeOf(file), flag: 'wx' })
    }
  }

  #add(path: string, file: File): void {
    const other = this.#files.get(path)
    if (other && Buffer.compare(other.bytes, file.bytes) !== 0)
      throw new NotGraded(`it has two versions of ${path}; keep one`)
    this.#files.set(path, file)
  }

  #count(bytes: number): void {
    const [used, limits] = [this.#used, this.#limits]
    used.bytes += bytes
    used.files += 1
    if (used.bytes > limits.bytes) throw new NotGraded(`it has more than ${megabytes(limits.bytes)}`)
    if (used.files > limits.files) throw new NotGraded(`it has more than ${withThousands(limits.files)} files`)
  }
}

const modeOf = ({ mode }: File): number => (mode & 0o111 ? 0o755 : 0o644)
