// Puts the etcd data and keys of a backup on the first control plane. `kubeadm init` keeps both.
import { dirname } from 'node:path/posix'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import type { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { etcdCaFiles, sharedFiles } from '../control-plane/shared-files.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { pullScript } from '../kubeadm/images-pulled.ts'
import { clearNodeScript } from '../kubeadm/wipe.ts'
import { componentVersionsOf, etcdImage } from '../versions.ts'
import { type Backup, controlPlaneSection, readSection } from './archive.ts'
import { copyOutput, unpackFolder } from './folders.ts'
import type { StoredSnapshot } from './stored-snapshots.ts'

const { stateDir, etcdMember, kubernetes, initConfig, joinMarker } = nodePaths()
const stagingDir = `${stateDir}/restore`

/**
 * Defines the shell function `exec_in_image PROGRAM ARG...`, for subshells. etcd's programs are only in its image.
 * `ctr run` may succeed without the output of a program that ends at once. So output is taken from `read_in_image`,
 * which repeats a program that only reads and always prints.
 */
const inImageScript = (image: string): string => sh`
ctr --namespace k8s.io images list --quiet | grep -qxF ${image} || ${raw(pullScript(image))}
exec_in_image() {
  program=$1; shift
  exec ctr --namespace k8s.io run --rm --mount ${`type=bind,src=${stagingDir},dst=${stagingDir},options=rbind:rw`} \
    ${image} "$program-$$" "/usr/local/bin/$program" "$@" </dev/null
}
read_in_image() {
  for _ in 1 2 3 4 5; do
    output=$(exec_in_image "$@") || return
    if [ -n "$output" ]; then printf '%s\n' "$output"; return; fi
  done
  echo "ctr has lost the output of $1 five times" >&2
  return 1
}`

const socket = `unix://${stagingDir}/etcd.sock`

/**
 * Starts etcd once on the staged data, without a network. A snapshot keeps its alarms, with which the restored cluster
 * would refuse every write. The start resumes the compaction that the restore has marked; asking for it again is an
 * error, but waits for its end.
 */
const disarmScript = sh`
(exec_in_image etcd --data-dir ${stagingDir}/etcd --listen-client-urls ${socket} --advertise-client-urls http://127.0.0.1:2379 \
  --listen-peer-urls http://127.0.0.1:0 --enable-grpc-gateway=false) >${stagingDir}/etcd.log 2>&1 9>&- &
server=$!
trap 'kill $server 2>/dev/null && wait $server || :' EXIT; trap 'exit 143' HUP INT TERM PIPE
staged() (exec_in_image etcdctl --endpoints ${socket} "$@")
end=$(($(date +%s) + 300))
until [ -S ${stagingDir}/etcd.sock ] && alarms=$(read_in_image etcdctl --endpoints ${socket} alarm list -w json 2>/dev/null); do
  if ! kill -0 $server 2>/dev/null || [ "$(date +%s)" -gt $end ]; then tail -n 5 ${stagingDir}/etcd.log >&2; exit 1; fi
  sleep 0.5
done
if echo "$alarms" | grep -q '"alarm"'; then
  staged alarm disarm --command-timeout 60s >&2
  staged compaction --physical 1 --command-timeout 600s >/dev/null 2>&1 || :
  staged defrag --command-timeout 600s >&2
fi`

/**
 * Clients must never see a revision again that they have seen before the restore, or after an earlier restore of any
 * snapshot. So the new revision follows the clock, at a higher rate than etcd can write.
 */
const revisionsPerSecond = 100_000

const stageBackup = (on: HostShell, backup: Backup): Promise<void> =>
  unpackFolder(on, stagingDir, controlPlaneSection, () => readSection(backup, controlPlaneSection))

/**
 * Restores the data of a single-member etcd into a staging folder, without disturbing the running etcd. `snapshot`
 * replaces the backup's snapshot.
 */
export async function stageEtcd(
  on: HostShell,
  address: string,
  backup: Backup,
  snapshot?: StoredSnapshot & { readonly on: HostShell },
): Promise<void> {
  const file = `${stagingDir}/snapshot.db`
  await stageBackup(on, backup)
  if (snapshot) await copyOutput(snapshot.on, snapshot.print, on, file)
  const peer = `https://${address}:2380`
  const { etcd } = componentVersionsOf(snapshot?.kubernetesVersion ?? backup.kubernetesVersion)
  const script = sh`${raw(inImageScript(etcdImage(etcd)))}
status=$(read_in_image etcdutl snapshot status ${file})
now=$(date +%s)
bump=$((now * ${revisionsPerSecond} - $(echo "$status" | cut -d , -f 2)))
(exec_in_image etcdutl snapshot restore ${file} --data-dir ${stagingDir}/etcd --name ${on.host} \
  --initial-cluster ${`${on.host}=${peer}`} --initial-advertise-peer-urls ${peer} --initial-cluster-token "restored-$now" \
  --bump-revision $((bump > 0 ? bump : 1)) --mark-compacted ${snapshot?.isDataFolder ? ['--skip-hash-check'] : []}) >&2
${raw(disarmScript)}`
  on.waiting('etcdutl snapshot restore', 1800)
  await on.run(script, { what: 'etcdutl snapshot restore', timeoutSeconds: 1800 })
}

export async function clearNode(on: HostShell): Promise<void> {
  await on.run(clearNodeScript, { what: 'kubeadm reset', timeoutSeconds: 900 })
}

const moveDataScript = sh`install -d -m 0700 "$(dirname ${etcdMember})"
mv etcd/member ${etcdMember}
sync -f ${etcdMember}`

/** One command, which also completes if this run is killed: the host never looks blank to another run. */
async function install(on: HostShell, what: string, keys: readonly string[], extraScript: string): Promise<void> {
  const script = sh`${raw(clearNodeScript)}
cd ${stagingDir}
for file in ${keys}; do
  if [ -e ".$file" ]; then cp -p --parents ".$file" /; fi
done
${raw(extraScript)}
sync -f ${kubernetes}
rm -rf ${stagingDir}`
  await on.run(script, { what, timeoutSeconds: 900 })
}

export const installEtcd = (on: HostShell): Promise<void> =>
  install(on, "replace etcd's data", sharedFiles, moveDataScript)

/** Prepares the host as the first member of this lab's external etcd. The next play starts the member. */
export function installExternalEtcd(on: HostShell, lab: string): Promise<void> {
  const mark = sh`: >${joinMarker}; echo ${`clusterName: ${lab}`} >${initConfig}`
  return install(on, "replace etcd's data", etcdCaFiles, `${mark}\n${moveDataScript}`)
}

/** A different file at that path is kept beside it, as `PATH.~1~`. */
export async function installEncryption(on: HostShell, path: string, config: Secret): Promise<void> {
  const script = sh`umask 077; mkdir -p ${dirname(path)}; cat >${path}.new; sync ${path}.new
if [ -e ${path} ] && [ "$(cat ${path})" = "$(cat ${path}.new)" ]; then rm ${path}.new
else mv --backup=numbered ${path}.new ${path}; fi`
  await on.run(script, { what: `write ${path}`, stdin: config.reveal() })
}

/** Installs the keys on the host that runs `kubeadm init`, if etcd is external. */
export async function installKeys(on: HostShell, backup: Backup): Promise<void> {
  await stageBackup(on, backup)
  await install(on, "replace the cluster's keys", sharedFiles, '')
}
