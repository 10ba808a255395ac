import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { fingerprint } from '../../engine/connection/host-key.ts'
import { makeKeyPair } from '../../engine/connection/ssh-keys.ts'
import { AndamioError } from '../../engine/errors.ts'
import { backoff, notYet, pollUntil } from '../../engine/process/poll.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { readStored, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { HostLayout } from '../../engine/state/layout.ts'
import { fingerprintOf, readPrivateKey, readPublicKey } from '../shared/keys.ts'
import type { Account } from './account.ts'
import { createOnce, type Ec2Lab, filterOwned, labTags, namePrefix, requireOwned, waitUntilListed } from './lab.ts'
import { removeAll } from './removal.ts'
import { fingerprintTag, isAlive, type KeyPairSummary, toTagSpecifications } from './resource-info.ts'
import { isServiceError } from './service-error.ts'

/** A host's first key, delivered in its user data, and its entry in known_hosts. */
interface BootstrapKey {
  readonly private: string
  readonly public: string
}

/** Makes a key pair for a new instance. From now on this key alone identifies the host. */
export function createBootstrapKey(host: string, layout: HostLayout): void {
  const { private: privateKey, public: publicKey } = makeKeyPair(`andamio ${host}`)
  writeFileAtomically(layout.hostKey, privateKey)
  pinHostKeys(host, layout, [publicKey])
  // Write the public half last: its presence shows that the pair is complete.
  writeFileAtomically(`${layout.hostKey}.pub`, `${publicKey}\n`)
}

export const readBootstrapKey = (layout: HostLayout): BootstrapKey | undefined =>
  existsSync(`${layout.hostKey}.pub`) && existsSync(layout.hostKey)
    ? { private: readPrivateKey(layout.hostKey), public: readPublicKey(layout.hostKey) }
    : undefined

/** `ssh-ed25519 AAAA...` of the key in the user data, without its comment; undefined if none is known. */
const readBootstrapPublicKey = (layout: HostLayout): string | undefined =>
  existsSync(`${layout.hostKey}.pub`) ? withoutComment(readPublicKey(layout.hostKey)) : undefined

/** Deletes the private half, which is not needed here once the host has its own key. */
const deletePrivateKey = (layout: HostLayout): Promise<void> => rm(layout.hostKey, { force: true })

export function pinHostKeys(host: string, layout: HostLayout, keys: readonly string[]): void {
  writeFileAtomically(layout.knownHosts, keys.map(key => `${host} ${withoutComment(key)}\n`).join(''))
}

/** Host keys in the host's known_hosts. */
export function knownKeys(host: string, layout: HostLayout): readonly string[] {
  return (readStored(layout.knownHosts) ?? '')
    .split('\n')
    .flatMap(line => (line.startsWith(`${host} `) ? [line.slice(host.length + 1)] : []))
}

export const withoutComment = (key: string): string => key.trim().split(' ').slice(0, 2).join(' ')

/** Console output of an instance so far; '' if AWS shows none yet. */
export async function readConsoleOutput(account: Account, InstanceId: string): Promise<string> {
  const request = (Latest: boolean) =>
    account.call('getConsoleOutput', api => api.getConsoleOutput({ InstanceId, ...(Latest ? { Latest } : {}) }))
  // Older instance types keep only the output of the boot.
  const { Output = '' } = await request(true).catch(error => {
    if (isServiceError(error, 'UnsupportedOperation', 'InvalidParameterValue', 'InvalidParameterCombination'))
      return request(false)
    throw error
  })
  return Buffer.from(Output, 'base64').toString('utf8').replaceAll('\r', '')
}

/** Console output appears at AWS some minutes late. */
const limitSeconds = 900

/** Whether a host's key is known before the first login. The key exists from the first boot on. */
export const isHostKeyKnown = ({ layout, hostKeys }: Pick<Ec2Lab, 'layout' | 'hostKeys'>, host: string): boolean =>
  hostKeys === 'delivered' || knownKeys(host, layout.host(host)).length > 0

/**
 * Reads the key that the host generated from its console output, which anyone who can describe the instance can read.
 * Does nothing if the key is already known. Throws `ec2-no-host-key`.
 */
export async function pinKeyFromConsole(lab: Ec2Lab, { name }: { readonly name: string }, id: string): Promise<void> {
  if (isHostKeyKnown(lab, name)) return
  const wait = { who: name, what: 'its console output at AWS, which has its host key', limitSeconds }
  const timeoutError = (output: string) => missingKeyError(lab, name, id, output)
  const key = await pollUntil<string, string>(
    { ...lab.account.polling(wait, backoff(5, 20)), timeoutError },
    async () => {
      const output = await readConsoleOutput(lab.account, id)
      return parseConsoleHostKey(output) ?? notYet(output)
    },
  )
  pinHostKeys(name, lab.layout.host(name), [key])
}

/** Takes the first block of keys in cloud-init's format: that early in the boot, no other program can print one. */
export function parseConsoleHostKey(console: string): string | undefined {
  const [, block = ''] =
    /-----BEGIN SSH HOST KEY KEYS-----([\s\S]*?)-----END SSH HOST KEY KEYS-----/.exec(console) ?? []
  const [key, blob = ''] = /ssh-ed25519 (AAAAC3NzaC1lZDI1NTE5AAAA[\w+/]{44}={0,2})(?![\w+/=])/.exec(block) ?? []
  // The key type and 32 bytes. Other console output in between would change the length.
  return Buffer.from(blob, 'base64').length === 51 ? key : undefined
}

const missingKeyError = (lab: Ec2Lab, host: string, id: string, output: string): AndamioError =>
  new AndamioError({
    code: 'ec2-no-host-key',
    message: `No host key in the console output of ${host}`,
    place: `EC2 in ${lab.account.region}, ${id}`,
    cause:
      output.trim() === ''
        ? `AWS has shown no console output for ${limitSeconds / 60} minutes`
        : 'cloud-init has not printed one',
    stderr: output.trim().split('\n').slice(-12),
    next:
      'Check that the image has cloud-init and that it prints host keys (keys-to-console). ' +
      'Or leave out `hostKeys`: then each host gets a key generated on this machine.',
  })

type OwnKeyState = {
  readonly fingerprint: string
  /** It is the key from the user data, where others can read it. */
  readonly delivered: boolean
  /** This is the only key in known_hosts. */
  readonly settled: boolean
}

const path = '/etc/ssh/ssh_host_ed25519_key'
const next = `${path}.new`

/**
 * A key generated on the host. It replaces the key for the first login, which anyone with access to the instance's user
 * data can read. known_hosts has both until sshd serves the new one, in case the run is killed.
 */
export function ownHostKey(host: string, layout: HostLayout): Resource<OwnKeyState> {
  return {
    kind: 'own-host-key',
    id: host,
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`cat ${`${path}.pub`}`,
      parse: output => {
        const key = withoutComment(output)
        const known = knownKeys(host, layout)
        return present({
          fingerprint: fingerprint(Buffer.from(key.split(' ')[1] ?? '', 'base64')),
          delivered: key === readBootstrapPublicKey(layout),
          settled: known.length === 1 && known[0] === key,
        })
      },
    },
    diff(current) {
      if (current.is === 'absent' || current.state.delivered) {
        const before = current.is === 'absent' ? null : current.state.fingerprint
        return [{ attribute: 'fingerprint', before, after: { late: 'a new key, made on the host' } }]
      }
      return current.state.settled ? [] : [{ attribute: 'known by it alone', before: false, after: true }]
    },
    async apply(on, current) {
      const hasOwnKey = current.is === 'present' && !current.state.delivered
      const key = hasOwnKey ? await readKey(on) : await makeKey(on, host, layout)
      await on.run(reloadAndVerifyScript(key), { what: 'reload sshd with the new host key' })
      pinHostKeys(host, layout, [key])
      await deletePrivateKey(layout)
    },
  }
}

const readKey = async (on: HostWriter): Promise<string> =>
  withoutComment(await on.run(sh`cat ${`${path}.pub`}`, { what: 'read the host key' }))

async function makeKey(on: HostWriter, host: string, layout: HostLayout): Promise<string> {
  const made = withoutComment(await on.run(keygenScript, { what: 'make a host key' }))
  pinHostKeys(host, layout, [...knownKeys(host, layout), made])
  // Move the public half last: until it is in place the key counts as the old one, and another is made. Sync before and
  // after, so that a power failure cannot leave the host without a key.
  const move = sh`sync -d ${next} ${`${next}.pub`}
mv -f ${next} ${path}
mv -f ${`${next}.pub`} ${`${path}.pub`}
sync -d /etc/ssh`
  await on.run(move, { what: 'put the host key in place' })
  return made
}

const keygenScript = sh`umask 077
rm -f ${next} ${`${next}.pub`}
ssh-keygen -q -t ed25519 -N '' -C '' -f ${next}
cat ${`${next}.pub`}`

/** Verifies that sshd serves the key. Only then is the old one dropped. */
const reloadAndVerifyScript = (key: string): string => sh`wanted=${key}
systemctl reload-or-try-restart ssh.service
tries=0
until ssh-keyscan -T 2 -t ed25519 127.0.0.1 2>/dev/null | cut -d ' ' -f 2,3 | grep -qxF "$wanted"; do
  tries=$((tries + 1))
  [ $tries -lt 20 ] || ${raw("{ echo 'sshd does not show the new key' >&2; exit 1; }")}
  sleep 0.5
done`

/** Repairs a damaged journal: the key pair that has the lab's login key also has the lab's id. */
export async function recoverLabId({ journal, account, layout }: Ec2Lab): Promise<void> {
  const own = journal.isDamaged && fingerprintOf(layout.loginKey)
  const id = own && (await account.keys.get()).find(key => key.fingerprint === own)?.lab
  if (id) journal.initialize(id)
}

type KeyPairState = { readonly names: readonly string[]; readonly fingerprint: string; readonly desired: string }

const what = 'key pair'

/**
 * The public half of the operator's key, which new hosts get from AWS. Operators who share a lab have different keys,
 * so another key is replaced only if a host has to be created.
 */
export function keyPair(lab: Ec2Lab): Resource<KeyPairState, undefined> {
  const path = lab.layout.loginKey
  return {
    kind: 'ec2-key-pair',
    id: lab.name,
    probe: onOperator(async () => {
      const [keys, instances] = await Promise.all([lab.account.keys.get(), lab.account.instances.get()])
      const found = readState(lab, requireOwned(lab, keys))
      const living = filterOwned(lab, instances.filter(isAlive)).map(({ host }) => host)
      const isUnused = found.is === 'present' && lab.groups.get('all')?.every(host => living.includes(host))
      return isUnused ? present({ ...found.state, desired: found.state.fingerprint }) : found
    }),
    diff(current) {
      if (current.is === 'absent')
        return [{ attribute: 'fingerprint', before: null, after: { late: 'that of the login key' } }]
      const { fingerprint: before, desired: after } = current.state
      return before === after ? [] : [{ attribute: 'fingerprint', before, after }]
    },
    async apply(_on, current) {
      const { account } = lab
      // A key pair cannot be changed. Existing hosts keep the old key.
      if (current.is === 'present') for (const KeyName of current.state.names) await remove(lab, KeyName)
      const fingerprint = fingerprintOf(path) ?? 'none'
      const KeyName = namePrefix(lab)
      const PublicKeyMaterial = Buffer.from(readPublicKey(path))
      const TagSpecifications = toTagSpecifications(labTags(lab, { [fingerprintTag]: fingerprint }), 'key-pair')
      const spec = { KeyName, PublicKeyMaterial, TagSpecifications }
      await createOnce(lab, what, 'importKeyPair', api => api.importKeyPair(spec), 'InvalidKeyPair.Duplicate')
      await waitUntilListed(lab, account.keys, keys => keys.some(key => key.fingerprint === fingerprint), what)
    },
  }
}

export function noKeyPair(lab: Ec2Lab): Resource<KeyPairState, undefined> {
  return {
    kind: 'ec2-key-pair',
    id: lab.name,
    probe: onOperator(async () =>
      readState(lab, filterOwned(lab, await lab.account.keys.get()), lab.journal.isPending(what)),
    ),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'fingerprint', before: current.state.fingerprint, after: null }],
    apply: () => removeAll(lab, { what, cachedRead: lab.account.keys, remove: ({ name }) => remove(lab, name) }),
  }
}

function readState(lab: Ec2Lab, keys: readonly KeyPairSummary[], isPending = false): Answer<KeyPairState> {
  if (keys.length === 0 && !isPending) return absent
  const [key] = keys
  return present({
    names: keys.map(({ name }) => name),
    fingerprint: key ? (key.fingerprint ?? 'unknown') : 'asked for, not seen yet',
    desired: fingerprintOf(lab.layout.loginKey) ?? 'none',
  })
}

const remove = async (lab: Ec2Lab, KeyName: string): Promise<unknown> =>
  lab.account.call('deleteKeyPair', api => api.deleteKeyPair({ KeyName })).catch(ignoreNotFound)

function ignoreNotFound(error: unknown): void {
  if (!isServiceError(error, /^InvalidKeyPair\.NotFound$/)) throw error
}
