import { randomBytes } from 'node:crypto'
import { AndamioError } from '../../engine/errors.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { isNotFound } from '../api/errors.ts'
import { refOf } from '../api/objects.ts'
import { nodePaths } from '../kubeadm/config.ts'
import {
  encryptionConfig,
  identityProvider,
  type Key,
  keyNameLine,
  parseKeyNames,
  parseKeys,
} from '../kubeadm/encryption-config.ts'
import { expectPresent, filesScript, type NodesWriter, nodesProbe, parseFiles } from '../nodes/target.ts'
import { compactScript } from './alarms.ts'
import { etcdctlScript, findEtcdHost } from './etcd.ts'
import { restartComponents } from './restart.ts'

const paths = nodePaths()
const apiServerManifest = `${paths.manifests}/kube-apiserver.yaml`

/** A host without the file stores Secrets unencrypted. */
export const usesOnlyKey = (key: string, namesByHost: readonly (readonly string[])[]): boolean =>
  namesByHost.every(names => (names.join() || identityProvider) === key)

/**
 * All Secrets in etcd are encrypted with one key, or with none if that is `identity`. Each stage reaches every API
 * server before the next begins, so each can read what any other writes. A run that was killed goes through the stages
 * again, with the keys that the hosts have.
 */
export function secretsEncrypted(
  name: string,
  hosts: readonly string[],
): Resource<readonly (readonly string[])[], NodesWriter> {
  return {
    kind: 'secrets-encryption',
    id: 'etcd',
    probe: nodesProbe(async nodes => {
      const answers = await Promise.all(
        hosts.map(host => nodes.read(host, filesScript([paths.encryption], keyNameLine))),
      )
      const unreadable = answers.find(answer => answer.is === 'unknown')
      return (
        unreadable ?? present(answers.flatMap(answer => (answer.is === 'present' ? [parseKeyNames(answer.state)] : [])))
      )
    }),
    diff(current) {
      if (current.is === 'absent' || usesOnlyKey(name, current.state)) return []
      return [
        {
          attribute: 'key',
          before: [...new Set(current.state.flat())].sort().join(', ') || identityProvider,
          after: name,
        },
      ]
    },
    async apply(nodes) {
      const current = new Map(await Promise.all(hosts.map(async host => [host, await readKeys(nodes, host)] as const)))
      for (const stage of planKeyRotation(name, [...current.values()])) {
        if (stage === 'rewrite') await rewriteSecrets(nodes, hosts[0] ?? '', name)
        else
          for (const [host, keys] of current) {
            const next = stage(keys)
            if (encryptionConfig(next) !== encryptionConfig(keys)) await installKeys(nodes, host, next)
            current.set(host, next)
          }
      }
    },
  }
}

type Stage = 'rewrite' | ((keys: readonly Key[]) => readonly Key[])

/** A key that any host has is never generated again. */
export function planKeyRotation(name: string, current: readonly (readonly Key[])[]): readonly Stage[] {
  const generated =
    name === identityProvider ? { name } : { name, secret: new Secret(randomBytes(32).toString('base64')) }
  const key = current.flat().find(known => known.name === name) ?? generated
  const others = (keys: readonly Key[]): readonly Key[] => keys.filter(other => other.name !== name)
  const decrypt: Stage = keys => (others(keys).length < keys.length ? keys : [...keys, key])
  const encrypt: Stage = keys => [key, ...others(keys)]
  return [...(current.length > 1 ? [decrypt] : []), encrypt, 'rewrite', () => [key]]
}

async function readKeys(nodes: NodesWriter, host: string): Promise<readonly Key[]> {
  const files = parseFiles(expectPresent(await nodes.read(host, filesScript([paths.encryption])), paths.encryption))
  const keys = parseKeys(files.get(paths.encryption) ?? '')
  if (keys) return keys
  throw new AndamioError({
    code: 'encryption-edited',
    message: `${paths.encryption} on ${host} was edited, so its keys were left as they are`,
    place: host,
    next:
      'Undo the edit. To keep it, copy the file on every control plane, ' +
      "set the copy's path in apiServerFlags, and add its folder to apiServerMounts.",
  })
}

async function installKeys(nodes: NodesWriter, host: string, keys: readonly Key[]): Promise<void> {
  const manifest = expectPresent(await nodes.read(host, sh`cat ${apiServerManifest}`), apiServerManifest)
  await restartComponents(nodes, {
    host,
    manifests: new Map([['kube-apiserver', manifest]]),
    prepare: sh`(umask 077; cat >${paths.encryption}.new); sync ${paths.encryption}.new; mv -f ${paths.encryption}.new ${paths.encryption}`,
    stdin: encryptionConfig(keys),
  })
}

/** Even an empty patch makes the API server rewrite an object that is not encrypted with the first key. */
async function rewriteSecrets(nodes: NodesWriter, host: string, name: string): Promise<void> {
  const api = await nodes.apiWriter()
  const on = await nodes.shell(await findEtcdHost(nodes, host))
  await api.until(`all Secrets to be stored with ${name}`, 600, async () => {
    const kind = { apiVersion: 'v1', kind: 'Secret', resource: 'secrets', namespaced: true }
    const secrets = await api.listMetadata(kind, {})
    const rewrites = secrets.map(secret => api.patch(refOf({ ...secret, ...kind }), {}))
    for (const rewrite of await Promise.allSettled(rewrites))
      if (rewrite.status === 'rejected' && !isNotFound(rewrite.reason)) throw rewrite.reason
    const left = await on.run(countOthersScript(name), { what: 'check the Secrets in etcd' })
    return left === '0' || `${left} remaining`
  })
  // Earlier revisions of the Secrets stay in etcd's file, and so in snapshots, until it is compacted and rewritten.
  await on.run(`${compactScript}\ncompact`, { what: 'compact and defragment etcd', timeoutSeconds: 600 })
}

/** Counts the Secrets in etcd that do not start with the prefix of this key. */
const countOthersScript = (name: string): string => sh`${raw(etcdctlScript)}
fields=$(etcdctl get --prefix /registry/secrets/ --write-out fields)
printf '%s\n' "$fields" | grep '^"Value" : ' | grep -cvF ${`"Value" : "${name === identityProvider ? 'k8s\\x00' : `k8s:enc:secretbox:v1:${name}:`}`} || :`
