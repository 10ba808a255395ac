import { existsSync } from 'node:fs'
import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import type { SshEndpoint } from './connection.ts'
import { type ConfigValue, type ConfigValues, type Keyword, lastJump, type SshConfig } from './ssh-config.ts'
import { expand, expandAll, expandPath, sshConfigError, type Tokens } from './ssh-config-paths.ts'
import { type JumpHost, readJump, readProxyCommand } from './ssh-jump.ts'

/** Explicit login settings, which override ssh_config. */
export interface LoginOverrides {
  /** The destination as passed to ssh: an address, or a name that a `Host` line matches. */
  readonly host: string
  readonly port?: number | undefined
  readonly user?: string | undefined
  readonly identityFiles?: readonly string[] | undefined
  readonly agent?: boolean | undefined
  /** Outermost first; an empty list means no jump host. */
  readonly jump?: readonly JumpHost[] | undefined
}

interface ResolveContext {
  readonly config: SshConfig | undefined
  /** Login user if none is set. */
  readonly user: string
  /** The inventory's keys for the target host: tried on a jump host after its own keys. */
  readonly keys: readonly string[]
  /** Hosts that are reached through this one, as `nameOf` identifies them. */
  readonly downstreamHosts: readonly string[]
}

/** Default key files that are supported, in ssh's order. */
const keyNames = ['id_rsa', 'id_ecdsa', 'id_ed25519']
const systemKnownHosts = ['/etc/ssh/ssh_known_hosts', '/etc/ssh/ssh_known_hosts2']

/**
 * Returns how `ssh HOST` would log in. Precedence: explicit settings, then ssh_config, then ssh's defaults. `user` is
 * the default login user of the host; on jump hosts it is the local user. StrictHostKeyChecking is ignored: host keys
 * are always verified. Throws `ssh-config-invalid` (exit 64).
 */
export const endpointOf = (explicit: LoginOverrides, config: SshConfig | undefined, user: string): SshEndpoint =>
  resolve(explicit, { config, user, keys: [], downstreamHosts: [] })

function resolve(explicit: LoginOverrides, context: ResolveContext): SshEndpoint {
  const values = context.config?.valuesFor(explicit.host, { ...explicit, fallback: context.user }) ?? new Map()
  const settings = new Settings(values)
  const address = addressOf(explicit.host, settings.first('hostname'))
  const port = explicit.port ?? portOf(settings.first('port')) ?? 22
  const alias = validatedWord('a name', settings.first('hostkeyalias'))?.toLowerCase()
  const hostTokens = {
    h: address.toLowerCase(),
    n: explicit.host,
    p: String(port),
    k: alias ?? explicit.host,
    j: lastJump(values),
  }
  const user = explicit.user ?? userOf(settings.first('user'), hostTokens) ?? context.user
  const tokens: Tokens = { ...hostTokens, r: user }
  const jump = explicit.jump?.map(hop => ({ hop, place: explicit.host })) ?? jumpOf(settings, tokens)
  return {
    address,
    port,
    user,
    ...keysOf(explicit, keyFilesOf(settings, tokens), context.keys),
    ...agentOf(explicit.agent, settings, tokens),
    ...(isYes(settings.first('identitiesonly')) ? { identitiesOnly: true } : {}),
    ...knownHostsOf(settings, tokens),
    ...revokedIn(settings, tokens),
    ...(alias ? { hostKeyAlias: alias } : {}),
    jump: jump.map(({ hop, place }, i) => {
      const downstreamHosts = [...context.downstreamHosts, nameOf(explicit.host, explicit)]
      if (downstreamHosts.includes(nameOf(hop.address, hop)))
        throw sshConfigError(place, `${hop.address} is its own jump host`)
      // Only the outermost jump host's own ProxyJump applies: the others are reached through the hosts before them.
      const { address: host, ...login } = hop
      const hopLogin = { host, agent: explicit.agent, ...login, ...(i === 0 ? {} : { jump: [] }) }
      const keys = [...context.keys, ...(explicit.identityFiles ?? [])]
      return resolve(hopLogin, { config: context.config, user: userInfo().username, keys, downstreamHosts })
    }),
    ...(settings.places.length > 0 ? { configLocations: settings.places } : {}),
  }
}

type Keys = Pick<SshEndpoint, 'identityFiles' | 'identityFilesFirst' | 'borrowedFiles'>

function keysOf({ identityFiles }: LoginOverrides, own: readonly string[], targetKeys: readonly string[]): Keys {
  if (identityFiles) return { identityFiles, identityFilesFirst: true }
  const borrowedFiles = targetKeys.filter((file, i) => !own.includes(file) && targetKeys.indexOf(file) === i)
  return { identityFiles: [...own, ...borrowedFiles], ...(borrowedFiles.length > 0 ? { borrowedFiles } : {}) }
}

/** Identifies a hop: if it occurs twice, the jump hosts form a loop. */
const nameOf = (host: string, { user, port }: Pick<LoginOverrides, 'user' | 'port'>): string =>
  JSON.stringify([host, user, port])

/** Values from ssh_config, and the location of each one that was used. */
class Settings {
  readonly #values: ConfigValues
  readonly #places = new Set<string>()

  constructor(values: ConfigValues) {
    this.#values = values
  }

  get places(): readonly string[] {
    return [...this.#places]
  }

  all(keyword: Keyword): readonly ConfigValue[] {
    const values = this.#values.get(keyword) ?? []
    for (const { place } of values) this.#places.add(place)
    return values
  }

  first = (keyword: Keyword): ConfigValue | undefined => this.all(keyword)[0]
}

function addressOf(host: string, setting: ConfigValue | undefined): string {
  const named = validatedWord('an address', setting)
  return named === undefined ? host : expand(named, { h: host }, setting?.place ?? '')
}

/** Returns the first word, validated because it is used in messages and in arguments of ssh. */
function validatedWord(what: string, setting: ConfigValue | undefined): string | undefined {
  const text = setting?.words[0]
  if (text !== undefined && !/^[^\s\p{Cc}-][^\s\p{Cc}]*$/u.test(text))
    throw sshConfigError(setting?.place ?? '', `${JSON.stringify(text)} is not ${what}`)
  return text
}

/** Newer versions of ssh expand tokens here, too. */
function userOf(setting: ConfigValue | undefined, tokens: Partial<Tokens>): string | undefined {
  const text = validatedWord('a login name', setting)
  return setting && text !== undefined ? expandAll(text, tokens, setting.place) : undefined
}

function portOf(setting: ConfigValue | undefined): number | undefined {
  const text = setting?.words[0]
  if (setting === undefined || text === undefined) return undefined
  if (!/^\d{1,5}$/.test(text) || Number(text) === 0 || Number(text) > 65535)
    throw sshConfigError(setting.place, `${text} is not a port`)
  return Number(text)
}

const isYes = (setting: ConfigValue | undefined): boolean => /^(yes|true)$/i.test(setting?.words[0] ?? '')

const pathOf = ({ words, place }: ConfigValue, tokens: Tokens): string => expandPath(words[0] ?? '', tokens, place)

function keyFilesOf(settings: Settings, tokens: Tokens): readonly string[] {
  const values = settings.all('identityfile')
  if (values.length === 0) return defaultKeys()
  return values.filter(({ words }) => words[0]?.toLowerCase() !== 'none').map(value => pathOf(value, tokens))
}

/** A `.pub` file alone is enough, because the private key may be in the agent. */
const defaultKeys = (): readonly string[] =>
  keyNames
    .map(name => join(homedir(), '.ssh', name))
    .filter(path => [path, `${path}.pub`].some(file => existsSync(file)))

function agentOf(
  explicit: boolean | undefined,
  settings: Settings,
  tokens: Tokens,
): Pick<SshEndpoint, 'agent' | 'agentSocket'> {
  if (explicit === false) return { agent: false }
  const socket = settings.first('identityagent')
  const text = socket?.words[0]
  if (socket === undefined || text === undefined || text === 'SSH_AUTH_SOCK') return { agent: true }
  if (text.toLowerCase() === 'none') return { agent: explicit ?? false }
  const path = text.startsWith('$') && !text.startsWith('${') ? process.env[text.slice(1)] : pathOf(socket, tokens)
  return { agent: true, ...(path ? { agentSocket: path } : {}) }
}

/** Leaves out files that store nothing, such as /dev/null: with them every key would stay unknown. */
function knownHostsOf(settings: Settings, tokens: Tokens): Pick<SshEndpoint, 'knownHostsFile' | 'otherKnownHosts'> {
  const own = settings.first('userknownhostsfile')
  const named = own?.words.map(path => expandPath(path, tokens, own.place)).filter(storesKeys) ?? []
  const defaults = ['known_hosts', 'known_hosts2'].map(name => join(homedir(), '.ssh', name))
  const [knownHostsFile = '', ...others] = named.length > 0 ? named : defaults
  // ssh does not expand tokens in these paths.
  const system = settings.first('globalknownhostsfile')?.words.filter(storesKeys) ?? systemKnownHosts
  return { knownHostsFile, otherKnownHosts: [...others, ...system] }
}

function revokedIn(settings: Settings, tokens: Tokens): Pick<SshEndpoint, 'revokedHostKeys'> {
  const value = settings.first('revokedhostkeys')
  if (value === undefined || value.words[0]?.toLowerCase() === 'none') return {}
  return { revokedHostKeys: value.words.map(path => expandPath(path, tokens, value.place)) }
}

const storesKeys = (path: string): boolean => !/^(none|\/dev\/null)$/i.test(path)

/** ProxyCommands are not run, but one that only connects through another host is treated as a jump host. */
function jumpOf(settings: Settings, tokens: Tokens): readonly { hop: JumpHost; place: string }[] {
  const command = settings.first('proxycommand')
  const value = settings.first('proxyjump') ?? command
  const text = value?.words.join(' ')
  if (value === undefined || text === undefined || text.toLowerCase() === 'none') return []
  const proxy = value === command ? readProxyCommand(value.words) : { jump: text, keys: [] }
  if (proxy === undefined || String(proxy.port ?? tokens.p) !== tokens.p) {
    const next = 'List the jump hosts as `jump` in the inventory, or as ProxyJump in this file.'
    throw sshConfigError(value.place, `ProxyCommand is not supported here: ${text}`, next)
  }
  const identityFiles = proxy.keys.map(key => expandPath(key, tokens, value.place))
  return expand(proxy.jump, tokens, value.place)
    .split(',')
    .map(part => {
      const hop = readJump(part.trim())
      if (hop === undefined) throw sshConfigError(value.place, `${JSON.stringify(part)} is not a jump host`)
      return { hop: { ...hop, ...(identityFiles.length > 0 && { identityFiles }) }, place: value.place }
    })
}
