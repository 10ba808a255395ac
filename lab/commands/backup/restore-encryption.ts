// Finds the EncryptionConfiguration with which a restored cluster can read its Secrets.
import type { Run } from '../../../engine/play/run/run.ts'
import { Secret } from '../../../engine/shell/secret.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { encryptionKeyNames, unusableSnapshot } from '../../../kube/backup/stored-snapshots.ts'
import { encryptionFlag, nodePaths } from '../../../kube/kubeadm/config.ts'
import { encryptionConfig, identityProvider } from '../../../kube/kubeadm/encryption-config.ts'
import { controlPlane } from '../../../roles/control-plane/role.ts'
import { hasAnotherCluster, mismatchError, type RestorePlan } from './restore-checks.ts'

interface Candidate {
  readonly config: Secret
  /** Where the configuration was found, for messages. */
  readonly source: string
}

export interface Encryption extends Candidate {
  /** Where the API servers will read the configuration. */
  readonly path: string
  /** The inventory names the file, so no join copies it to the other control planes. */
  readonly isUserManaged: boolean
}

/**
 * Returns undefined if the backup's keys are enough. With `canWait`, also if the user's own file does not exist yet:
 * one of their roles may still write it. Throws `backup-mismatch`.
 */
export async function chooseEncryption(
  run: Run,
  plan: RestorePlan,
  { canWait = false } = {},
): Promise<Encryption | undefined> {
  const { backup, snapshot } = plan
  const [host = ''] = run.hosts.inGroup(controlPlaneGroup)
  const configuredPath = run.view(host).varsOf(controlPlane).apiServerFlags[encryptionFlag]
  const isUserManaged = configuredPath !== undefined
  const path = isUserManaged ? String(configuredPath) : nodePaths().encryption
  const { encryptionFile = path } = backup
  if (!isUserManaged && encryptionFile !== path) {
    const next = `Set control-plane: { apiServerFlags: { ${encryptionFlag}: ${encryptionFile} } }, and add its folder to apiServerMounts.`
    throw mismatchError(
      run,
      backup,
      `its Secrets are encrypted with ${encryptionFile}, which the inventory does not name`,
      next,
    )
  }
  if (!isUserManaged && !snapshot) return undefined

  const needed = snapshot?.keys ?? []
  const [best] = (await findCandidates(run, plan, path, isUserManaged))
    .map(one => ({ ...one, missing: needed.filter(key => !encryptionKeyNames(one.config.reveal()).includes(key)) }))
    .sort((a, b) => a.missing.length - b.missing.length)
  if (!best) {
    const cause = `neither the backup nor a control plane has ${path}, the encryption key for Secrets`
    if (!canWait) throw mismatchError(run, backup, cause, `Copy that file to ${host}, then run the same command again.`)
    run.emit({
      type: 'notice',
      level: 'warning',
      text: `So far, ${cause}. Unless a role writes it, the restore stops.`,
    })
    return undefined
  }
  const { missing, ...found } = best
  if (snapshot && missing.length > 0) {
    const cause = `it has Secrets that are stored with ${missing.join(', ')}, which neither the backup nor the hosts have`
    // Our key rotation purges etcd. After a manual rotation, etcd's file keeps traces of a key that no Secret needs.
    if (!isUserManaged || missing.length === needed.length)
      throw unusableSnapshot(snapshot.name, cause, 'Give a backup that was made while that key was in use.')
    const what = `any Secrets that the snapshot still stores with ${missing.join(', ')}`
    await run.gate.consent([{ host, what, detail: `which ${found.source} lacks`, consent: 'yes' }])
  }
  return { ...found, path, isUserManaged }
}

/** Returns the candidate configurations, most likely first. */
async function findCandidates(
  run: Run,
  { backup, snapshot }: RestorePlan,
  path: string,
  isUserManaged: boolean,
): Promise<readonly Candidate[]> {
  async function read(host: string, file: string): Promise<readonly Candidate[]> {
    const answer = await run.reach().readOn(host, sh`cat ${file}`)
    if (answer.is !== 'present' || answer.state === '') return []
    return [{ config: new Secret(`${answer.state}\n`), source: `${file} on ${host}` }]
  }
  // A restore moves etcd's folder aside together with a copy of /etc/kubernetes.
  const snapshotConfigPaths = ['/encryption.yaml', path.replace(/^\/etc/, '')]
  // Earlier releases saved only our file, even if the API server used another.
  const saved = isUserManaged && backup.encryptionFile === undefined ? undefined : backup.encryption
  // Every andamio cluster names its first key key1, so another cluster's key would match by mistake.
  const holders =
    !isUserManaged && (await hasAnotherCluster(run.hosts, backup)) ? [] : run.hosts.inGroup(controlPlaneGroup)
  const plain = new Secret(encryptionConfig([{ name: identityProvider }]), { mixed: true })
  const found = await Promise.all([
    ...(snapshot ? snapshotConfigPaths.map(file => read(snapshot.host, snapshot.path + file)) : []),
    saved ? [{ config: saved, source: 'the backup' }] : [],
    ...holders.map(host => read(host, path)),
    isUserManaged ? [] : [{ config: plain, source: 'a cluster without encryption' }],
  ])
  return found.flat()
}
