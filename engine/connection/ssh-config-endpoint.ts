import { existsSync } from 'node:fs'
import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import type { SshEndpoint } from './connection.ts'
import { type ConfigValue, type ConfigValues, type Keyword, lastJump, type SshConfig } from './ssh-config.ts'
import { expand, expandAll, expandPath, sshConfigError, type Tokens } from './ssh-config-paths.ts'
import { type JumpHost, readJump, readProxyCommand } from './ssh-jump.ts'

/** Login settings from elsewhere, which override ssh_config. */
export interface AskedLogin {
  /** The name as for ssh: an address, or a name that a `Host` line matches. */
  readonly host: string
  readonly port?: number | undefined
  readonly user?: string | undefined
  readonly identityFiles?: readonly string[] | undefined
  readonly agent?: boolean | undefined
  /** Outermost first; an empty list means no jump host. */
  readonly jump?: readonly JumpHost[] | undefined
}

interface Way {
  readonly config: SshConfig | undefined
  /** Login user if none is set. */
  readonly user: string
  /** Keys that the inventory sets for the host behind: tried on a jump host after its own keys. */
  readonly keys: readonly string[]
  /** Hosts behind this one, by `nameOf`. */
  readonly beyond: readonly string[]
}

/** Default key files that are supported, in ssh's order. */
const keyNames = ['id_rsa', 'id_ecdsa', 'id_ed25519']
const systemKnownHosts = ['/etc/ssh/ssh_known_hosts', '/etc/ssh/ssh_known_hosts2']

/**
 * Returns how `ssh HOST` would log in: from the given settings, then from its files, then from ssh's defaults; without
 * a config only from the first and the last. `user` is the default login user of the host; on jump hosts it is the
 * local user. StrictHostKeyChecking is ignored: host keys are always verified. Throws `ssh-config-invalid` (exit 64).
 */
export const endpointOf = (asked: AskedLogin, config: SshConfig | undefined, user: string): SshEndpoint =>
  resolve(asked, { config, user, keys: [], beyond: [] })

function resolve(asked: AskedLogin, way: Way): SshEndpoint {
  const values = way.config?.valuesFor(asked.host, { ...asked, fallback: way.user }) ?? new Map()
  const said = new Said(values)
  const address = addressOf(asked.host, said.first('hostname'))
  const port = asked.port ?? portOf(said.first('port')) ?? 22
  const alias = word('a name', said.first('hostkeyalias'))?.toLowerCase()
  const ofHost = {
    h: address.toLowerCase(),
    n: asked.host,
    p: String(port),
    k: alias ?? asked.host,
    j: lastJump(values),
  }
  const user = asked.user ?? userOf(said.first('user'), ofHost) ?? way.user
  const tokens: Tokens = { ...ofHost, r: user }
  const jump = asked.jump?.map(hop => ({ hop, place: asked.host })) ?? jumpOf(said, tokens)
  return {
    address,
    port,
    user,
    ...keysOf(asked, keyFilesOf(said, tokens), way.keys),
    ...agentOf(asked.agent, said, tokens),
    ...(isYes(said.first('identitiesonly')) ? { identitiesOnly: true } : {}),
    ...knownHostsOf(said, tokens),
    ...revokedIn(said, tokens),
    ...(alias ? { hostKeyAlias: alias } : {}),
    jump: jump.map(({ hop, place }, i) => {
      const beyond = [...way.beyond, nameOf(asked.host, asked)]
      if (beyond.includes(nameOf(hop.address, hop))) throw sshConfigError(place, `${hop.address} is its own jump host`)
      // Only the outermost jump host's own ProxyJump applies: the others are reached through the hosts before them.
      const { address: host, ...login } = hop
      const through = { host, agent: asked.agent, ...login, ...(i === 0 ? {} : { jump: [] }) }
      const keys = [...way.keys, ...(asked.identityFiles ?? [])]
      return resolve(through, { config: way.config, user: userInfo().username, keys, beyond })
    }),
    ...(said.places.length > 0 ? { configLocations: said.places } : {}),
  }
}

type Keys = Pick<SshEndpoint, 'identityFiles' | 'identityFilesFirst' | 'borrowedFiles'>

function keysOf({ identityFiles }: AskedLogin, own: readonly string[], beyond: readonly string[]): Keys {
  if (identityFiles) return { identityFiles, identityFilesFirst: true }
  const borrowedFiles = beyond.filter((file, i) => !own.includes(file) && beyond.indexOf(file) === i)
  return { identityFiles: [...own, ...borrowedFiles], ...(borrowedFiles.length > 0 ? { borrowedFiles } : {}) }
}

/** Identifies a hop: if it occurs twice, the jump hosts form a loop. */
const nameOf = (host: string, { user, port }: Pick<AskedLogin, 'user' | 'port'>): string =>
  JSON.stringify([host, user, port])

/** Values from ssh_config, and the location of each one that was used. */
class Said {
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

function addressOf(host: string, said: ConfigValue | undefined): string {
  const named = word('an address', said)
  return named === undefined ? host : expand(named, { h: host }, said?.place ?? '')
}

/** Used in messages and in arguments of the ssh program. */
function word(what: string, said: ConfigValue | undefined): string | undefined {
  const text = said?.words[0]
  if (text !== undefined && !/^[^\s\p{Cc}-][^\s\p{Cc}]*$/u.test(text))
    throw sshConfigError(said?.place ?? '', `${JSON.stringify(text)} is not ${what}`)
  return text
}

/** Newer versions of ssh expand tokens here, too. */
function userOf(said: ConfigValue | undefined, tokens: Partial<Tokens>): string | undefined {
  const text = word('a login name', said)
  return said && text !== undefined ? expandAll(text, tokens, said.place) : undefined
}

function portOf(said: ConfigValue | undefined): number | undefined {
  const text = said?.words[0]
  if (said === undefined || text === undefined) return undefined
  if (!/^\d{1,5}$/.test(text) || Number(text) === 0 || Number(text) > 65535)
    throw sshConfigError(said.place, `${text} is not a port`)
  return Number(text)
}

const isYes = (said: ConfigValue | undefined): boolean => /^(yes|true)$/i.test(said?.words[0] ?? '')

const pathOf = ({ words, place }: ConfigValue, tokens: Tokens): string => expandPath(words[0] ?? '', tokens, place)

function keyFilesOf(said: Said, tokens: Tokens): readonly string[] {
  const values = said.all('identityfile')
  if (values.length === 0) return usualKeys()
  return values.filter(({ words }) => words[0]?.toLowerCase() !== 'none').map(value => pathOf(value, tokens))
}

/** A key whose private half is only in the agent may have its public half in a file. */
const usualKeys = (): readonly string[] =>
  keyNames
    .map(name => join(homedir(), '.ssh', name))
    .filter(path => [path, `${path}.pub`].some(file => existsSync(file)))

function agentOf(asked: boolean | undefined, said: Said, tokens: Tokens): Pick<SshEndpoint, 'agent' | 'agentSocket'> {
  if (asked === false) return { agent: false }
  const socket = said.first('identityagent')
  const text = socket?.words[0]
  if (socket === undefined || text === undefined || text === 'SSH_AUTH_SOCK') return { agent: true }
  if (text.toLowerCase() === 'none') return { agent: asked ?? false }
  const path = text.startsWith('$') && !text.startsWith('${') ? process.env[text.slice(1)] : pathOf(socket, tokens)
  return { agent: true, ...(path ? { agentSocket: path } : {}) }
}

/** Leaves out files that store nothing, such as /dev/null: with them every key would stay unknown. */
function knownHostsOf(said: Said, tokens: Tokens): Pick<SshEndpoint, 'knownHostsFile' | 'otherKnownHosts'> {
  const own = said.first('userknownhostsfile')
  const named = own?.words.map(path => expandPath(path, tokens, own.place)).filter(storesKeys) ?? []
  const usual = ['known_hosts', 'known_hosts2'].map(name => join(homedir(), '.ssh', name))
  const [knownHostsFile = '', ...others] = named.length > 0 ? named : usual
  // ssh does not expand tokens in these paths.
  const system = said.first('globalknownhostsfile')?.words.filter(storesKeys) ?? systemKnownHosts
  return { knownHostsFile, otherKnownHosts: [...others, ...system] }
}

function revokedIn(said: Said, tokens: Tokens): Pick<SshEndpoint, 'revokedHostKeys'> {
  const value = said.first('revokedhostkeys')
  if (value === undefined || value.words[0]?.toLowerCase() === 'none') return {}
  return { revokedHostKeys: value.words.map(path => expandPath(path, tokens, value.place)) }
}

const storesKeys = (path: string): boolean => !/^(none|\/dev\/null)$/i.test(path)

/** ProxyCommands are not run, but one that only connects through another host is treated as a jump host. */
function jumpOf(said: Said, tokens: Tokens): readonly { hop: JumpHost; place: string }[] {
  const command = said.first('proxycommand')
  const value = said.first('proxyjump') ?? command
  const text = value?.words.join(' ')
  if (value === undefined || text === undefined || text.toLowerCase() === 'none') return []
  const proxy = value === command ? readProxyCommand(value.words) : { jump: text, keys: [] }
  if (proxy === undefined || String(proxy.port ?? tokens.p) !== tokens.p) {
    const next = 'Name the hosts on the way as `jump` in the inventory, or as ProxyJump in this file.'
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
