import type { HostShell } from '../../engine/resource/host-shell.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { removePodNetworkScript } from '../nodes/pod-network.ts'
import {
  components,
  configScript,
  criSocket,
  ignoreKernelCheckScript,
  type NodePaths,
  type NodeSettings,
} from './config.ts'
import { createEncryptionScript } from './encryption-config.ts'

/** Preflight checks that fail because of an unfinished init of the same cluster; all others stay active. */
const leftoverChecks = [
  ...components.map(name => `FileAvailable--etc-kubernetes-manifests-${name}.yaml`),
  'DirAvailable--var-lib-etcd',
  ...[6443, 10259, 10257, 10250, 2379, 2380].map(port => `Port-${port}`),
].join(',')

/**
 * Starts or completes an init. Checks the state of the host itself, because the
 * init of a killed run may have continued until the host's lock was free. A marker file exists while an init that
 * started on an empty host is unfinished; it lists the keys that were there before. A completed init skips the addons:
 * the role `addons` restores them, and init would overwrite the user's settings. kubeadm then records them as disabled,
 * so its configuration is uploaded once more.
 */
export const initScript = (paths: NodePaths, settings: NodeSettings): string => sh`
${raw(prepareScript(paths, settings))}
skipped=show-join-command
if [ ! -e ${paths.initMarker} ]; then skipped=$skipped,addon; fi
kubeadm init --config ${paths.initConfig} --skip-token-print --skip-phases="$skipped" --ignore-preflight-errors="$ignored" >&2
if [ ! -e ${paths.initMarker} ]; then kubeadm init phase upload-config kubeadm --config ${paths.initConfig} >&2; fi
rm -f ${paths.initMarker}`

/** The phases of an init that start the control plane and write nothing to its API. */
export const startControlPlaneScript = (paths: NodePaths, settings: NodeSettings): string => sh`
${raw(prepareScript(paths, settings))}
skipped=upload-config,upload-certs,mark-control-plane,bootstrap-token,kubelet-finalize,addon,show-join-command
kubeadm init --config ${paths.initConfig} --skip-phases="$skipped" --ignore-preflight-errors="$ignored" >&2`

/** Writes the configuration, and sets `$ignored` to the preflight checks that may fail. */
const prepareScript = (paths: NodePaths, settings: NodeSettings): string => sh`
${raw(configScript(paths, settings))}
${raw(settings.encryption ? createEncryptionScript(paths, settings.encryption) : exitIfEncryptedScript(paths))}
ignored=none
for file in ${paths.initMarker} ${paths.adminConf} ${settings.etcdServers ? `${paths.kubernetes}/pki/sa.key` : paths.etcdMember} ${raw(paths.manifests)}/*.yaml; do
  if [ -e "$file" ]; then ignored=${leftoverChecks}; fi
done
if [ "$ignored" = none ]; then ls ${paths.kubernetes}/pki > ${paths.initMarker} 2>/dev/null || [ -e ${paths.initMarker} ]; fi
${raw(ignoreKernelCheckScript(paths))}`

/** A playbook that skips the cluster survey does not detect encryption at rest, so its init would turn it off. */
const exitIfEncryptedScript = ({ encryption, etcdMember, manifests }: NodePaths): string => sh`
if [ -e ${etcdMember} ] && grep -qsF ${encryption} ${manifests}/kube-apiserver.yaml; then
  echo 'The Secrets of this cluster are encrypted: repair it with andamio up.' >&2; exit 1
fi`

/**
 * Restores the objects that an init creates, on a member of a control plane with several hosts. A whole init would also
 * write a manifest with which etcd bootstraps a new cluster. The kubelet registers its Node only when it starts.
 */
export const restoreObjectsScript = (paths: NodePaths, settings: NodeSettings): string => sh`
${raw(configScript(paths, settings))}
systemctl restart kubelet
for phase in 'upload-config all' bootstrap-token mark-control-plane; do
  kubeadm init phase $phase --config ${paths.initConfig} >/dev/null
done`

const resetScript = (paths: NodePaths): string => sh`
kubeadm reset --force --cri-socket ${criSocket}
rm -f ${paths.initMarker} ${paths.joinMarker}
${raw(removePodNetworkScript)}`

/** Removes what kubeadm has created on a node. */
export async function resetNode(on: HostShell, paths: NodePaths): Promise<void> {
  await on.run(resetScript(paths), { what: 'kubeadm reset', timeoutSeconds: 300 })
}

/** Copies the keys and etcd's data, if the host has them. */
export const copyClusterScript = (paths: NodePaths): string => sh`
aside=/var/backups/andamio/before-reset-$(date -u +%Y%m%dT%H%M%SZ)
if [ -e ${paths.kubernetes}/pki/ca.key ]; then mkdir -p -m 0700 "$aside"; cp -a ${paths.kubernetes} "$aside"; fi
if [ -e ${paths.etcdMember} ]; then ${raw(snapshotScript(paths))}; fi`

/**
 * Copies etcd's data and prints the path of the copy. A running etcd is stopped (SIGSTOP) during the copy, which is
 * then as consistent as after a power cut. etcd always gets SIGCONT: SIGKILL runs no trap, so a separate process
 * sends the signal when the pipe to the copying process closes.
 */
export const snapshotScript = (paths: NodePaths, folder = '/var/backups/andamio'): string => sh`
umask 077
mkdir -p ${folder}
copy=${folder}/etcd-$(date -u +%Y%m%dT%H%M%SZ).tar.gz
etcd=
for process in /proc/[0-9]*; do
  if [ "$(cat "$process/comm" 2>/dev/null)" = etcd ]; then etcd="$etcd \${process#/proc/}"; fi
done
if [ -n "$etcd" ]; then
  pipe=$(mktemp -d); mkfifo "$pipe/end"
  setsid sh -c 'read -r _ <"$0/end"; kill -CONT "$@"' "$pipe" $etcd </dev/null >/dev/null 2>&1 9>&- &
  exec 8>"$pipe/end"; rm -r "$pipe"
  trap 'kill -CONT $etcd' EXIT; trap 'exit 143' HUP INT TERM PIPE
  kill -STOP $etcd
fi
tar -C "$(dirname ${paths.etcdMember})" -czf "$copy" member
printf '%s\n' "$copy"`
