/** Reads a Compose project through `docker compose config`, which merges, validates and normalizes its files. */
import { existsSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { lastLines } from '../../../engine/connection/failures.ts'
import { type AndamioError, usageError } from '../../../engine/errors.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { askTool } from '../../../kube/images/tool.ts'
import { showPath, visitLeaves } from '../../../kube/manifest/read/reading.ts'
import { readEnvFile } from '../env-file.ts'
import { listProject } from '../project.ts'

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

export interface Amounts {
  readonly cpus?: number | string | undefined
  /** Bytes. */
  readonly memory?: string | undefined
}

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
  readonly env_file?: readonly (string | { readonly path: string; readonly required?: boolean })[]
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
    readonly resources?: { readonly limits?: Amounts; readonly reservations?: Amounts }
  }
  readonly scale?: number
  readonly cpus?: number
  readonly mem_limit?: string
  readonly mem_reservation?: string
  readonly restart?: string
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
  /** The `.env` beside it, which may not exist. */
  readonly envFile: string
  readonly services: ByName<Service>
  readonly volumes?: ByName<{ readonly external?: boolean; readonly driver_opts?: object }>
  readonly secrets?: ByName<{ readonly file?: string }>
  readonly configs?: ByName<{ readonly file?: string }>
  /** Services that only a profile starts. */
  readonly inactive: readonly string[]
  /** Unset variables of containers, whose defaults have taken their place. */
  readonly defaulted: readonly string[]
}

/** In the order in which Compose prefers them. */
const fileNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml']

/** The project's topmost Compose file and its override file, or those that `COMPOSE_FILE` names. */
export function findComposeFiles(root: string): readonly string[] {
  if (process.env.COMPOSE_FILE) return process.env.COMPOSE_FILE.split(':').map(file => resolve(root, file))
  const all = listProject(root).filter(file => /^(docker-)?compose([.-].+)?\.ya?ml$/.test(basename(file)))
  const usual = fileNames.flatMap(name => all.filter(file => basename(file) === name))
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
  const override = fileNames.map(name => join(dirname(first), name.replace('.', '.override.'))).find(existsSync)
  return override && override !== first ? [first, override] : [first]
}

/** Stands for the value of a variable in Compose's output, so that no password gets into a manifest. */
const placeholderOf = (variable: string): string => `«${variable}»`
export const placeholders = /«(\w+)»/g

/** The fields that get placeholders. Compose must know the values in all others, such as ports and paths. */
const deferredField = /^services\/[^/]+\/(environment|command|entrypoint|healthcheck\/test|build\/args)\b/
/** These also steer Compose itself. */
const ownVariable = /^(PATH|HOME|PWD|DOCKER_(HOST|CONFIG|CONTEXT)|COMPOSE_\w+)$/

export async function readCompose(files: readonly string[]): Promise<ComposeProject> {
  const [file = ''] = files
  const cwd = dirname(file)
  const envFile = join(cwd, '.env')
  const [program = '', ...command] = await findCompose(file)
  const config = async (flags: readonly string[], env: ByName<string> = {}) => {
    const args = [
      ...command,
      ...files.map(path => `--file=${path}`),
      'config',
      '--format=json',
      '--no-env-resolution',
      ...flags,
    ]
    const { code, stdout, stderr } = await askTool(program, args, {
      timeoutSeconds: 60,
      cwd,
      env: { ...env, PWD: cwd },
    })
    return { stderr, model: code === 0 ? (JSON.parse(stdout) as Pick<ComposeProject, 'services'>) : undefined }
  }
  const values = { ...(existsSync(envFile) && readEnvFile(envFile)), ...process.env }
  const written = await config(['--no-interpolate'])
  if (!written.model) throw refused(file, written.stderr)
  const { deferred, needed, defaulted } = sortVariables(written.model, values)
  const { model, stderr } = await config([], Object.fromEntries(deferred.map(name => [name, placeholderOf(name)])))
  const unset = needed.filter(name =>
    new RegExp(`"${name}\\\\?" variable is not set|variable ${name} is missing`).test(stderr),
  )
  if (unset.length > 0)
    throw usageError({
      code: 'compose-invalid',
      message: `The Compose file needs ${unset.join(', ')} for ports, images or paths, and nothing sets ${unset.length > 1 ? 'them' : 'it'}`,
      place: showPath(file),
      next: `Add ${unset[0]}=VALUE to ${showPath(envFile)}${mentionExample(envFile)}, and run the command again.`,
    })
  if (!model || Object.keys(model.services ?? {}).length === 0)
    throw refused(file, model ? 'no service selected' : stderr)
  return {
    ...model,
    file,
    envFile,
    defaulted,
    inactive: Object.keys(written.model.services).filter(name => !model.services[name]),
  }
}

/** ` (see .env.example)`, if the project has such a file. */
export function mentionExample(envFile: string): string {
  const example = ['example', 'sample', 'template', 'dist'].map(suffix => `${envFile}.${suffix}`).find(existsSync)
  return example ? ` (see ${showPath(example)})` : ''
}

/** Labels and logging are not converted. */
const unusedField = /^x-|^(configs|secrets)\/[^/]+\/content|^services\/[^/]+\/(labels|logging|x-)/

/** Variables are `deferred` to the cluster if only containers read them, unless a default takes their place. */
function sortVariables(
  model: object,
  values: ByName<string | undefined>,
): Record<'deferred' | 'needed' | 'defaulted', string[]> {
  const [deferred, needed, defaulted] = [new Set<string>(), new Set<string>(), new Set<string>()]
  visitLeaves(model, (leaf, path) => {
    const field = path.join('/')
    if (unusedField.test(field)) return
    for (const [, name, hasDefault] of String(leaf).matchAll(/\$\$|\$\{?([a-z_]\w*)(?:(?<=\{\w+)(:?[-+]))?/gi)) {
      if (!name) continue
      if (!deferredField.test(field)) needed.add(name)
      else if (values[name] || !hasDefault) deferred.add(name)
      else defaulted.add(name)
    }
    // A name without a value passes that variable on.
    const passedOn = String(typeof path.at(-1) === 'number' ? leaf : leaf === null && path.at(-1))
    if (/\/(environment|args)\/[^/]+$/.test(field) && values[passedOn]) deferred.add(passedOn)
  })
  return {
    needed: [...needed],
    defaulted: [...defaulted].filter(name => !deferred.has(name)),
    deferred: [...deferred].filter(name => !needed.has(name) && !ownVariable.test(name)),
  }
}

/** `config` needs no Docker daemon. */
async function findCompose(file: string): Promise<readonly string[]> {
  for (const [program = '', ...args] of [['docker-compose'], ['docker', 'compose']]) {
    const { stdout } = await askTool(program, [...args, 'config', '--help'], { timeoutSeconds: 30 })
    if (stdout.includes('--no-env-resolution')) return [program, ...args]
  }
  throw usageError({
    code: 'tool-missing',
    message: 'Converting the Compose file needs Docker Compose, which is missing or too old',
    place: showPath(file),
    cause: 'Neither `docker compose` nor `docker-compose` has `config --no-env-resolution`.',
    next: 'Install a current one: https://docs.docker.com/compose/install/. Docker itself need not run.',
  })
}

const refused = (file: string, stderr: string): AndamioError =>
  usageError({
    code: 'compose-invalid',
    message: 'Docker Compose cannot read the project',
    place: showPath(file),
    stderr: lastLines(stderr.replace(/^.*level=warning.*\n/gm, '')),
    next: 'Correct the file until `docker compose config` accepts it, and run the command again.',
  })
