/** Finds and imports a role that an inventory or a command line names. Its code runs with the user's privileges. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { AndamioError, usageError } from '../../errors.ts'
import { assertNotMisnamed } from '../../inventory/near-names.ts'
import { enableTypeScript } from '../../process/module-hooks.mjs'
import { inStrictMode } from '../../shell/placeholder.ts'
import { expandHome } from '../../state/home.ts'
import { checkImports, checkSource } from '../../state/source-encoding.ts'
import { playbookFailure, rolePackages } from '../ending/playbook-error.ts'
import { type AnyRole, isDefinedRole } from './role.ts'

const mainFiles = ['role.mjs', 'role.js', 'role.mts', 'role.ts']

/**
 * Loads a file, a folder with a main file, or an npm package, relative to `folder`. The role runs in strict mode
 * (shell/placeholder.ts). Throws `role-invalid` (exit 64) at `place`, or at the faulty line of the role.
 */
export async function loadRole(
  name: string,
  folder: string,
  place: string,
): Promise<{ readonly role: AnyRole; readonly file: string }> {
  const invalid = (cause: string, next: string, at = place) =>
    usageError({ code: 'role-invalid', message: `The role ${name} cannot be loaded`, place: at, cause, next })
  const path = resolve(folder, expandHome(name))
  const file = findFile(path) ?? findPackage(name, folder)
  if (file === undefined && isAnsibleRole(path))
    throw invalid(
      'it is an Ansible role',
      'Rewrite it (docs/guides/from-ansible.md), or run it with ansible-playbook on the inventory of `ssh-config --ansible`.',
    )
  if (file === undefined) assertNotMisnamed(path, mainFiles)
  if (file === undefined)
    throw invalid(
      `relative to ${folder}, it is not a file, a folder with ${mainFiles.join(' or ')}, or an installed package`,
      findFile(resolve(name))
        ? `The path starts at the inventory's folder, so write ${relative(folder, resolve(name))}.`
        : 'Correct the path, or install the package.',
    )
  const { default: role } = await importUserModule(file, invalid)
  if (!isDefinedRole(role) || typeof role.name !== 'string' || typeof role.resources !== 'function')
    throw invalid('its default export is not a role', 'Write export default defineRole({ name, resources }).')
  return {
    file,
    role: {
      ...role,
      sources: (vars, view) => inStrictMode(() => role.sources?.(vars, view) ?? []),
      resources: (vars, view) => inStrictMode(() => role.resources(vars, view)),
    },
  }
}

/** Imports a role or playbook. Throws what `invalid` makes of the cause, the next step and the faulty line. */
export async function importUserModule(file: string, invalid: (cause: string, next: string, at?: string) => Error) {
  if (existsSync(file)) {
    if (readFileSync(file).includes(0))
      throw invalid('it is saved as UTF-16, which Node does not read', 'Save it as UTF-8.', file)
    checkSource(file)
  }
  if (/\.m?ts$/.test(file)) enableTypeScript()
  using _ = checkImports()
  return await import(pathToFileURL(file).href).catch((error: NodeJS.ErrnoException) => {
    if (error instanceof AndamioError) throw error
    const line =
      error instanceof SyntaxError && file.endsWith('js') ? syntaxErrorLine(file) : playbookFailure(error)?.place
    throw invalid(error.message, adviceFor(error), line)
  })
}

function findFile(path: string): string | undefined {
  if (!existsSync(path)) return undefined
  return statSync(path).isDirectory() ? mainFiles.map(name => join(path, name)).find(file => existsSync(file)) : path
}

const isAnsibleRole = (path: string): boolean =>
  ['main.yml', 'main.yaml'].some(name => existsSync(join(path, 'tasks', name)))

function findPackage(name: string, folder: string): string | undefined {
  if (/^[./~]/.test(name)) return undefined
  let file: string | undefined
  try {
    file = createRequire(join(folder, 'package.json')).resolve(name)
  } catch {
    // A package may export for `import` only.
    file = resolveImport(name, folder)
  }
  if (file !== undefined) rolePackages.add(dirname(file))
  return file
}

/** Node resolves an import only relative to the importing module, so this starts a process in `folder`. */
function resolveImport(name: string, folder: string): string | undefined {
  const args = ['--input-type=module', '--eval', `process.stdout.write(import.meta.resolve(${JSON.stringify(name)}))`]
  const { stdout } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8' })
  return stdout.startsWith('file:') ? fileURLToPath(stdout) : undefined
}

/** Node reports the line of a syntax error only if the file is its entry point. */
function syntaxErrorLine(file: string): string | undefined {
  const { stderr } = spawnSync(process.execPath, ['--check', file], { encoding: 'utf8' })
  return /^(?:file:\/\/)?(\/.+:\d+)$/m.exec(stderr)?.[1]
}

function adviceFor({ code = '', message }: NodeJS.ErrnoException): string {
  if (/^(Cannot find module|Directory import) /.test(message))
    return "Import a file by its whole name, as in './helper.ts' or './helper.mjs'."
  if (code.startsWith('ERR_REQUIRE') || message.includes('outside a module'))
    return 'Name the file .mjs or .mts, or set "type": "module" in package.json.'
  return 'Fix that file, then run the same command again.'
}
