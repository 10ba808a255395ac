import { createPrivateKey } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { AgentAuthMethod, AnyAuthMethod, BaseAgent, ParsedKey } from 'ssh2'
import ssh2 from 'ssh2'
import { runProgram } from '../process/run.ts'
import type { Secret } from '../shell/secret.ts'
import type { SshEndpoint } from './connection.ts'
// Handles the promise that ssh2 may reject once it is loaded.
import './ssh-startup.ts'

/** Asks the user for the passphrase of a key file. Rejects or returns undefined if it cannot ask. */
export type AskPassphrase = (file: string) => Promise<Secret | undefined>

interface KeyFile {
  readonly path: string
  /** The public part, which is known without a passphrase; undefined if there is only an encrypted private part. */
  readonly publicKey?: ParsedKey
  readonly private?: ParsedKey
  readonly isLocked?: boolean
  /** Why the file cannot be used by itself. */
  readonly why?: string
}

const passphraseTries = 3
const agentSeconds = 5

/** Keys for a login, in ssh's order. */
export interface AuthMethods {
  readonly ready: readonly AnyAuthMethod[]
  /** For the error if none is accepted: the keys that were tried and those that could not be used. */
  readonly notes: readonly string[]
  /** Called after a login with `ready`: encrypted key files that the host accepts, or may accept. */
  lockedFiles(): readonly string[]
}

/**
 * Private keys of a run. Hosts share them, so a passphrase is asked for once, and only if all other keys were refused.
 */
export class KeyRing {
  readonly #ask: AskPassphrase | undefined
  readonly #unlocked = new Map<string, Promise<ParsedKey | undefined>>()
  readonly #files = new Map<string, KeyFile>()
  readonly #agents = new Map<string | undefined, Agent>()

  constructor(ask?: AskPassphrase) {
    this.#ask = ask
  }

  /**
   * Collects the keys for a host. Keys of the agent that belong to one of the host's key files come first, because sshd
   * counts every key and closes the connection after the sixth (MaxAuthTries). Then the agent's other keys, then files,
   * as in `pubkey_prepare` of OpenSSH's sshconnect2.c; but files that the inventory sets come before the agent's other
   * keys.
   * Does not ask for passphrases.
   */
  async authMethodsFor(endpoint: SshEndpoint): Promise<AuthMethods> {
    const { user: username, identityFiles, identitiesOnly, identityFilesFirst, borrowedFiles = [] } = endpoint
    const files = await Promise.all(identityFiles.map(path => this.#read(path)))
    const agent = await this.#agent(endpoint)
    const isIn = (some: readonly KeyFile[]) => (key: ParsedKey) => some.some(({ publicKey }) => isSame(publicKey, key))
    const isConfigured = isIn(files.filter(({ path }) => !borrowedFiles.includes(path)))
    const toAgentMethod = (key: ParsedKey): AgentAuthMethod => ({
      type: 'agent',
      username,
      agent: agent.withOnlyKey(key),
    })
    const configuredKeys = agent.keys.filter(isConfigured)
    const others = agent.keys.filter(key => !isConfigured(key) && (!identitiesOnly || isIn(files)(key)))
    const notInAgent = files.filter(
      ({ publicKey }) => ![...configuredKeys, ...others].some(key => isSame(publicKey, key)),
    )
    const accepted = new Set<string>()
    const fromFiles = notInAgent.flatMap(({ path, private: key, publicKey }): readonly AnyAuthMethod[] => {
      if (key) return [{ type: 'publickey', username, key }]
      return publicKey ? [{ type: 'agent', username, agent: agent.locked(publicKey, () => accepted.add(path)) }] : []
    })
    const locked = notInAgent.filter(({ isLocked }) => isLocked)
    const hasUnlocked = configuredKeys.length + others.length + notInAgent.filter(({ private: key }) => key).length > 0
    const ready =
      identityFilesFirst || identitiesOnly
        ? [...configuredKeys.map(toAgentMethod), ...fromFiles, ...others.map(toAgentMethod)]
        : [...configuredKeys.map(toAgentMethod), ...others.map(toAgentMethod), ...fromFiles]
    return {
      // Without an unlocked key, a first login would only waste one of the host's login attempts.
      ready: hasUnlocked ? ready : [],
      notes: [
        ...agent.notes,
        ...(others.length > 0
          ? [`${configuredKeys.length > 0 ? 'other ' : ''}keys of the agent: ${others.length}`]
          : []),
        ...files.map(file => describeKeyFile(file, !notInAgent.includes(file))),
      ],
      lockedFiles: () =>
        locked
          .filter(({ path, publicKey }) => !hasUnlocked || publicKey === undefined || accepted.has(path))
          .map(({ path }) => path),
    }
  }

  /** Asks for the passphrases of these files, once per run each. */
  async unlock(files: readonly string[], username: string): Promise<readonly AnyAuthMethod[]> {
    const methods: AnyAuthMethod[] = []
    for (const file of files) {
      const unlocking = this.#unlocked.get(file) ?? this.#unlockFile(file)
      this.#unlocked.set(file, unlocking)
      const key = await unlocking
      if (key) methods.push({ type: 'publickey', username, key })
    }
    return methods
  }

  /** An agent blocks while it waits for the user's approval, so its keys are listed once and cached. */
  async #agent(endpoint: SshEndpoint): Promise<Agent> {
    const socket = agentSocketOf(endpoint)
    const agent = this.#agents.get(socket) ?? (await agentOf(endpoint))
    if (agent.keys.length > 0) this.#agents.set(socket, agent)
    return agent
  }

  async #read(path: string): Promise<KeyFile> {
    const found = this.#files.get(path) ?? (await readKey(path))
    if (found.private) this.#files.set(path, found)
    return found
  }

  async #unlockFile(path: string): Promise<ParsedKey | undefined> {
    for (let tries = 0; tries < passphraseTries; tries++) {
      const passphrase = await this.#ask?.(path)
      if (passphrase === undefined) return undefined
      const found = await readKey(path, passphrase)
      if (found.private) return found.private
    }
    return undefined
  }
}

const isSame = (one: ParsedKey | undefined, other: ParsedKey): boolean =>
  one?.getPublicSSH().equals(other.getPublicSSH()) ?? false

function describeKeyFile({ path, why, isLocked }: KeyFile, isInAgent: boolean): string {
  if (isInAgent) return `${path} (in the agent)`
  return isLocked ? `${path} (encrypted)` : why ? `${path}: ${why}` : path
}

async function readKey(path: string, passphrase?: Secret): Promise<KeyFile> {
  const { utils } = (await import('ssh2')).default
  const parse = (content: Buffer | undefined): ParsedKey | undefined => {
    const key = content && utils.parseKey(content)
    return key && 'getPublicSSH' in key ? key : undefined
  }
  const readPubFile = async () => parse(await readFile(`${path}.pub`).catch(() => undefined))
  let content: Buffer
  try {
    content = await readFile(path)
  } catch (error) {
    const why = (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'no such file' : String(error)
    return withPublicKey({ path, why }, await readPubFile())
  }
  if (content.includes('PRIVATE KEY', 0, 'utf16le')) return { path, why: 'it is saved as UTF-16; save it as UTF-8' }
  if (content.includes('BEGIN ENCRYPTED PRIVATE KEY') && !passphrase)
    return withPublicKey({ path, isLocked: true }, await readPubFile())
  if (isSecurityKey(extractPublicKey(content))) return { path, why: 'a security key (FIDO), which is not supported' }
  const key = utils.parseKey(fromPkcs8(content, passphrase) ?? content, passphrase?.reveal())
  if (!(key instanceof Error))
    return key.isPrivateKey()
      ? { path, private: key, publicKey: key }
      : { path, publicKey: key, why: 'not a private key' }
  if (!/no passphrase given/i.test(key.message)) return { path, why: key.message }
  return withPublicKey({ path, isLocked: true }, (await readPubFile()) ?? parse(extractPublicKey(content)))
}

const isSecurityKey = (publicKey: Buffer | undefined): boolean => publicKey?.toString('latin1', 4, 7) === 'sk-'

/** Converts a PKCS8 key, which ssh2 cannot read. Undefined for another format, or a wrong passphrase. */
function fromPkcs8(key: Buffer, passphrase: Secret | undefined): string | Buffer | undefined {
  if (!/BEGIN (ENCRYPTED )?PRIVATE KEY/.test(key.toString('latin1'))) return undefined
  try {
    const parsed = createPrivateKey({ key, passphrase: passphrase?.reveal() })
    const type = parsed.asymmetricKeyType
    if (type !== 'ed25519') return parsed.export({ format: 'pem', type: type === 'rsa' ? 'pkcs1' : 'sec1' })
    const { d = '', x = '' } = parsed.export({ format: 'jwk' })
    return formatEd25519(Buffer.from(d, 'base64url'), Buffer.from(x, 'base64url'))
  } catch {
    return undefined
  }
}

/** An unencrypted key file, as in OpenSSH's PROTOCOL.key. */
function formatEd25519(seed: Buffer, point: Buffer): string {
  const strings = (...all: (string | Buffer)[]) =>
    Buffer.concat(all.flatMap(one => [Buffer.of(0, 0, 0, one.length), Buffer.from(one)]))
  const pair = strings('ssh-ed25519', point, Buffer.concat([seed, point]), '')
  const secret = Buffer.concat([Buffer.alloc(8), pair, Buffer.of(1, 2, 3, 4, 5)])
  const head = [Buffer.from('openssh-key-v1\0'), strings('none', 'none', ''), Buffer.of(0, 0, 0, 1)]
  const body = Buffer.concat([...head, strings(strings('ssh-ed25519', point), secret)]).toString('base64')
  return `-----BEGIN OPENSSH PRIVATE KEY-----\n${body}\n-----END OPENSSH PRIVATE KEY-----\n`
}

/** Security keys and certificates that `ssh` would offer. ssh2 cannot use them, and leaves them out of an agent's list. */
export async function findUnsupportedKeys(endpoint: SshEndpoint): Promise<readonly string[]> {
  const socket = agentSocketOf(endpoint)
  const env = { ...process.env, SSH_AUTH_SOCK: socket }
  const list = () => runProgram('ssh-add', ['-L'], { env, timeoutSeconds: agentSeconds }).catch(() => undefined)
  const inAgent = (socket && (await list())?.stdout.toString()) ?? ''
  const inFiles = endpoint.identityFiles.map(async path => [
    isSecurityKey(await readFile(path).then(extractPublicKey, () => undefined)) && `the security key ${path}`,
    existsSync(`${path}-cert.pub`) && `the certificate ${path}-cert.pub`,
  ])
  return [
    /^sk-/m.test(inAgent) && 'a security key in the agent',
    /^\S+-cert-v01@/m.test(inAgent) && 'a certificate in the agent',
    ...(await Promise.all(inFiles)).flat(),
  ].filter(found => found !== false)
}

const withPublicKey = (file: KeyFile, publicKey: ParsedKey | undefined): KeyFile =>
  publicKey ? { ...file, publicKey } : file

/**
 * OpenSSH's own format stores the public key unencrypted, after the cipher name, the KDF name and the KDF options.
 */
function extractPublicKey(content: Buffer): Buffer | undefined {
  const [, base64 = ''] = content.toString('latin1').match(/BEGIN OPENSSH PRIVATE KEY-----([^-]*)/) ?? []
  const bytes = Buffer.from(base64, 'base64')
  let at = 'openssh-key-v1\0'.length
  for (let skipped = 0; skipped < 3 && at + 4 <= bytes.length; skipped++) at += 4 + bytes.readUInt32BE(at)
  at += 4 // the number of keys, always 1
  return at + 4 <= bytes.length ? bytes.subarray(at + 4, at + 4 + bytes.readUInt32BE(at)) : undefined
}

/** A host has accepted a key whose file is still encrypted. */
export class KeyLocked extends Error {}

type OneKeyAgent = BaseAgent<ParsedKey>

interface Agent {
  readonly keys: readonly ParsedKey[]
  readonly notes: readonly string[]
  /** An agent for ssh2 that has only this key and signs with it. */
  withOnlyKey(key: ParsedKey): OneKeyAgent
  /** An agent that cannot sign yet, but reports that a host has accepted the key. */
  locked(key: ParsedKey, onAccepted: () => void): OneKeyAgent
}

const agentSocketOf = ({ agent, agentSocket }: SshEndpoint): string | undefined =>
  agent ? (agentSocket ?? process.env.SSH_AUTH_SOCK) : undefined

async function agentOf(endpoint: SshEndpoint): Promise<Agent> {
  const { OpenSSHAgent } = (await import('ssh2')).default
  const socket = agentSocketOf(endpoint)
  const withOnlyKey = (key: ParsedKey): OneKeyAgent =>
    Object.assign(new OpenSSHAgent(socket ?? ''), {
      getIdentities: (callback: (error: undefined, keys: ParsedKey[]) => void) => callback(undefined, [key]),
    })
  const locked = (key: ParsedKey, onAccepted: () => void): OneKeyAgent =>
    Object.assign(withOnlyKey(key), {
      sign: (_key: ParsedKey, _data: Buffer, _options: unknown, callback: (error: Error) => void) => {
        onAccepted()
        callback(new KeyLocked('its passphrase is asked for later'))
      },
    })
  const none = { keys: [], withOnlyKey, locked }
  if (!endpoint.agent) return { ...none, notes: [] }
  if (!socket) return { ...none, notes: ['no agent: SSH_AUTH_SOCK is not set'] }
  try {
    const keys = await identitiesOf(new OpenSSHAgent(socket))
    return { ...none, keys, notes: keys.length > 0 ? [] : ['the agent has no usable key'] }
  } catch {
    return { ...none, notes: [`no agent answers at ${socket}`] }
  }
}

function identitiesOf(agent: BaseAgent<ParsedKey>): Promise<readonly ParsedKey[]> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('agent timed out')), agentSeconds * 1000)
    agent.getIdentities((error, keys) => {
      clearTimeout(timer)
      if (error) reject(error)
      else resolve((keys ?? []).filter(key => 'getPublicSSH' in key))
    })
  })
}

/** In OpenSSH's own formats. */
export interface KeyPair {
  readonly private: string
  readonly public: string
}

export const makeKeyPair = (comment: string): KeyPair => ssh2.utils.generateKeyPairSync('ed25519', { comment })
