/** containerd's config.toml: the lab's settings, with the inventory's merged over them. */
import { readFileSync } from 'node:fs'
import { parse, stringify, TomlError, type TomlTable, type TomlValue } from 'smol-toml'
import { AndamioError } from '../../engine/errors.ts'
import { template } from '../../engine/resources/template.ts'
import { sh } from '../../engine/shell/sh.ts'
import { compatibility, images, minorOf } from '../../kube/versions.ts'
import { certsFolder } from './registries.ts'

/** Schema of the configuration file that this containerd version writes. Throws `version-unsupported`. */
export function schemaOf(version: string): number {
  const known = compatibility.containerdConfig as Readonly<Record<string, { readonly schema: number }>>
  const schema = known[minorOf(version)]?.schema
  if (schema !== undefined) return schema
  throw new AndamioError({
    code: 'version-unsupported',
    message: `The configuration schema of containerd ${version} is unknown.`,
    cause: `kube/versions.ts knows ${Object.keys(known).join(', ')}.`,
    next: 'Use one of these versions, or add the schema that `containerd config default` of that version prints.',
  })
}

/**
 * config.toml for a containerd version. Schemas 3 and 4 use the same keys for our settings; schema 2 differs. Throws
 * `TypeError` if `given` is no TOML, or changes a setting that the lab depends on.
 */
export function containerdConfig(version: string, given = ''): string {
  const schema = schemaOf(version)
  const file = new URL(schema === 2 ? './config.v2.toml' : './config.v3.toml', import.meta.url)
  const ours = String(template(file, { schema, version, sandbox: images.pause, certs: certsFolder }))
  // The manual's examples begin with the version of their schema.
  const { version: _, ...settings } = parseToml(given)
  if (Object.keys(settings).length === 0) return ours
  refuseFixedSettings(settings)
  // Schema 4 has plugins for these tables. containerd translates them in a file of schema 3, and otherwise ignores them.
  const hasServerTables = ['grpc', 'ttrpc', 'metrics', 'debug'].some(table => table in settings)
  const written = hasServerTables ? Math.min(schema, 3) : schema
  const merged = merge(parseToml(ours), { ...settings, version: BigInt(written) })
  const heading = `# Schema ${written}, of containerd ${version}, with the inventory's containerd.config.`
  return `${heading}\n${stringify(merged, { numbersAsFloat: true })}`
}

/** Integers become BigInts, so that `1` and `1.0` keep their types. */
function parseToml(text: string): TomlTable {
  try {
    return parse(text, { integersAsBigInt: true })
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const [problem] = error.message.replace('Invalid TOML document: ', '').split('\n')
    throw new TypeError(`line ${error.line} of config is not valid TOML: ${problem}`)
  }
}

const isTable = (value: TomlValue | undefined): value is TomlTable =>
  typeof value === 'object' && !Array.isArray(value) && !(value instanceof Date)

/** Tables are merged key by key; any other value replaces ours. */
function merge(ours: TomlTable, given: TomlTable): TomlTable {
  const merged = Object.entries(given).map(([key, value]) => {
    const own = ours[key]
    return [key, isTable(own) && isTable(value) ? merge(own, value) : value]
  })
  return { ...ours, ...Object.fromEntries(merged) }
}

const imagePlugin = ['plugins', 'io.containerd.cri.v1.images']
const oldPlugin = ['plugins', 'io.containerd.grpc.v1.cri']
const useUpstream = 'set mirrors and logins in upstream.registries'
const useRuntimePlugin = "containerd 2 reads it below plugins.'io.containerd.cri.v1.runtime'"
const socket = '/run/containerd/containerd.sock'

/** Keys, the only value that they may have, and what to do instead. */
const fixedSettings: readonly (readonly [readonly string[], string | undefined, string])[] = [
  [['root'], '/var/lib/containerd', 'to use another disk, mount it at /var/lib/containerd'],
  [['state'], '/run/containerd', 'running containers would be lost'],
  [['grpc', 'address'], socket, `the kubelet connects to ${socket}`],
  [['plugins', 'io.containerd.server.v1.grpc', 'address'], socket, `the kubelet connects to ${socket}`],
  [[...imagePlugin, 'registry', 'config_path'], certsFolder, useUpstream],
  [[...imagePlugin, 'registry', 'mirrors'], undefined, useUpstream],
  [[...oldPlugin, 'registry'], undefined, useUpstream],
  [[...oldPlugin, 'containerd'], undefined, useRuntimePlugin],
]

function refuseFixedSettings(settings: TomlTable): void {
  for (const [keys, allowed, advice] of fixedSettings) {
    const value = keys.reduce<TomlValue | undefined>(
      (table, key) => (isTable(table) ? table[key] : undefined),
      settings,
    )
    const name = keys.map(key => (key.includes('.') ? `'${key}'` : key)).join('.')
    if (value !== undefined && value !== allowed) throw new TypeError(`config cannot set ${name}: ${advice}`)
  }
}

/** Shell script that fails unless containerd starts with `$file`, which has this text, and uses all of it. */
export function trialScript(config: string): string {
  const plugins = ['io.containerd.grpc.v1.cri', ...Object.keys(parseToml(config).plugins ?? {})]
  return `${sh`plugins=${plugins.join(' ')}`}\n${readFileSync(new URL('./trial.sh', import.meta.url), 'utf8')}`
}

/** The schema in which a configuration is written. */
export const schemaIn = (config: string): number => Number(parseToml(config).version)
