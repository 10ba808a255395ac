import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import { findProjectInstallation } from '../../../engine/process/installation.mjs'
import { createFiles } from '../../../engine/state/atomic.ts'
import { builtInNames } from '../../inventory/own-roles.ts'

export function writeRole(name: string): ExitCode {
  const folder = `roles/${name}`
  if (!/^[a-z][a-z0-9-]{0,39}$/.test(name))
    throw usageError({
      message: `${name} is not a valid role name`,
      next: 'Use lower-case letters, digits and hyphens, as in web-server.',
    })
  if (builtInNames.includes(name))
    throw usageError({
      message: `The name ${name} is taken by a built-in role`,
      next: `Choose another, such as my-${name}.`,
    })
  if (existsSync(folder))
    throw usageError({ message: `${folder} exists already`, next: 'Choose another name, or remove it.' })
  const sourceOf = (file: string) => readFileSync(new URL(`role/${file}.in`, import.meta.url), 'utf8')
  const files = ['role.mjs', 'example.service']
  createFiles([
    ...files.map(file => [`${folder}/${file}`, sourceOf(file).replaceAll('NAME', name)] as const),
    ...(findProjectInstallation(process.cwd()) ? [] : [[`${folder}/jsconfig.json`, editorSettings(folder)] as const]),
  ])
  process.stdout.write(`Wrote ${folder}/role.mjs and ${folder}/example.service.

Try it on a scratch host:
  ${calledAs('test')} ${folder}
To have \`up\` apply it, add this to an inventory in this folder, such as andamio.yaml:
  roles:
    - { role: ./${folder}, on: all }
`)
  return exitCode.done
}

/** Without a node_modules, an editor finds andamio's types only by their path. */
function editorSettings(folder: string): string {
  const types = relative(folder, fileURLToPath(new URL('../../../playbooks/lib/index.d.mts', import.meta.url)))
  const compilerOptions = { module: 'nodenext', target: 'esnext', paths: { andamio: [types] } }
  return `${JSON.stringify({ compilerOptions }, null, 2)}\n`
}
