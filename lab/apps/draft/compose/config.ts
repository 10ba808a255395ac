/** Reads a Compose project through `docker compose config`, which merges, validates and normalizes its files. */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { lastLines } from '../../../../engine/connection/failures.ts'
import { type AndamioError, usageError } from '../../../../engine/errors.ts'
import { assertNotMisnamed, findMisnamed, misnamedError } from '../../../../engine/inventory/near-names.ts'
import { quote } from '../../../../engine/shell/quote.ts'
import { redact } from '../../../../engine/shell/redact.ts'
import { readAtMost, toText } from '../../../../engine/state/text-file.ts'
import { secretsOf } from '../../../../kube/manifest/passwords.ts'
import { readText } from '../../../../kube/manifest/read/files.ts'
import { showPath, visitLeaves } from '../../../../kube/manifest/read/parsed.ts'
import { assertInSubmission, submissionFolder, tryRenderer } from '../../../../kube/manifest/read/submission.ts'
import { findHiddenCause } from '../../../../kube/manifest/read/syntax.ts'
import { readDocuments, readOrEmpty } from '../../read/declared-builds.ts'
import { findExample, readEnvFile } from '../../read/env-file.ts'
import { composeNames, composeOverrideNames } from '../../read/misnamed-files.ts'
import { listProjectFiles } from '../../read/project.ts'

type ByName<T> = Readonly<Record<string, T>>

export interface Port {
  readonly target: number
  readonly protocol: string
  readonly published?: string
  readonly host_ip?: string
}

export interface Mount {
  readonly type: string
  readonly source?: string
  readonly target: string
  readonly read_only?: boolean
  readonly volume?: { readonly subpath?: string }
}

export interface ResourceQuantities {
  readonly cpus?: number | string | undefined
  /** Bytes. */
  readonly memory?: string | undefined
}

type EnvFile = { readonly path: string; readonly required?: boolean }
type FileUse = { readonly source: string; readonly target?: string }

/** The fields of the Compose Specification that are converted, in their long forms. A literal `$` is `$$`. */
export interface Service {
  readonly image?: string
  readonly build?: {
    readonly context: string
    readonly dockerfile?: string
    readonly target?: string
    readonly args?: ByName<string | null>
  }
  readonly entrypoint?: readonly string[] | null
  readonly command?: readonly string[] | null
  readonly environment?: ByName<string | null>
  readonly env_file?: readonly EnvFile[]
  readonly ports?: readonly Port[]
  readonly expose?: readonly string[]
  readonly container_name?: string
  readonly hostname?: string
  readonly links?: readonly string[]
  readonly networks?: ByName<{ readonly aliases?: readonly string[] } | null>
  readonly volumes?: readonly Mount[]
  readonly tmpfs?: readonly string[]
  readonly shm_size?: string
  readonly secrets?: readonly FileUse[]
  readonly configs?: readonly FileUse[]
  readonly depends_on?: ByName<{ readonly condition: string }>
  readonly healthcheck?: {
    readonly test?: readonly string[]
    readonly interval?: string
    readonly timeout?: string
    readonly retries?: number
    readonly disable?: boolean
  }
  readonly deploy?: {
    readonly replicas?: number
    readonly resources?: { readonly limits?: ResourceQuantities; readonly reservations?: ResourceQuantities }
  }
  readonly scale?: number
  readonly cpus?: number
  readonly mem_limit?: string
  readonly mem_reservation?: string
  readonly restart?: string
  readonly profiles?: readonly string[]
  readonly stop_grace_period?: string
  readonly working_dir?: string
  readonly user?: string
  readonly cap_add?: readonly string[]
  readonly cap_drop?: readonly string[]
  readonly read_only?: boolean
  readonly stdin_open?: boolean
  readonly tty?: boolean
}

export interface ComposeProject {
  readonly file: string
  /** The `.env` beside the Compose file, which may not exist. */
  readonly envFile: string
  readonly services: ByName<Service>
  readonly volumes?: ByName<{ readonly external?: boolean; readonly driver_opts?: object }>
  readonly secrets?: ByName<{ readonly file?: string }>
  readonly configs?: ByName<{ readonly file?: string }>
  /** What the user has said of services whose programs may end. */
  readonly runs?: ReadonlyMap<string, 'always' | 'once' | 'never'>
  /** Services that only a profile starts. */
  readonly inactive: readonly string[]
  /** Unset container variables that were replaced by their defaults. */
  readonly defaulted: readonly string[]
  /** Shell variables whose values are written into the manifests or the inventory. */
  readonly fromShell: readonly string[]
}

const listComposeFiles = (root: string): readonly string[] =>
  listProjectFiles(root).filter(file => /^(docker-)?compose([.-].+)?\.ya?ml$/.test(basename(file)))

/** The project's topmost Compose file and its override file, or those that `COMPOSE_FILE` names. */
export function findComposeFiles(root: string): readonly string[] {
  if (process.env.COMPOSE_FILE) return process.env.COMPOSE_FILE.split(':').map(file => resolve(root, file))
  const all = listComposeFiles(root)
  const usual = composeNames.flatMap(name => all.filter(file => basename(file) === name))
  const found = usual.length > 0 ? usual : all
  const depthOf = (file: string) => file.split('/').length
  const [first, ...others] = found.filter(file => found.every(other => depthOf(file) <= depthOf(other)))
  if (!first) return []
  if (others.some(other => usual.length === 0 || dirname(other) !== dirname(first)))
    throw usageError({
      code: 'app-ambiguous',
      message: 'The project has no manifests, and several Compose files',
      place: showPath(root),
      cause: [first, ...others].map(file => relative(root, file)).join(', '),
      next: `Choose one, by running the command with COMPOSE_FILE=${quote(relative(root, first))} before it.`,
    })
  const override = composeOverrideNames.map(name => join(dirname(first), name)).find(existsSync)
  // The conversion is written once, so a warning would come too late.
  assertNotMisnamed(dirname(first), composeOverrideNames)
  return override && override !== first ? [first, override] : [first]
}

/** Stands for the value of a variable in Compose's output, so that no password gets into a manifest. */
const placeholderOf = (variable: string): string => `«${variable}»`
export const placeholders = /«(\w+)»/g

/** The fields that get placeholders. Compose must know the values in all others, such as ports and paths. */
const deferredField = /^services\/[^/]+\/(environment|command|entrypoint|healthcheck\/test|build\/args)\b/
/** Variables that also configure Compose itself. */
const composeVariable = /^(PATH|HOME|PWD|DOCKER_(HOST|CONFIG|CONTEXT)|COMPOSE_\w+)$/

interface Model extends Pick<ComposeProject, 'services'> {
  /** From `detachEnvFiles`. */
  readonly 'x-env-files'?: ByName<readonly EnvFile[]>
}

export async function readCompose(files: readonly string[]): Promise<ComposeProject> {
  const [file = ''] = files
  const cwd = dirname(file)
  for (const each of files) assertSmall(each)
  const envFile = join(cwd, '.env')
  const misnamed = findMisnamed(cwd, ['.env'])
  // A file `env` is often a template, or a script.
  if (misnamed && basename(misnamed.path) !== 'env') throw misnamedError(misnamed)
  const fromFile = existsSync(envFile) ? readEnvFile(envFile) : {}
  const [program = '', ...command] = await findCompose(file)
  const config = (paths: readonly string[], flags: readonly string[], env: ByName<string> = {}) =>
    tryRenderer(program, [...command, ...paths.map(path => `--file=${path}`), 'config', '--format=json', ...flags], {
      timeoutSeconds: 60,
      cwd,
      inputs: paths,
      env: { ...env, PWD: cwd },
    })
  const first = await config(files, ['--no-interpolate', '--no-path-resolution', '--no-env-resolution'])
  if (first.code !== 0) throw composeError(file, first.stderr)
  const uninterpolated: Model = JSON.parse(first.stdout)
  const values = { ...fromFile, ...process.env }
  const { substitutes, needed, defaulted, withheld, revealed } = classifyVariables(
    uninterpolated,
    listPassThroughVariables(uninterpolated, files),
    values,
  )
  const { code, stdout, stderr } = await detachEnvFiles(uninterpolated, last =>
    config([...files, last], [], substitutes),
  )
  const unset = [...needed].filter(([name]) =>
    new RegExp(`"${name}\\\\?" variable is not set|variable ${name} is missing`).test(stderr),
  )
  if (unset[0])
    throw usageError({
      code: 'compose-invalid',
      message: `The Compose file needs ${unset.map(([name, field]) => `${name} for ${field}`).join(', ')}, and nothing sets ${unset.length > 1 ? 'them' : 'it'}`,
      place: showPath(file),
      next: `Add ${unset[0][0]}=VALUE to ${showPath(envFile)}${mentionExample(envFile)}, and run the command again.`,
    })
  if (code !== 0)
    throw composeError(
      file,
      redact(
        stderr,
        Object.entries(fromFile).flatMap(entry => secretsOf(...entry)),
      ),
    )
  const model: Model = JSON.parse(stdout, (key, value) => (value === '' && withheld.has(key) ? null : value))
  const services = Object.entries(model.services ?? {}).map(([key, service]) => {
    const env_file = (model['x-env-files']?.[key] ?? []).map(({ path, ...options }) => ({
      ...options,
      path: resolve(cwd, path.replace(/^~(?=\/)/, homedir())),
    }))
    return [key, { ...service, env_file }]
  })
  if (services.length === 0) throw noServiceError(file, uninterpolated, envFile)
  const project: ComposeProject = {
    ...model,
    services: Object.fromEntries(services),
    file,
    envFile,
    defaulted,
    fromShell: revealed.filter(name => name !== 'PWD' && process.env[name]),
    inactive: Object.keys(uninterpolated.services).filter(name => !model.services[name]),
  }
  for (const path of listReadPaths(project)) assertInSubmission(resolve(cwd, path))
  return project
}

function assertSmall(file: string): void {
  if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) <= 2 ** 20) return
  throw usageError({
    code: 'compose-invalid',
    message: 'The Compose file is larger than 1 MiB',
    place: showPath(file),
    next: 'Move embedded data into files of their own.',
  })
}

/** The files and folders that the conversion reads. */
const listReadPaths = ({ services, secrets = {}, configs = {} }: ComposeProject): readonly string[] => [
  ...Object.values(services).flatMap(({ build, env_file = [] }) => [
    ...(build ? [build.context, resolve(build.context, build.dockerfile ?? '')] : []),
    ...env_file.map(({ path }) => path),
  ]),
  ...[...Object.values(secrets), ...Object.values(configs)].flatMap(({ file }) => file ?? []),
]

/**
 * Calls `use` with an override file that moves every `env_file` into an extension, where Compose expands the variables
 * in the paths and reads no file. Compose 2 would put the values into `environment`, even with `--no-env-resolution`.
 */
async function detachEnvFiles<T>({ services = {} }: Model, use: (override: string) => Promise<T>): Promise<T> {
  const lists = Object.entries(services).flatMap(([key, { env_file }]) => (env_file ? [[key, env_file] as const] : []))
  const resets = lists.map(([key]) => `${JSON.stringify(key)}: { env_file: !reset [] }`)
  const folder = await mkdtemp(join(tmpdir(), 'andamio-compose-'))
  const override = join(folder, 'override.yaml')
  try {
    await writeFile(
      override,
      `x-env-files: ${JSON.stringify(Object.fromEntries(lists))}\nservices: { ${resets.join(', ')} }\n`,
    )
    return await use(override)
  } finally {
    await rm(folder, { recursive: true })
  }
}

/** ` (see .env.example)`, if the project has such a file. */
export function mentionExample(envFile: string): string {
  const example = findExample(envFile)
  return example ? ` (see ${showPath(example)})` : ''
}

/** Labels and logging are not converted. */
const unusedField = /^x-|^(configs|secrets)\/[^/]+\/content|^services\/[^/]+\/(labels|logging|x-)/

/**
 * A variable listed without a value inherits its value from the shell. Compose's output omits such names under `args`
 * and in included files, so the project's files are searched too.
 */
function listPassThroughVariables(uninterpolated: Model, files: readonly string[]): readonly string[] {
  const others = listProjectFiles(dirname(files[0] ?? '')).filter(
    file => /\.ya?ml$/.test(file) && /^services:/m.test(readOrEmpty(file)),
  )
  const names: string[] = []
  visitLeaves([uninterpolated, ...[...files, ...others].flatMap(readDocuments)], (leaf, path) => {
    const name = String(typeof path.at(-1) === 'number' ? leaf : leaf === null ? path.at(-1) : '')
    if (/^(environment|args)$/.test(String(path.at(-2))) && /^\w+$/.test(name)) names.push(name)
  })
  return names
}

interface Variables {
  /** The values that Compose gets in place of the real ones. */
  readonly substitutes: ByName<string>
  /** Variables whose real values Compose needs, each with a field that uses it. */
  readonly needed: ReadonlyMap<string, string>
  readonly defaulted: readonly string[]
  /** Unset variables that a container would inherit. */
  readonly withheld: ReadonlySet<string>
  /** Variables that get no placeholder. */
  readonly revealed: readonly string[]
}

/** A variable that only containers read is deferred: the pod reads it from a Secret, unless its default applies. */
function classifyVariables(
  model: object,
  passThrough: readonly string[],
  values: ByName<string | undefined>,
): Variables {
  const deferred = new Set(passThrough.filter(name => values[name]))
  const withheld = new Set(passThrough.filter(name => values[name] === undefined))
  const [needed, defaulted] = [new Map<string, string>(), new Map<string, string>()]
  visitLeaves(model, (leaf, path) => {
    const field = path.join('/')
    if (unusedField.test(field)) return
    for (const [, name, operator] of String(leaf).matchAll(/\$\$|\$\{?([a-z_]\w*)(?:(?<=\{\w+)(:?[-+]))?/gi)) {
      if (!name) continue
      // Shells do not export UID, and a container can do without its `user`.
      if (/^services\/[^/]+\/user$/.test(field) && !values[name] && !operator) deferred.add(name)
      else if (!deferredField.test(field)) needed.set(name, path.slice(0, 3).join('.'))
      else if (values[name] || !operator) deferred.add(name)
      else defaulted.set(name, operator)
    }
  })
  // Compose would find values for these in further files, such as the `.env` of an included project.
  const emptied = [...withheld, ...defaulted.keys()].filter(name => defaulted.get(name)?.startsWith(':') ?? true)
  const substitutes = [...emptied.map(name => [name, '']), ...[...deferred].map(name => [name, placeholderOf(name)])]
  return {
    substitutes: Object.fromEntries(
      substitutes.filter(([name = '']) => !needed.has(name) && !composeVariable.test(name)),
    ),
    needed,
    defaulted: [...defaulted.keys()].filter(name => !deferred.has(name)),
    withheld,
    revealed: [...new Set([...needed.keys(), ...[...deferred].filter(name => composeVariable.test(name))])],
  }
}

const installGuide = 'https://docs.docker.com/compose/install/'

/** For a submission, `docker` sees neither the user's plugins nor those outside of /usr. They also run alone. */
const listPlugins = (): readonly string[] =>
  [
    process.env.DOCKER_CONFIG ?? join(homedir(), '.docker'),
    ...['/usr/local/lib', '/usr/lib', '/snap/docker/current/usr/libexec'].map(folder => join(folder, 'docker')),
  ].map(folder => join(folder, 'cli-plugins/docker-compose'))

/** `config` needs no Docker daemon. */
async function findCompose(file: string): Promise<readonly string[]> {
  const plugins = submissionFolder() ? listPlugins().map(plugin => [plugin]) : []
  for (const [program = '', ...args] of [['docker-compose'], ...plugins, ['docker', 'compose']]) {
    const { stdout } = await tryRenderer(program, [...args, 'config', '--help'], { timeoutSeconds: 30 })
    if (stdout.includes('--no-env-resolution')) return [program, ...args]
  }
  throw usageError({
    code: 'tool-missing',
    message: 'Converting the Compose file needs Docker Compose, which is missing or too old',
    place: showPath(file),
    cause: 'Neither `docker compose` nor `docker-compose` has `config --no-env-resolution`.',
    next: `Install a current one: ${installGuide}. Docker itself need not run.`,
  })
}

/** Compose's own message would quote the values. */
function envFileError(file: string, line: string | undefined): AndamioError {
  const isUtf16 = readAtMost(file, 4).includes(0)
  return usageError({
    code: 'compose-invalid',
    message: `Docker Compose cannot read this env file${isUtf16 ? ', because it is saved as UTF-16' : ''}`,
    place: showPath(file) + (line && !isUtf16 ? `:${line}` : ''),
    next: isUtf16
      ? 'Save it as UTF-8, and run the command again.'
      : 'Write NAME=value on each line, close every quote, and put a value with a literal $ in single quotes.',
  })
}

function composeError(file: string, stderr: string): AndamioError {
  const [, envFile, line] = /failed to read (\/.*?): (?:line (\d+):)?/.exec(stderr) ?? []
  if (envFile && existsSync(envFile)) return envFileError(envFile, line)
  // Throws for a file in another encoding.
  if (stderr.includes('UTF-8'))
    for (const each of listComposeFiles(dirname(file))) toText(readFileSync(each), showPath(each))
  const [, volume] = /invalid spec: (.*\$\{\w+:[-+?].*): too many colons/.exec(stderr) ?? []
  if (volume)
    return usageError({
      code: 'tool-too-old',
      message: `Converting the volume ${volume} needs Docker Compose 5`,
      place: showPath(file),
      cause: 'Compose 2 takes the colon in the variable for a separator.',
      next: `Write the path without the variable, or install Compose 5: ${installGuide}`,
    })
  const hidden = findHiddenCause(readOrEmpty(file))
  return usageError({
    code: 'compose-invalid',
    message: 'Docker Compose cannot read the project',
    place: showPath(file),
    ...(hidden && { cause: hidden.message }),
    stderr: lastLines(stderr.replace(/^.*level=warning.*\n/gm, '')),
    next: hidden?.next ?? 'Correct the file until `docker compose config` accepts it, and run the command again.',
  })
}

function noServiceError(file: string, { services = {} }: Model, envFile: string): AndamioError {
  const profiles = [...new Set(Object.values(services).flatMap(({ profiles = [] }) => profiles))]
  if (!profiles[0]) return composeError(file, 'the file has no service')
  const example = existsSync(envFile) ? undefined : findExample(envFile)
  return usageError({
    code: 'compose-invalid',
    message: 'Every service of the Compose file has a profile, and no profile is selected',
    mayWorkElsewhere: true,
    place: showPath(file),
    cause: `The profiles are ${profiles.join(', ')}.`,
    next:
      example && /^(export )?COMPOSE_PROFILES=/m.test(readText(example))
        ? `Copy ${showPath(example)}, which selects profiles, to ${showPath(envFile)}, and run the command again.`
        : `Choose one, or several with commas, by running the command with COMPOSE_PROFILES=${quote(profiles[0])} before it.`,
  })
}
