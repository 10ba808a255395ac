// A copy of an inventory for a lab that shares no host with the original.
import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { type Document, isMap, parseDocument } from 'yaml'
import { fileUnwritable, usageError } from '../../../engine/errors.ts'
import { openInventory } from '../../../engine/inventory/load.ts'
import { createFile } from '../../../engine/state/atomic.ts'
import { labsFolder } from '../../../engine/state/folders.ts'
import { builtinFolder } from '../../identity/builtin-inventories.ts'

export interface ScratchInventory {
  readonly lab: string
  readonly provider: string
  readonly file: string
  /** The plan fails if the hosts may cost more than the inventory's limit. */
  readonly hasPriceLimit: boolean
}

/** The copy of a user's file is written beside it, because the paths in an inventory are relative to it. */
export async function writeScratchInventory(nameOrPath: string): Promise<ScratchInventory> {
  const original = await openInventory(nameOrPath, { cwd: process.cwd(), builtinFolder })
  const document = parseDocument(original.text, { merge: true })
  // Throws, with line and column. All other mistakes are left to the plan.
  if (document.errors.length > 0 || !isMap(document.contents)) original.parse({ roleVars: {} })
  const { provider, vagrant, ec2, protect, apps } = document.toJS()
  if (provider === 'static' || vagrant?.folder !== undefined)
    throw usageError({
      code: 'hosts-stay',
      message: 'The hosts of this inventory exist already, so a test would change them and could not remove them',
      place: nameOrPath,
      next: 'Use an inventory whose hosts andamio creates. For these hosts, run doctor, up --check and verify.',
    })
  const lab = `smoke-${randomBytes(3).toString('hex')}`
  document.set('lab', lab)
  if (protect) document.set('protect', false)
  // The copy would push under the names of the original. An entry may be an alias, which cannot be edited.
  for (const [name, entry] of Object.entries<{ publish?: unknown } | null>(Object(apps)))
    if (entry?.publish) document.setIn(['apps', name], { ...entry, publish: false })
  if (provider === 'vagrant') dropAddresses(document)
  const folder = dirname(resolve(original.file))
  const file = join(folder === builtinFolder ? `${labsFolder()}-smoke` : folder, `.${lab}.yaml`)
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
    createFile(file, document.toString({ lineWidth: 0 }), 0o600)
  } catch (error) {
    throw fileUnwritable(file, error as Error)
  }
  return { lab, provider, file, hasPriceLimit: ec2?.mostPerHour !== undefined }
}

/** Other providers refuse a network that is in use. Vagrant would give two labs the same addresses. */
function dropAddresses(document: Document): void {
  if (document.hasIn(['vagrant', 'network'])) document.deleteIn(['vagrant', 'network'])
  const hosts = document.get('hosts')
  for (const { value } of isMap(hosts) ? hosts.items : []) if (isMap(value)) value.delete('address')
}
