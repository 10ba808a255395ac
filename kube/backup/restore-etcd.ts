// Makes one control plane the founder of a cluster with the data and keys of a backup. `kubeadm init` keeps both.
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { etcdCaFiles, sharedFiles } from '../control-plane/shared-files.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { clearNodeScript } from '../kubeadm/wipe.ts'
import { companionsOf, etcdImage } from '../versions.ts'
import { type Backup, readSection } from './archive.ts'
import { copyFile, type HostFile, unpackFolder } from './folders.ts'
import { controlPlaneSection } from './snapshot.ts'

const { ours, etcdMember, kubernetes, initConfig, joinBegun } = nodePaths()
const stage = `${ours}/restore`

/** Defines the shell function `etcdutl`. The program is only in etcd's image. */
const etcdutlScript = (image: string): string => sh`
ctr --namespace k8s.io images list --quiet | grep -qxF ${image} ||
  ctr --namespace k8s.io images pull --hosts-dir /etc/containerd/certs.d ${image} >/dev/null
etcdutl() {
  ctr --namespace k8s.io run --rm --mount ${`type=bind,src=${stage},dst=${stage},options=rbind:rw`} \
    ${image} "etcdutl-$$" /usr/local/bin/etcdutl "$@" </dev/null
}`

/**
 * Clients must never see a revision again that they have seen before the restore, or after an earlier restore of any
 * snapshot. So the new revision follows the clock, at a higher rate than etcd can write.
 */
const revisionsPerSecond = 100_000

const stageBackup = (on: HostShell, backup: Backup): Promise<void> =>
  unpackFolder(on, stage, controlPlaneSection, () => readSection(backup, controlPlaneSection))

/**
 * Prepares the data of a cluster with one member beside that of the running one, which is not disturbed. `snapshot`
 * replaces the one in the backup.
 */
export async function stageEtcd(on: HostShell, address: string, backup: Backup, snapshot?: HostFile): Promise<void> {
  const file = `${stage}/snapshot.db`
  await stageBackup(on, backup)
  if (snapshot) await copyFile(snapshot, { on, path: file })
  const peer = `https://${address}:2380`
  const script = sh`${raw(etcdutlScript(etcdImage(companionsOf(backup.kubernetesVersion).etcd)))}
status=$(etcdutl snapshot status ${file})
now=$(date +%s)
bump=$((now * ${revisionsPerSecond} - $(echo "$status" | cut -d , -f 2)))
etcdutl snapshot restore ${file} --data-dir ${stage}/etcd --name ${on.host} \
  --initial-cluster ${`${on.host}=${peer}`} --initial-advertise-peer-urls ${peer} --initial-cluster-token "restored-$now" \
  --bump-revision $((bump > 0 ? bump : 1)) --mark-compacted >&2`
  await on.run(script, { what: 'etcdutl snapshot restore', timeoutSeconds: 1800 })
}

export async function clearNode(on: HostShell): Promise<void> {
  await on.run(clearNodeScript, { what: 'kubeadm reset', timeoutSeconds: 900 })
}

const moveDataScript = sh`install -d -m 0700 "$(dirname ${etcdMember})"
mv etcd/member ${etcdMember}
sync -f ${etcdMember}`

/** One command, which also completes if this run is killed: the host never looks blank to another run. */
async function install(on: HostShell, what: string, keys: readonly string[], more: string): Promise<void> {
  const script = sh`${raw(clearNodeScript)}
cd ${stage}
for file in ${keys}; do
  if [ -e ".$file" ]; then cp -p --parents ".$file" /; fi
done
${raw(more)}
sync -f ${kubernetes}
rm -rf ${stage}`
  await on.run(script, { what, timeoutSeconds: 900 })
}

export const installEtcd = (on: HostShell): Promise<void> =>
  install(on, "replace etcd's data", sharedFiles, moveDataScript)

/** Leaves the host as an unfinished founder of this lab's external etcd, which the next play completes. */
export function installExternalEtcd(on: HostShell, lab: string): Promise<void> {
  const mark = sh`: >${joinBegun}; echo ${`clusterName: ${lab}`} >${initConfig}`
  return install(on, "replace etcd's data", etcdCaFiles, `${mark}\n${moveDataScript}`)
}

/** For the founder of a control plane whose etcd is external. */
export async function installKeys(on: HostShell, backup: Backup): Promise<void> {
  await stageBackup(on, backup)
  await install(on, "replace the cluster's keys", sharedFiles, '')
}
