import { readdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import {
  type DebianRelease,
  defaultDebianArchives,
  machineArchives,
  sourcesFor,
} from '../../engine/provider/apt-sources.ts'
import { decodeText } from '../../engine/state/text-file.ts'
import { tryTool } from './tool.ts'

/**
 * Where this machine's apt, pip, npm and Go get packages, for the `RUN` instructions of a build. The settings are files
 * that exist only during the build, in a folder that every image has and leaves empty: `sourcesFolder`.
 */
export interface PackageSources {
  /** Names and contents of the files. Some may contain passwords. */
  readonly files: Readonly<Record<string, string>>
  /** Environment variables that point to the files. They are not stored in images and contain no secret. */
  readonly variables: Readonly<Record<string, string>>
  /** This machine's proxy variables, which buildah passes to `RUN`. */
  readonly proxies: Readonly<Record<string, string>>
  /** Passwords and tokens in the files and in the proxies' addresses: no image may contain one. */
  readonly secrets: readonly string[]
  /** apt's source file for a release, if this machine uses other archives than the official images do. */
  aptSources(release: DebianRelease): string | undefined
}

export const sourcesFolder = '/media'

type Environment = Readonly<Record<string, string | undefined>>

/** Reads the settings of this machine and this user. */
export async function packageSources(
  environment: Environment = process.env,
  home = homedir(),
): Promise<PackageSources> {
  const [caBundle, pip, npm, apt, aptLogins, go, archives] = await Promise.all([
    readCaBundle(environment),
    pipSettings(environment, home),
    npmSettings(environment, home),
    aptSettings(),
    readExisting(['/etc/apt/auth.conf', ...(await listFiles('/etc/apt/auth.conf.d'))]),
    goSettings(),
    machineArchives(),
  ])
  const pathInBuild = (name: string) => join(sourcesFolder, name)
  const ca = caBundle === '' ? undefined : pathInBuild('ca.crt')
  const files = {
    ...(ca && { 'ca.crt': caBundle }),
    'apt.conf': `${apt}${ca ? `Acquire::https::CAInfo "${ca}";\n` : ''}Dir::Etc::netrc "${pathInBuild('apt-logins')}";\n`,
    'apt-logins': aptLogins.join('\n'),
    'pip.conf': `[global]\n${ca ? `cert = ${ca}\n` : ''}${pip}`,
    npmrc: `${npm}${ca ? `cafile=${ca}\n` : ''}`,
    'go.env': go,
  }
  const caVariables = [
    'SSL_CERT_FILE',
    'CURL_CA_BUNDLE',
    'REQUESTS_CA_BUNDLE',
    'GIT_SSL_CAINFO',
    'NODE_EXTRA_CA_CERTS',
    'MAMBA_SSL_VERIFY',
  ]
  const { 'ca.crt': _, ...withLogins } = files
  const proxies: Record<string, string> = {}
  for (const [name, value] of Object.entries(environment)) if (/_proxy$/i.test(name) && value) proxies[name] = value
  return {
    files,
    proxies,
    variables: {
      APT_CONFIG: pathInBuild('apt.conf'),
      PIP_CONFIG_FILE: pathInBuild('pip.conf'),
      NPM_CONFIG_GLOBALCONFIG: pathInBuild('npmrc'),
      GOENV: pathInBuild('go.env'),
      ...(ca && Object.fromEntries(caVariables.map(name => [name, ca]))),
    },
    secrets: secretsIn([...Object.values({ ...withLogins, ...proxies }), ...archives.map(({ uri }) => uri)].join('\n')),
    aptSources: release => {
      const [own, official] = [archives, defaultDebianArchives].map(from => sourcesFor(from, release))
      return own === official ? undefined : own
    },
  }
}

/** The same sources, for a build that must not see any user name, password or token. */
export function withoutLogins(sources: PackageSources): PackageSources {
  const strip = (text: string) => text.replace(/(:\/\/|= |^)[^\s/"]+@/g, '$1').replace(/^\/\/.*:\w+=.*\n/gm, '')
  const stripAll = (texts: Readonly<Record<string, string>>) =>
    Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, strip(text)]))
  return {
    ...sources,
    files: { ...stripAll(sources.files), 'apt-logins': '' },
    proxies: stripAll(sources.proxies),
    aptSources: release => strip(sources.aptSources(release) ?? '') || undefined,
  }
}

/** Passwords in URLs, in npm's settings and in apt's logins. Very short ones would give false matches. */
export function secretsIn(text: string): readonly string[] {
  const patterns = [
    /:\/\/[^\s/:@"]*:([^\s/@"]+)@/g,
    /(?:_authToken|_auth|_password)\s*=\s*"?([^\s"]+)/g,
    /\bpassword\s+(\S+)/g,
  ]
  const found = patterns.flatMap(pattern => [...text.matchAll(pattern)].map(([, secret = '']) => secret))
  return [...new Set(found)].filter(secret => secret.length >= 6)
}

const systemBundles = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt', '/etc/ssl/cert.pem']

/** All certificate authorities that this machine's programs trust, as one PEM text. */
async function readCaBundle(environment: Environment): Promise<string> {
  const [system = ''] = await readExisting(systemBundles)
  const caVariables = ['SSL_CERT_FILE', 'PIP_CERT', 'REQUESTS_CA_BUNDLE', 'CURL_CA_BUNDLE', 'NODE_EXTRA_CA_CERTS']
  const others = await readExisting(caVariables.flatMap(name => environment[name] || []))
  return [...new Set([system, ...others])].join('\n').trimStart()
}

/** Settings of pip that say where packages come from; the others concern this machine's own Python. */
const pipKeys = /^(?:index-url|extra-index-url|find-links|trusted-host|proxy|(?:default-)?timeout|retries)$/

/** In the order in which pip reads them: system, user, PIP_CONFIG_FILE, the environment. */
async function pipSettings(environment: Environment, home: string): Promise<string> {
  const paths = ['/etc/pip.conf', join(home, '.pip/pip.conf'), join(home, '.config/pip/pip.conf')]
  const texts = await readExisting([...paths, environment.PIP_CONFIG_FILE || []].flat())
  const settings = new Map<string, string>()
  for (const text of texts)
    for (const [, name = '', value = ''] of text.matchAll(/^([a-z-]+)[ \t]*[=:][ \t]*(.*(?:\n[ \t]+\S.*)*)/gm))
      settings.set(name, value)
  for (const [name, value] of Object.entries(environment))
    if (name.startsWith('PIP_') && value) settings.set(name.slice(4).toLowerCase().replaceAll('_', '-'), value)
  // Folders of this machine do not exist in the build.
  const isLocalPath = (value: string) => /^\s*[/~.]/.test(value)
  return [...settings]
    .filter(([name, value]) => pipKeys.test(name) && !isLocalPath(value))
    .map(([name, value]) => `${name.replace(/^default-/, '')} = ${value}\n`)
    .join('')
}

const npmKeys =
  /^(?:registry|@[^:]+:registry|\/\/.+:(?:_authToken|_auth|_password|username|email)|(?:https?-)?proxy|noproxy|strict-ssl|fetch-[a-z-]+)$/

async function npmSettings(environment: Environment, home: string): Promise<string> {
  const { NPM_CONFIG_GLOBALCONFIG: system, NPM_CONFIG_USERCONFIG: userConfig = join(home, '.npmrc') } = environment
  const texts = await readExisting([
    ...(system ? [system] : ['/etc/npmrc', '/usr/etc/npmrc', '/usr/local/etc/npmrc']),
    userConfig,
  ])
  const lines = texts.flatMap(text => text.split('\n')).map(line => /^\s*([^=\s]+)\s*=\s*(.*?)\s*$/.exec(line) ?? [])
  const settings = new Map(lines.map(([, name = '', value = '']) => [name, value]))
  for (const [name, value] of Object.entries(environment))
    if (/^npm_config_/i.test(name) && value) settings.set(name.slice(11).toLowerCase().replaceAll('_', '-'), value)
  // npm expands environment variables in its files, but those variables are not set in the build.
  const expand = (value: string) => value.replace(/\$\{(\w+)\}/g, (whole, name) => environment[name] ?? whole)
  return [...settings].flatMap(([name, value]) => (npmKeys.test(name) ? `${name}=${expand(value)}\n` : [])).join('')
}

/** Proxies, timeouts and retries from apt's own configuration. */
async function aptSettings(): Promise<string> {
  const { stdout } = await tryTool('apt-config', ['dump', 'Acquire'], { timeoutSeconds: 20 })
  return (stdout.match(/^Acquire::(?:\w+::)*(?:Proxy|Timeout|Retries|Verify-Peer)(?:::\S+)? ".+";$/gm) ?? [])
    .map(line => `${line}\n`)
    .join('')
}

const goVariables = ['GOPROXY', 'GOSUMDB', 'GOPRIVATE', 'GONOPROXY', 'GONOSUMDB', 'GOINSECURE']

async function goSettings(): Promise<string> {
  const { code, stdout } = await tryTool('go', ['env', '-json', ...goVariables], { timeoutSeconds: 20 })
  if (code !== 0) return ''
  const settings = Object.entries(JSON.parse(stdout) as Record<string, string>)
  return settings.flatMap(([name, value]) => (value === '' ? [] : `${name}=${value}\n`)).join('')
}

/** Contents of the files that exist. */
async function readExisting(paths: readonly string[]): Promise<readonly string[]> {
  const texts = await Promise.all(paths.map(path => readFile(path).then(decodeText, () => undefined)))
  return texts.filter(text => text !== undefined)
}

const listFiles = async (folder: string): Promise<readonly string[]> =>
  (await readdir(folder).catch(() => [])).sort().map(name => join(folder, name))
