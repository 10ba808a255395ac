// Takes a snapshot of etcd.
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { etcdctlScript } from '../control-plane/etcd.ts'
import { encryptionFileScript, saveEncryptionScript, sharedFiles } from '../control-plane/shared-files.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { parsePodSubnet, podSubnetLine } from '../nodes/pod-network.ts'
import { parseServiceSubnet, serviceSubnetLine } from '../nodes/service-subnet.ts'
import { type Contents, controlPlaneSection } from './archive.ts'
import { copyOutput, packFolder } from './folders.ts'

/** Where the systemd timer saves etcd snapshots on the storage host. */
export const scheduledSnapshotFolder = '/var/backups/etcd-snapshots'

/** Defines the shell function `intact FILE`. A snapshot ends with the SHA-256 of the rest. */
export const verifyChecksumScript = `intact() {
  [ "$(head -c -32 "$1" | sha256sum | cut -c -64)" = "$(tail -c 32 "$1" | od -An -vtx1 | tr -d ' \\n')" ]
}`

/** Defines the shell function `save_snapshot FILE`, for a script under `set -e` on a host that runs etcd. */
export const saveScript = `${etcdctlScript}
${verifyChecksumScript}
save_snapshot() {
  etcdctl snapshot save "$1" >&2
  intact "$1" || { echo "$1 has a wrong checksum" >&2; exit 1; }
  "/proc/$(pidof -s etcd)/root/usr/local/bin/etcdutl" snapshot status "$1" >&2
}`

/** Reads only, and fails without a quorum. Prints this member's alarms, which do not keep it from taking a snapshot. */
export const alarmsScript: string = `${etcdctlScript}
alarms=$(etcdctl alarm list) || exit
member=$(etcdctl endpoint status --write-out fields | sed -n 's/^"MemberID" : //p')
echo "$alarms" | sed -n "s/^memberID:$member alarm://p"`

const apiServerManifest = `${nodePaths().manifests}/kube-apiserver.yaml`

/** Reads only. Prints a line each for the version of Kubernetes, the path of the Secrets' key and the Service range, then the CA. */
export const identityScript = sh`
sed -n 's/^ *image: .*kube-apiserver:v//p' ${apiServerManifest} || exit
echo "$(${raw(encryptionFileScript)})"
echo "$(grep -m 1 -E ${serviceSubnetLine} ${apiServerManifest})"
echo "$(grep -m 1 -E ${podSubnetLine} ${`${nodePaths().manifests}/kube-controller-manager.yaml`})"
cat ${nodePaths().ca}`

type Identity = Pick<Contents, 'kubernetesVersion' | 'encryptionFile' | 'serviceSubnet' | 'podSubnet' | 'ca'>

export function parseIdentity(output: string): Identity {
  const [kubernetesVersion = '', encryptionFile, serviceFlag = '', podFlag = '', ...ca] = output.split('\n')
  const subnets = { serviceSubnet: parseServiceSubnet(serviceFlag), podSubnet: parsePodSubnet(podFlag) }
  return { kubernetesVersion, ...subnets, ca: ca.join('\n'), ...(encryptionFile && { encryptionFile }) }
}

const workDir = `${nodePaths().stateDir}/backup`
const snapshot = `${workDir}/snapshot.db`
const resetWorkDirScript = sh`rm -rf ${workDir}; mkdir -p -m 0700 ${workDir}`
const takeSnapshotScript = sh`${raw(saveScript)}
${raw(resetWorkDirScript)}
save_snapshot ${snapshot}`

/** The keys of a control plane, with a snapshot of `member`, which is the same host unless etcd is external. */
export async function* packControlPlane(on: HostShell, member = on): AsyncIterable<Uint8Array> {
  const isExternal = member.host !== on.host
  if (isExternal) await fetchSnapshot(member, on)
  const enter = sh`trap ${`rm -rf ${workDir}`} EXIT
trap 'exit 143' HUP INT TERM PIPE
${raw(isExternal ? `${verifyChecksumScript}\nintact ${snapshot}` : takeSnapshotScript)}
for file in ${sharedFiles}; do
  if [ -e "$file" ]; then (cd /; cp -p --parents ".$file" ${workDir}); fi
done
${raw(saveEncryptionScript)}
save_encryption ${workDir}
cd ${workDir}`
  yield* packFolder(on, enter, controlPlaneSection)
}

async function fetchSnapshot(member: HostShell, to: HostShell): Promise<void> {
  try {
    await member.run(takeSnapshotScript, { what: 'etcdctl snapshot save', timeoutSeconds: 600 })
    await to.run(resetWorkDirScript, { what: `create ${workDir}` })
    await copyOutput(member, sh`cat ${snapshot}`, to, snapshot)
  } finally {
    await member.run(sh`rm -rf ${workDir}`, { what: `remove ${workDir}` })
  }
}
