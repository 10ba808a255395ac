// `ANDAMIO_INVENTORY`: how it is set, and whether it contradicts the project in which a command is typed.
import { existsSync, realpathSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { commandFor, type LabSelection } from '../../engine/inventory/command-for.ts'
import { labelLab } from '../../engine/report/text.ts'
import { decodeTextFile } from '../../engine/state/text-file.ts'
import { builtinFolder } from '../identity/builtin-inventories.ts'

export const inventoryFile = (nameOrPath: string): string =>
  /^[\w-]+$/.test(nameOrPath) ? join(builtinFolder, `${nameOrPath}.yaml`) : resolve(nameOrPath)

/** A name or a path that means this file in every folder. */
export const portableName = (file: string): string =>
  dirname(resolve(file)) === builtinFolder && /^[\w-]+\.yaml$/.test(basename(file))
    ? basename(file, '.yaml')
    : resolve(file)

export function isSameInventory(first: string, second: string): boolean {
  const [one, other] = [inventoryFile(first), inventoryFile(second)]
  return existsSync(one) && existsSync(other) && realpathSync(one) === realpathSync(other)
}

export const envCommand = (lab: { readonly asked?: LabSelection }): string => `eval "$(${commandFor(lab, 'env')})"`

/** Undefined if both name one lab, or if the selected inventory is unusable: loading it says why. */
export async function describeConflict(selected: string, project: string): Promise<string | undefined> {
  if (isSameInventory(selected, project)) return undefined
  const [selectedLab, projectLab] = await Promise.all([selected, project].map(readLabName))
  if (selectedLab === undefined || selectedLab === projectLab) return undefined
  const other = projectLab ? `names the ${labelLab(projectLab)}` : 'may name another one'
  return `ANDAMIO_INVENTORY selects the ${labelLab(selectedLab)}, but ${project} ${other}`
}

/** `lab (ec2, eu-west-1)`. Reads no other key, because those may need the project's roles. */
async function readLabName(inventory: string): Promise<string | undefined> {
  const { parse } = await import('yaml')
  try {
    const text = decodeTextFile(await readFile(inventoryFile(inventory)))
    const { lab, provider, ...settings } = parse(text, { logLevel: 'error', merge: true })
    return lab && `${lab} (${[provider, settings[provider]?.region].filter(Boolean).join(', ')})`
  } catch {
    return undefined
  }
}
