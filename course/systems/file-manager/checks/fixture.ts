import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { labKey } from '../../../../engine/inventory/lab.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { type Access, findAccess } from '../../../../images/file-manager/client/access.ts'
import { Problem } from '../../../../images/file-manager/client/problem.ts'
import { FileManagerError } from '../../../../images/file-manager/protocol/errors.ts'
import { nodeAddresses } from '../../../../kube/checks/cluster-reader.ts'
import type { Variant } from '../variants.ts'
import { removeUploadedFiles } from './storage.ts'

export interface TestFile {
  readonly name: string
  readonly content: string
}

/** Files of the presentation; with a prefix they do not collide with other files. */
export const testFiles = (prefix = ''): readonly TestFile[] => [
  { name: `${prefix}test1.txt`, content: 'Este es el archivo de prueba 1\n' },
  { name: `${prefix}test2.txt`, content: 'Este es el archivo de prueba 2\n' },
  { name: `${prefix}demo.txt`, content: 'Archivo de la demostración\n' },
]

/** Test files, client folders and credentials for the checks of a file manager. */
export class FileManagerFixture {
  readonly run: Run
  readonly variant: Variant
  readonly files: readonly TestFile[]
  /** Temporary folder on this machine, with a subfolder for each client. */
  readonly folder: string

  private constructor(run: Run, variant: Variant, files: readonly TestFile[], folder: string) {
    this.run = run
    this.variant = variant
    this.files = files
    this.folder = folder
  }

  /** Files get unique names unless others are given. */
  static async open(
    run: Run,
    variant: Variant,
    files: readonly TestFile[] = testFiles(`verify-${randomBytes(3).toString('hex')}-`),
  ): Promise<FileManagerFixture> {
    const folder = await mkdtemp(join(tmpdir(), 'andamio-visit-'))
    const fixture = new FileManagerFixture(run, variant, files, folder)
    const client = await fixture.ensureSubfolder('client')
    for (const { name, content } of files) await writeFile(join(client, name), content)
    return fixture
  }

  /** Working folder of a client on this machine; keeps files of earlier calls. */
  async ensureSubfolder(name: string): Promise<string> {
    const folder = join(this.folder, name)
    await mkdir(folder, { recursive: true })
    return folder
  }

  /** Credentials that `up` has written on this machine for clients. Throws a `Problem` if there are none. */
  get access(): Access {
    return findAccess('', { lab: labKey(this.run.lab) }, process.env, () => undefined)
  }

  /** Addresses of the nodes, workers first, because users are given a worker's address. */
  get nodes(): readonly string[] {
    const all = nodeAddresses(this.run)
    const workers = new Set(this.run.lab.groups.get('workers') ?? [])
    return [...all].sort(([a], [b]) => Number(workers.has(b)) - Number(workers.has(a))).map(([, address]) => address)
  }

  /** Node that most checks use. */
  get node(): string {
    return this.nodes[0] ?? ''
  }

  /**
   * Removes the local test files and, unless `keep` is set, their uploads. A warning names what could not be
   * removed.
   */
  async close({ keep = false } = {}): Promise<void> {
    await rm(this.folder, { recursive: true, force: true })
    if (keep) return
    const names = this.files.map(({ name }) => name)
    try {
      await removeUploadedFiles(this.run, this.variant, names)
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error)
      this.run.ending.remind(`${names.join(', ')} may be left on the file manager: ${why}`)
    }
  }
}

/** An error of the file manager's own programs is a result of the check, not a bug. */
export const failOnClientError = (check: Check): Check => ({
  ...check,
  async look(run) {
    try {
      return await check.look(run)
    } catch (error) {
      expect(!run.signal.aborted, 'interrupted')
      expect(!(error instanceof FileManagerError || error instanceof Problem), (error as Error).message)
      throw error
    }
  },
})
