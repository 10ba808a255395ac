import { existsSync, readFileSync } from 'node:fs'
import { rm, rmdir } from 'node:fs/promises'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { fingerprint } from '../../engine/connection/host-key.ts'
import { makeKeyPair } from '../../engine/connection/ssh-keys.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { quote } from '../../engine/shell/quote.ts'
import { fileDamaged, readStored, writeFileAtomically } from '../../engine/state/atomic.ts'
import { type HostLayout, labLayout } from '../../engine/state/layout.ts'
import { forgetAddress } from '../../engine/state/subnet.ts'

export type KeyState = { readonly fingerprint: string }

/** The operator's login key for the lab's hosts, made for this lab only. */
export const loginKey = (lab: string, stateFolder: string): Resource<KeyState, undefined> =>
  keyPair('login-key', lab, labLayout(stateFolder).loginKey)

export function noLoginKey(lab: string, stateFolder: string): Resource<KeyState, undefined> {
  const { loginKey: path, hosts } = labLayout(stateFolder)
  return {
    ...keyPair('login-key', lab, path),
    diff: diffRemoval,
    async apply() {
      await rmdir(hosts).catch(ignoreMissingOrNotEmpty)
      await rm(path, { force: true })
      // Last, because the presence of the public half shows that the pair is complete.
      await rm(`${path}.pub`, { force: true })
    },
  }
}

export type HostKeyState = KeyState & {
  /** Its entry in known_hosts has the host's name, under which connections look for it. */
  readonly known: boolean
}

/**
 * The host key, generated here so that the first connection can be verified. A lost known_hosts file is rebuilt from
 * it.
 */
export function hostKey(host: string, layout: HostLayout): Resource<HostKeyState, undefined> {
  const formatKnownHost = (publicKey: string): string => [host, ...publicKey.split(' ').slice(0, 2)].join(' ')
  const publish = (publicKey: string): void => writeFileAtomically(layout.knownHosts, `${formatKnownHost(publicKey)}\n`)
  const pair = keyPair('host-key', host, layout.hostKey, publish)
  return {
    ...pair,
    probe: onOperator(async () => {
      const key = readState(layout.hostKey)
      if (key.is !== 'present') return key
      const lines = readStored(layout.knownHosts)?.split('\n') ?? []
      return present({ ...key.state, known: lines.includes(formatKnownHost(readPublicKey(layout.hostKey))) })
    }),
    diff: (current, will) =>
      current.is === 'present' && !current.state.known
        ? [{ attribute: 'known', before: false, after: true }]
        : pair.diff(current, will),
    async apply(on, current) {
      if (current.is === 'present') publish(readPublicKey(layout.hostKey))
      else await pair.apply(on, current)
    },
  }
}

/** Removes a host's key and with it the host's identity: also its folder and its reserved address. */
export function noHostKey(host: string, stateFolder: string): Resource<KeyState, undefined> {
  const lab = labLayout(stateFolder)
  const { hostKey: path, folder } = lab.host(host)
  return {
    ...keyPair('host-key', host, path),
    // Check the folder, not the key: an interrupted removal may have deleted the key only.
    probe: onOperator(async () => {
      const key = readState(path)
      return key.is === 'absent' && existsSync(folder) ? present({ fingerprint: 'none' }) : key
    }),
    diff: diffRemoval,
    async apply() {
      forgetAddress(lab.network, host)
      await rm(folder, { recursive: true, force: true })
    },
  }
}

/** Throws `file-damaged`: a host would get a key that nobody has. */
export function readPublicKey(path: string): string {
  const line = readFileSync(`${path}.pub`, 'utf8').trim()
  if (/^\S+ [\w+/]{68}/.test(line)) return line
  throw fileDamaged(`${path}.pub`, `Write it again: ssh-keygen -y -f ${quote(path)} >${quote(`${path}.pub`)}`)
}

export function readPrivateKey(path: string): string {
  const text = readFileSync(path, 'utf8')
  if (text.includes('-----END ')) return text
  throw fileDamaged(path, `Delete ${path}.pub, and run the command again, which makes a new key.`)
}

/** `SHA256:...` of the key pair at this path; undefined if there is none. A removal must not depend on its content. */
export function fingerprintOf(path: string): string | undefined {
  const line = readStored(`${path}.pub`)
  return line === undefined ? undefined : fingerprint(Buffer.from(line.split(' ')[1] ?? '', 'base64'))
}

/** `publish` writes what must exist before the pair counts as complete. */
function keyPair(
  kind: string,
  id: string,
  path: string,
  publish?: (publicKey: string) => void,
): Resource<KeyState, undefined> {
  return {
    kind,
    id,
    probe: onOperator(async () => readState(path)),
    diff: current =>
      current.is === 'present'
        ? []
        : [{ attribute: 'fingerprint', before: null, after: { late: 'a new key, made at creation' } }],
    async apply() {
      const { private: privateKey, public: publicKey } = makeKeyPair(`andamio ${id}`)
      // Write the public half last: its presence shows that the pair is complete.
      writeFileAtomically(path, privateKey)
      publish?.(publicKey)
      writeFileAtomically(`${path}.pub`, `${publicKey}\n`)
    },
  }
}

function readState(path: string): Answer<KeyState> {
  const found = fingerprintOf(path)
  return found === undefined ? absent : present({ fingerprint: found })
}

const diffRemoval: Resource<KeyState, undefined>['diff'] = current =>
  current.is === 'absent' ? [] : [{ attribute: 'fingerprint', before: current.state.fingerprint, after: null }]

/** Ignores a folder that does not exist or is not empty. */
function ignoreMissingOrNotEmpty(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTEMPTY') throw error
}

/** User and key files for the login. */
type Login = Pick<SshEndpoint, 'user' | 'identityFiles'> & Partial<Pick<SshEndpoint, 'jump'>>

/** SSH endpoint of a host whose key the lab keeps: port 22, and known under its name whatever its address is. */
export const labEndpoint = (
  host: string,
  { knownHosts: knownHostsFile }: HostLayout,
  address: string,
  login: Login,
): SshEndpoint => ({ jump: [], ...login, address, port: 22, agent: false, knownHostsFile, hostKeyAlias: host })
