import type { Run } from '../../../../engine/play/run/run.ts'
import { quote } from '../../../../engine/shell/quote.ts'
import { cluster } from '../../../../kube/api/cluster.ts'
import type { Pod } from '../../../../kube/api/objects.ts'
import { nfsServer } from '../../../../roles/nfs-server/role.ts'
import { sharedFolder, type Variant } from '../variants.ts'
import { podsOf } from './pods.ts'

export const mountPath = '/app/FileManagerDir'

/** Host and folder that store the files of a shared variant. */
export function sharedStorageLocation(run: Run): { readonly host: string; readonly folder: string } {
  const [host = ''] = run.lab.groups.get('storage') ?? []
  return { host, folder: `${run.view(host).varsOf(nfsServer).path}/${sharedFolder}` }
}

/**
 * Sets `$process` to the `/proc/<pid>` of a pod's process that has the files mounted; the script exits with 1 if there
 * is none. This also works for images without a shell.
 */
export const findProcessScript = (pod: Pod): string => {
  const uid = pod.metadata.uid ?? ''
  return `process=
for cgroup in $(grep -ls -e ${quote(`pod${uid}`)} -e ${quote(`pod${uid.replaceAll('-', '_')}`)} /proc/[0-9]*/cgroup); do
  if grep -qs ' ${mountPath} ' "\${cgroup%/cgroup}/mountinfo"; then process=\${cgroup%/cgroup}; break; fi
done
[ -n "$process" ] || { echo 'the pod has no process on this host' >&2; exit 1; }
`
}

/** Deletes files that clients have uploaded, on the storage host: the protocol has no command for that. */
export async function removeUploadedFiles(run: Run, variant: Variant, names: readonly string[]): Promise<void> {
  const remove = (folder: string) => `rm -f -- ${names.map(name => `${folder}/${quote(name)}`).join(' ')}\n`
  if (variant.shared) {
    const { host, folder } = sharedStorageLocation(run)
    return runOnHost(run, host, remove(quote(folder)))
  }
  const session = await run.hosts.api(cluster)
  if (session.is !== 'present') throw new Error('there is no cluster')
  const [pod] = await podsOf(session.state.reader, 'server')
  if (pod?.spec.nodeName === undefined) throw new Error('no server runs')
  await runOnHost(run, pod.spec.nodeName, findProcessScript(pod) + remove(`"$process/root${mountPath}"`))
}

async function runOnHost(run: Run, host: string, script: string): Promise<void> {
  const { connection } = await run.hosts.session(host)
  const { code, stderr } = await connection.exec('sh -s', { stdin: script, timeoutSeconds: 60 })
  if (code !== 0) throw new Error(`${host}: ${stderr.trim() || `status ${code}`}`)
}
