// The copies of etcd that the lab's hosts keep: the timer's snapshots, and those made before a change or a restore.
import { basename } from 'node:path/posix'
import { AndamioError } from '../../engine/errors.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { parseMapping } from '../kubeadm/compare.ts'
import { identityProvider } from '../kubeadm/encryption-config.ts'
import { expectPresent, parseFiles } from '../nodes/target.ts'
import { scheduledSnapshotFolder, verifyChecksumScript } from './snapshot.ts'

const automaticFolder = '/var/backups/andamio'

interface ListedSnapshot {
  readonly host: string
  /** The name of its file or folder: `etcd-TIME.db`, `before-change-TIME`. */
  readonly name: string
  readonly path: string
  readonly time: Date
  /** The file that is, or contains, etcd's database. */
  readonly file: string
}

export interface StoredSnapshot extends ListedSnapshot {
  /** A command that prints the database. */
  readonly print: string
  /** A copy of etcd's folder has no checksum. */
  readonly isDataFolder: boolean
  readonly bytes: number
  readonly kubernetesVersion: string | undefined
  /** The encryption keys of its Secrets, as `encryptionKeyNames` names them. */
  readonly keys: readonly string[]
}

const listScript = sh`for file in ${scheduledSnapshotFolder}/etcd-*.db ${automaticFolder}/etcd-*.tar.gz \
  ${automaticFolder}/*/etcd.db ${automaticFolder}/*/member/snap/db; do
  if [ -f "$file" ]; then echo "$file"; fi
done`

/** Oldest first. `unread` has the reason for each host that could not be read. */
export async function listSnapshots(
  lab: Pick<Reach, 'readOn'>,
  hosts: readonly string[],
): Promise<{ readonly snapshots: readonly ListedSnapshot[]; readonly unread: readonly string[] }> {
  const unread: string[] = []
  const lists = hosts.map(async host => {
    const answer = await lab.readOn(host, listScript).catch((error: Error) => unknown(error.message))
    if (answer.is === 'unknown') unread.push(answer.why)
    const files = answer.is === 'present' ? answer.state : ''
    return [...files.matchAll(/^(.*-(\d{8}T\d{6}Z)[^/\n]*).*$/gm)].map(([file, path = '', stamp = '']) => {
      const time = new Date(stamp.replace(/(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'))
      return { host, name: basename(path), path, time, file }
    })
  })
  const snapshots = (await Promise.all(lists)).flat().sort((a, b) => a.time.getTime() - b.time.getTime())
  return { snapshots, unread }
}

/**
 * Finds a snapshot by its name or path, and searches its bytes, which needs no etcd tools. It belongs to a cluster if
 * it contains that CA, as every namespace does. Throws `backup-mismatch`.
 */
export async function findSnapshot(
  lab: Pick<Reach, 'readOn' | 'hostsOf'>,
  name: string,
  ca: string,
): Promise<StoredSnapshot> {
  const { snapshots, unread } = await listSnapshots(lab, lab.hostsOf('all'))
  const found = snapshots.find(one => [one.name, one.path, one.file].includes(name.replace(/\/$/, '')))
  if (!found) {
    const others = snapshots.map(one => `${one.name} on ${one.host}`).join(', ') || 'none'
    throw unusableSnapshot(name, [`it was not found. The hosts have: ${others}`, ...unread].join('; '))
  }
  const { host, file } = found
  const isDataFolder = !file.endsWith('.db')
  const print = file.endsWith('.tar.gz') ? sh`tar -xzOf ${file} member/snap/db` : sh`cat ${file}`
  const script = sh`export LC_ALL=C
${raw(verifyChecksumScript)}
${raw(isDataFolder ? print : sh`intact ${file}`)} >/dev/null || echo damaged:
${raw(print)} | grep -qF -e ${ca.trim().split('\n').at(-3) ?? ''} || echo foreign:
echo "bytes:$(${raw(print)} | wc -c)"
${raw(print)} | grep -aoP ${searchPatterns.join('|')} | tr -d '\002\006\022' | sort -uV`
  const output = expectPresent(await lab.readOn(host, script, 600), `${file} on ${host}`)
  const findings = parseFiles(output)
  if (findings.has('damaged')) throw unusableSnapshot(name, 'its checksum is wrong')
  if (findings.has('foreign')) throw unusableSnapshot(name, 'it is of another cluster than the backup')
  const encrypted = [...output.matchAll(/^k8s:enc:(\w+):v\d:(.+):$/gm)].map(([, type, key]) => `${key} (${type})`)
  return {
    ...found,
    print,
    isDataFolder,
    bytes: Number(findings.get('bytes')),
    // Earlier revisions may have the version from before an upgrade.
    kubernetesVersion: findings
      .get('kubernetesVersion')
      ?.match(/[\d.]+/g)
      ?.at(-1),
    keys: [...encrypted, ...(/^v1Secret$/m.test(output) ? [identityProvider] : [])],
  }
}

/** A line of the ConfigMap kubeadm-config, the prefix of an encrypted object, and the protobuf header of a plain Secret. */
const searchPatterns: readonly string[] = [
  String.raw`^kubernetesVersion: v[\d.]+`,
  String.raw`k8s:enc:\w+:v\d:[\w .-]+:`,
  String.raw`^\x02v1\x12\x06Secret(?=\x12)`,
]

interface EncryptionConfiguration {
  readonly resources?: readonly {
    readonly providers?: readonly Record<string, { name?: string; keys?: readonly { name: string }[] } | null>[]
  }[]
}

/** The names of the decryption keys in an EncryptionConfiguration: `key1 (secretbox)`, `identity`. */
export function encryptionKeyNames(config: string): readonly string[] {
  const { resources = [] } = (parseMapping(config) ?? {}) as EncryptionConfiguration
  return resources
    .flatMap(({ providers = [] }) => providers.flatMap(provider => Object.entries(provider)))
    .flatMap(([type, settings]) =>
      type === identityProvider
        ? [identityProvider]
        : (settings?.keys ?? [settings]).map(key => `${key?.name} (${type})`),
    )
}

export const unusableSnapshot = (
  name: string,
  cause: string,
  next = 'Choose another snapshot, or omit --snapshot.',
): AndamioError =>
  new AndamioError({ code: 'backup-mismatch', message: `The snapshot ${name} cannot be restored`, cause, next })
