import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { Argument } from 'commander'
import { exitCode, fileUnwritable, usageError } from '../engine/errors.ts'
import { calledAs } from '../engine/inventory/called-as.mjs'
import { builtInNames } from '../lab/inventory/own-roles.ts'
import { runScript, scriptCommand } from './program.ts'

const about = { examples: ['role web    write roles/web/role.mjs'], exits: [0, 64] } as const

/** Main program of scripts/new.mjs. Returns its exit status. */
export function newRoleProgram(args: readonly string[]): Promise<number> {
  const program = scriptCommand('new', 'It has a configuration file, and a service that restarts when that changes.')
    .addArgument(new Argument('<kind>', 'what to write').choices(['role']))
    .argument('<name>', 'name of the role')
  return runScript(program, about, args, async () => {
    const [, name = ''] = program.args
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
    try {
      mkdirSync(folder, { recursive: true })
      for (const file of ['role.mjs', 'example.service']) {
        const source = readFileSync(new URL(`new-role/${file}.in`, import.meta.url), 'utf8')
        writeFileSync(resolve(folder, file), source.replaceAll('NAME', name))
      }
    } catch (error) {
      throw fileUnwritable(folder, error)
    }
    process.stdout.write(`Wrote ${folder}/role.mjs and ${folder}/example.service.

Try it on a scratch host:
  ${calledAs('test')} ${folder}
To have \`up\` apply it, add to your inventory:
  roles:
    - { role: ./${folder}, on: all }
`)
    return exitCode.done
  })
}
