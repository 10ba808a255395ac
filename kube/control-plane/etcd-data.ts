// Locates etcd's data on a host. If it is missing or has moved, the user gets advice and chooses which data to keep.
import { dirname, join, relative, resolve } from 'node:path/posix'
import { adviseRestore, commandFor, type LabSelection } from '../../engine/inventory/command-for.ts'
import type { NewestBackup } from '../../engine/report/events.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { parseMapping } from '../kubeadm/compare.ts'
import { type NodePaths, nodePaths } from '../kubeadm/config.ts'
import { type Files, filesScript } from '../nodes/target.ts'

export interface EtcdData {
  /** /var/lib/etcd contains data. */
  readonly hasData: boolean
  /** The data contains none of kubeadm's objects, as after etcd has started on an empty folder. */
  readonly isEmpty: boolean
  /** Another folder that etcd's manifest names or, without a valid manifest, that has newer data. */
  readonly otherFolder: string | undefined
}

/** Prints lines as `filesScript` does. etcd's keys are plain text in its file, so it need not run. */
export function etcdDataScript({ etcdMember, manifests }: NodePaths): string {
  const folder = dirname(etcdMember)
  return sh`if [ -e ${etcdMember}/wal ]; then
  echo 'etcd data:'
  grep -qsF -e rolebindings/kubeadm: -e kube-system/kubeadm ${etcdMember}/snap/db || echo "etcd search:$?"
fi
for own in ${etcdMember}/wal/*.wal; do :; done
for wal in ${dirname(folder)}/*etcd*/member/wal/*.wal ${folder}/*/member/wal/*.wal; do
  if [ -e "$wal" ] && { [ ! -e "$own" ] || [ "$wal" -nt "$own" ]; }; then echo "etcd newer:$wal"; fi
done
${raw(filesScript([`${manifests}/etcd.yaml`]))}`
}

export function parseEtcdData(files: Files, { etcdMember, manifests }: NodePaths): EtcdData {
  const folder =
    dataFolderOf(files.get(`${manifests}/etcd.yaml`) ?? '') ?? files.get('etcd newer')?.split('/member/wal/')[0]
  return {
    hasData: files.has('etcd data'),
    // Any other status of grep means that it could not read the file.
    isEmpty: files.get('etcd search')?.trim() === '1',
    otherFolder: folder === dirname(etcdMember) ? undefined : folder,
  }
}

type PodSpec = {
  containers: [{ command: string[]; volumeMounts: { name: string; mountPath: string }[] }]
  volumes: { name: string; hostPath?: { path: string } }[]
}

/** The host folder mounted at `--data-dir`. Undefined if there is none, or if the manifest is not valid. */
function dataFolderOf(manifest: string): string | undefined {
  try {
    const { containers, volumes } = (parseMapping(manifest) as { spec: PodSpec }).spec
    const [{ command, volumeMounts }] = containers
    const [, inPod = '/'] = /.*--data-dir[= ](\S+)/.exec(command.join(' ')) ?? []
    const [mount] = volumeMounts
      .filter(({ mountPath }) => !relative(mountPath, inPod).startsWith('..'))
      .toSorted((a, b) => b.mountPath.length - a.mountPath.length)
    const onHost = volumes.find(({ name }) => name === mount?.name)?.hostPath?.path
    return mount && onHost && resolve('/', join(onHost, relative(mount.mountPath, inPod)))
  } catch {
    return undefined
  }
}

/** What the advice needs to know of a lab. */
export interface AdviceContext {
  readonly asked?: LabSelection
  readonly backup?: NewestBackup | undefined
  readonly groups: ReadonlyMap<string, readonly string[]>
}

/** Builds a command for the whole lab, ignoring this run's `--limit`. */
const command = ({ asked }: AdviceContext, playbook: string, ...args: readonly string[]): string =>
  commandFor({ asked: { inventory: asked?.inventory, source: asked?.source } }, playbook, ...args)

/** A new cluster has a new CA, so every node must be taken over. */
export function adviseRestoreOrRestart(lab: AdviceContext): string {
  const flags = (lab.groups.get('cluster') ?? []).flatMap(host => ['--take-over', host])
  return `${adviseRestore(lab, 'objects')}\nOr give up all of the cluster's objects, and start an empty one: ${command(lab, 'up', ...flags)}`
}

/** Each script stops etcd, keeps one copy of the data in /var/lib/etcd, and moves the other to /var/backups/andamio. */
export function dataFolderScripts(otherFolder: string): { readonly keep: string; readonly revert: string } {
  const { etcdMember, manifests } = nodePaths()
  const other = `${otherFolder}/member`
  const choose = (kept: string, dropped: string): string =>
    sh`set -e; ls -d ${kept}; rm -f ${manifests}/etcd.yaml; while pidof -q etcd; do sleep 1; done; to=/var/backups/andamio/unused-$(date -u +%Y%m%dT%H%M%SZ); mkdir -p ${dropped} $to; mv ${dropped} $to`
  return {
    keep: sh`${raw(choose(other, etcdMember))}; mv ${other} ${etcdMember}`,
    // These components' caches hold revisions that the earlier data does not have.
    revert: `${choose(etcdMember, other)}; pidof kube-apiserver kube-controller-manager kube-scheduler | xargs -r kill -9`,
  }
}

export function adviseOnMovedData(lab: AdviceContext, host: string, otherFolder: string): string {
  const { keep, revert } = dataFolderScripts(otherFolder)
  return [
    `Run one of these, then ${command(lab, 'up')}. Each moves the other data to /var/backups/andamio.`,
    `To keep the data of ${otherFolder}: ${command(lab, 'exec', host, '--', keep)}`,
    `To go back to the data of ${dirname(nodePaths().etcdMember)}: ${command(lab, 'exec', host, '--', revert)}`,
  ].join('\n')
}
