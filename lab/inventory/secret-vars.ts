/** Decrypts the secrets that variables of an inventory name, as `{ secret: FILE.age#NAME }`. */
import { allVarsOf, type LabHosts } from '../../engine/inventory/lab.ts'
import {
  type InventoryVars,
  replaceSecrets,
  type SecretName,
  secretsIn,
  type VarsOptions,
} from '../../engine/inventory/variables.ts'
import { ageSecrets } from '../../engine/play/secrets/age-secrets.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { resolveInventoryPath } from '../../providers/static/static.ts'

/**
 * Returns the lab with a `Secret` in place of each reference. Throws `secret-unreadable` only for the roles that are
 * `played`, so that `down`, `ssh` and `--skip` need no key.
 */
export async function decryptVars(lab: LabHosts, options: VarsOptions, played: readonly string[]): Promise<LabHosts> {
  const { secretRoles = [], entryRoles = [] } = options
  const values = secretRoles.flatMap(role => allVarsOf(lab, role, entryRoles)).flatMap(vars => Object.values(vars))
  const files = new Map<string, (name: string) => Secret>()
  for (const { file } of values.flatMap(secretsIn))
    if (!files.has(file)) files.set(file, await ageSecrets(resolveInventoryPath(file, lab.file)).catch(throwOnUse))
  if (files.size === 0) return lab

  const read = ({ file, name }: SecretName, role: string): Secret | undefined => {
    try {
      return files.get(file)?.(name)
    } catch (error) {
      if (played.includes(role)) throw error
      // Another role may still read it, through `varsOf`.
      return Object.assign(new Secret(''), { reveal: throwOnUse(error) })
    }
  }
  const decryptRoleVars = (vars: InventoryVars[string], role: string): InventoryVars[string] =>
    secretRoles.includes(role) ? mapValues(vars, value => replaceSecrets(value, secret => read(secret, role))) : vars
  const roles = lab.roles?.map((entry, index) => ({
    ...entry,
    vars: decryptRoleVars(entry.vars ?? {}, entryRoles[index] ?? ''),
  }))
  return {
    ...lab,
    vars: mapValues(lab.vars, decryptRoleVars),
    hosts: lab.hosts.map(host => ({ ...host, vars: mapValues(host.vars, decryptRoleVars) })),
    ...(roles && { roles }),
  }
}

const throwOnUse = (error: unknown) => (): never => {
  throw error
}

const mapValues = <T>(record: Readonly<Record<string, T>>, map: (value: T, key: string) => T): Record<string, T> =>
  Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]))
