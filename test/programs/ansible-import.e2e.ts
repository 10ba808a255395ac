/**
 * Compares the import of Ansible inventories with Ansible itself, for random files and folders: groups, hosts and
 * variables must be equal. For random login settings, the import must log in as ssh does when Ansible starts it.
 * Installs ansible-core into a folder of its own, once. `npm run e2e -- ansible-import [COUNT [SEED]]`.
 */

import assert from 'node:assert'
import { writeFile } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { AndamioError } from '../../engine/errors.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { readAnsible } from '../../lab/commands/import-ansible/read.ts'
import { inventories, inventoryFolders } from '../../lab/commands/import-ansible/testing/inventories.ts'
import { listOf } from '../../lab/commands/import-ansible/testing/list.ts'
import { loginsOfAnsible, loginsOfImport, randomLogins } from '../support/ansible/logins.ts'
import { installAnsible, oracle } from '../support/ansible/oracle.ts'
import { figure, say } from '../support/log.ts'
import { step } from '../support/step.ts'

const [count = 300, seed = Date.now() % 100_000] = process.argv.slice(2).map(Number)

const folder = useSharedFolder()

const program = join(await installAnsible(), 'python')
for (const [kind, ending] of [
  ['INI', ''],
  ['YAML', '.yaml'],
] as const) {
  step(`${count} inventories in ${kind} are read as Ansible reads them (seed ${seed})`, async () => {
    const texts = await inventories(kind, count, seed)
    const files = texts.map((_, i) => join(folder, `${kind}-${i}${ending}`))
    await Promise.all(files.map((file, i) => writeFile(file, texts[i] ?? '')))
    await compare(kind, program, files, texts)
  })
}

step(`${count} folders are read as Ansible reads them`, async () => {
  const all = await inventoryFolders(count, seed)
  const paths = all.map((_, i) => join(folder, `folder-${i}`))
  for (const [i, files] of all.entries()) writeFiles(paths[i] ?? '', files)
  const shown = all.map(files => JSON.stringify(files, undefined, 2))
  await compare('folders', program, paths, shown)
})

step(`${count} hosts get the login that Ansible passes to ssh`, async () => {
  const logins = await randomLogins(join(folder, 'keys'), count, seed)
  const theirs = await loginsOfAnsible(program, logins)
  const [unset] = await loginsOfAnsible(program, [{}])
  const ours = loginsOfImport(logins, { ...unset, user: userInfo().username })
  const misses = logins.flatMap((vars, i) =>
    isDeepStrictEqual(ours[i], theirs[i])
      ? []
      : [[vars, ours[i], theirs[i]].map(one => JSON.stringify(one)).join('\n')],
  )
  figure('logins alike', count - misses.length, { atLeast: count }, `of ${count}`)
  assert(misses.length === 0, misses.slice(0, 3).join('\n---\n'))
})

async function compare(
  kind: string,
  python: string,
  paths: readonly string[],
  texts: readonly string[],
): Promise<void> {
  const theirs = await oracle(python, paths)
  const misses: string[] = []
  let [refused, hosts] = [0, 0]
  for (const [i, path] of paths.entries()) {
    const saw = theirs[i]
    const ours = attempt(path)
    if (saw === undefined || 'error' in saw) {
      refused += 1
      if (!('error' in ours)) misses.push(`${texts[i]}\nAnsible refuses it: ${saw?.error}`)
    } else if ('error' in ours) misses.push(`${texts[i]}\nis refused by the import: ${ours.error}`)
    else if (!isDeepStrictEqual(JSON.parse(JSON.stringify(ours)), saw))
      misses.push(`${texts[i]}\nimport  ${JSON.stringify(ours)}\nAnsible ${JSON.stringify(saw)}`)
    else hosts += Object.keys(saw.hostvars as object).length
  }
  say(`${refused} of them refused by both; ${hosts} hosts with variables in the others`)
  figure(`${kind}: read alike`, paths.length - misses.length, { atLeast: paths.length }, `of ${paths.length}`)
  assert(misses.length === 0, misses.slice(0, 3).join('\n---\n'))
}

/** Returns whether the import refuses or skips a file; Ansible must report an error then. */
function attempt(file: string): ReturnType<typeof listOf> | { error: string } {
  try {
    const [skipped] = readAnsible([file]).skipped
    return skipped ? { error: `${skipped.place} ${skipped.text}` } : listOf([file])
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    return { error: `${error.failure.place} ${error.message}` }
  }
}
