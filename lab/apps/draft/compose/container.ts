/** Converts the command, the environment, the health check and the limits of a Compose service. */
import { existsSync } from 'node:fs'
import { quote } from '../../../../engine/shell/quote.ts'
import type { Container, EnvVar, Probe, SecurityContext } from '../../../../kube/api/schema.ts'
import { showPath } from '../../../../kube/manifest/read/parsed.ts'
import { readEnvFile } from '../../read/env-file.ts'
import { mentionExample, placeholders, type ResourceQuantities, type Service } from './config.ts'
import { renameHosts } from './network.ts'
import type { ServiceContext } from './scope.ts'

/** Drops the fields that are undefined or empty. */
export const compact = <T extends object>(fields: { readonly [K in keyof T]: T[K] | undefined }): T =>
  Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined && !/^(\[\]|\{\})$/.test(JSON.stringify(value))),
  ) as T

export const unescapeDollars = (text: string): string => text.replaceAll('$$', '$')

export function convertContainer(scope: ServiceContext, image: string): Container {
  const { service, name } = scope
  const { env, envNameOf } = convertVariables(scope)
  // Kubernetes also reads `$$` as `$`, but needs that only before `(` and `$`.
  const convert = (text: string, variable?: string): string =>
    renameHosts(text, scope, variable)
      .replace(/\$\$(?=(.?))/gs, (escaped, next) => (/[($«]/.test(next) ? escaped : '$'))
      .replace(placeholders, (_, key) => `$(${envNameOf(key)})`)
  const literals = Object.entries(service.environment ?? {}).flatMap(([name, value]) =>
    value === null || env.some(other => other.name === name) ? [] : { name, value: convert(value, name) },
  )
  const [entrypoint, command] = [service.entrypoint, service.command].map(words => words?.map(word => convert(word)))
  const clearsEntrypoint = entrypoint?.join('') === ''
  return compact<Container>({
    name,
    image,
    command: clearsEntrypoint ? command : entrypoint,
    args: clearsEntrypoint ? undefined : command,
    workingDir: service.working_dir,
    envFrom: listEnvFiles(service).map(file => ({ secretRef: { name: supplyEnvFile(scope, file) } })),
    env: [...env, ...literals],
    readinessProbe: convertHealthCheck(scope, envNameOf) ?? probePort(service),
    resources: convertResources(service),
    securityContext: convertSecurity(scope),
    stdin: service.stdin_open,
    tty: service.tty,
  })
}

const listEnvFiles = ({ env_file = [] }: Service): readonly string[] =>
  env_file.filter(({ path, required = true }) => required || existsSync(path)).map(({ path }) => path)

/** Reads each variable with a placeholder from the `.env` Secret. `envNameOf` gives its name in the container. */
function convertVariables(scope: ServiceContext): { env: readonly EnvVar[]; envNameOf(key: string): string } {
  const { environment = {}, command, entrypoint, healthcheck } = scope.service
  const uses = [...JSON.stringify([environment, command, entrypoint, healthcheck]).matchAll(placeholders)]
  const envNames = new Map(
    uses.map(([placeholder, key = '']) => {
      const names = Object.keys(environment).filter(name => environment[name] === placeholder)
      return [key, names.length > 0 ? names : [`DOTENV_${key}`]]
    }),
  )
  const secret = envNames.size > 0 ? supplyEnvFile(scope, scope.project.envFile, [...envNames.keys()]) : ''
  return {
    env: [...envNames].flatMap(([key, names]) =>
      names.map(name => ({ name, valueFrom: { secretKeyRef: { name: secret, key } } })),
    ),
    envNameOf: key => envNames.get(key)?.[0] ?? key,
  }
}

/** Returns the name of the file's Secret, and warns of missing values. `keys` are those in use. */
function supplyEnvFile(scope: ServiceContext, file: string, keys?: readonly string[]): string {
  const values = existsSync(file) ? readEnvFile(file, { folder: scope.root }) : undefined
  if (!values && !keys) scope.warn(`create ${showPath(file)}${mentionExample(file)}`)
  const unset = keys?.filter(key => values?.[key] === undefined) ?? []
  if (unset.length > 0)
    scope.warn(`set ${unset.join(', ')} in ${showPath(file)}${mentionExample(file)}; a value may be empty`)
  return scope.addSecretOrConfigMap('secrets', file, { envFile: [file] })
}

const secondsPer: Readonly<Record<string, number>> = { h: 3600, m: 60, s: 1, ms: 0.001 }

/** `1m30s` -> 90; at least 1. */
export function secondsOf(duration: string): number {
  const parts = [...duration.matchAll(/([\d.]+)(\D+)/g)].map(
    ([, count, unit = '']) => Number(count) * (secondsPer[unit] ?? 0),
  )
  return Math.max(1, Math.ceil(parts.reduce((sum, seconds) => sum + seconds, 0)))
}

/** Compose does not restart an unhealthy container, so there is no liveness probe. */
function convertHealthCheck(scope: ServiceContext, envNameOf: (key: string) => string): Probe | undefined {
  const { test = [], interval = '30s', timeout = '30s', retries, disable } = scope.service.healthcheck ?? {}
  const [form, ...words] = test.map(word => unescapeDollars(renameHosts(word, scope)))
  if (disable || !form?.startsWith('CMD')) return undefined
  // The kubelet does not put the values of Secrets into a probe's command, so a shell does.
  const script = (form === 'CMD' ? words.map(quote) : words).join(' ')
  const expanded = script.replace(/'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^'"\\]+/gs, part =>
    part.replace(placeholders, (_, key) => (part.startsWith("'") ? `'"$${envNameOf(key)}"'` : `\${${envNameOf(key)}}`)),
  )
  return compact<Probe>({
    exec: { command: form === 'CMD' && expanded === script ? words : ['sh', '-c', expanded] },
    periodSeconds: Math.min(secondsOf(interval), 10),
    timeoutSeconds: secondsOf(timeout),
    failureThreshold: retries,
  })
}

/**
 * Only for a built image with one port: a second port may be a debugger's, and a pulled database image may have the
 * wrong port declared.
 */
function probePort({ build, healthcheck, ports: [port, another] = [] }: Service): Probe | undefined {
  if (!build || healthcheck || another || port?.protocol !== 'tcp') return undefined
  return { tcpSocket: { port: port.target }, periodSeconds: 2 }
}

export const mebibytesOf = (bytes: string): string => `${Math.ceil(Number(bytes) / 2 ** 20)}Mi`

/** In Kubernetes a missing request defaults to the limit. Under Compose a limit reserves nothing. */
function convertResources({ deploy, cpus, mem_limit, mem_reservation }: Service): Container['resources'] {
  const convert = ({ cpus, memory }: ResourceQuantities) =>
    compact<Record<string, string>>({
      cpu: cpus ? `${Math.ceil(Number(cpus) * 1000)}m` : undefined,
      memory: memory && mebibytesOf(memory),
    })
  const limits = convert({ cpus, memory: mem_limit, ...deploy?.resources?.limits })
  const reserved = convert({ memory: mem_reservation, ...deploy?.resources?.reservations })
  const requests = { ...Object.fromEntries(Object.keys(limits).map(name => [name, '0'])), ...reserved }
  return compact({ requests, limits })
}

function convertSecurity({ service, warn }: ServiceContext): SecurityContext {
  const [user, group] = service.user?.split(':').map(id => Number(id === 'root' ? 0 : id)) ?? []
  const isNumeric = ![user, group].some(Number.isNaN)
  const written = service.user?.replace(placeholders, (_, variable) => `$${variable}`)
  if (!isNumeric) warn(`user ${written} is not carried over: set securityContext.runAsUser to its UID`, 'dropped')
  const [add, drop] = [service.cap_add, service.cap_drop].map(names => names?.map(name => name.replace(/^CAP_/, '')))
  return compact<SecurityContext>({
    ...(isNumeric && { runAsUser: user, runAsGroup: group }),
    capabilities: compact({ add, drop }),
    readOnlyRootFilesystem: service.read_only,
  })
}
