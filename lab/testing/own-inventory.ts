import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFolder } from '../../engine/testing/scratch.ts'

const builtin = new URL('../../inventory/local.yaml', import.meta.url)

/**
 * Returns the built-in inventory with a lab name that is unique on this machine, where a lab with the usual name may
 * exist. Removed after the test.
 */
export async function writeUniqueInventory(): Promise<{ readonly lab: string; readonly file: string }> {
  const [lab, file] = [`own-${process.pid}`, join(writeFolder(), 'own.yaml')]
  await writeFile(file, (await readFile(builtin, 'utf8')).replace(/^lab: .*/m, `lab: ${lab}`))
  return { lab, file }
}
