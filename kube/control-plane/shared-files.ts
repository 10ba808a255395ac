import { dirname } from 'node:path/posix'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { encryptionFlag, nodePaths } from '../kubeadm/config.ts'
import { expectPresent, filesScript, type NodesReader, parseFiles } from '../nodes/target.ts'

const { kubernetes, encryption, manifests } = nodePaths()

/** Files that are identical on all control planes and cannot be regenerated. The last exists only with encryption. */
export const sharedFiles: readonly string[] = [
  ...['ca', 'front-proxy-ca', 'etcd/ca'].flatMap(name => [`${name}.crt`, `${name}.key`]),
  ...['sa.key', 'sa.pub'],
]
  .map(name => `${kubernetes}/pki/${name}`)
  .concat(encryption)

/** The shared files that the members of an external etcd have too. */
export const etcdCaFiles: readonly string[] = sharedFiles.filter(path => path.includes('/pki/etcd/'))

/** Prints the path of the API server's EncryptionConfiguration, which may be the user's own; nothing if it has none. */
export const encryptionFileScript: string = sh`grep -hsE '^ *- ' ${manifests}/kube-apiserver.yaml |
  sed -nE ${`s/.*--${encryptionFlag}=([^"' ]+).*/\\1/p`} | tail -n 1`

/**
 * Defines the shell function `save_encryption FOLDER`, which copies that file to `encryption.yaml`, or fails. A manifest
 * that was edited by hand may mount it from another path, so the running server's view comes first.
 */
export const saveEncryptionScript: string = sh`save_encryption() (
  file=$(${raw(encryptionFileScript)})
  if [ -z "$file" ]; then file=${encryption}; [ -e "$file" ] || exit 0; fi
  if server=$(pidof -s kube-apiserver) && [ -e "/proc/$server/root$file" ]; then file=/proc/$server/root$file; fi
  [ -s "$file" ] || { echo "$file, the key of the cluster's Secrets, is missing" >&2; exit 1; }
  umask 077; cat "$file" >"$1/encryption.yaml"
)`

/** For each shared file of the cluster, a host that has it. */
export type HostByFile = { readonly [path: string]: string }

export const filesOnHost = (host: string, paths: readonly string[]): HostByFile =>
  Object.fromEntries(paths.map(path => [path, host]))

/** Copies shared files to a host. They pass through this process's memory only. */
export async function copySharedFiles(nodes: NodesReader, holders: HostByFile, to: HostShell): Promise<void> {
  for (const holder of new Set(Object.values(holders))) {
    const paths = Object.keys(holders).filter(path => holders[path] === holder)
    const files = parseFiles(expectPresent(await nodes.read(holder, filesScript(paths)), `The CA of ${holder}`))
    await to.run(sh`mkdir -p ${paths.map(path => dirname(path))}`, { what: "create kubeadm's folders" })
    for (const [path, text] of files) {
      const mode = /\.(crt|pub)$/.test(path) ? '0644' : '0600'
      await to.upload({ path, content: new Secret(text).reveal(), mode, owner: 'root:root' })
    }
  }
}
