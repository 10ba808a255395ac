import { basename } from 'node:path/posix'
import type { Failure } from '../../engine/report/events.ts'
import { absent, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { compareYaml, type Difference, parseMapping } from '../kubeadm/compare.ts'
import {
  type Component,
  components,
  componentsOf,
  configScript,
  type DesiredSettings,
  encryptionFlag,
  type NodePaths,
  type NodeSettings,
  nodePaths,
  resolveSettings,
} from '../kubeadm/config.ts'
import { createEncryptionScript, identityProvider } from '../kubeadm/encryption-config.ts'
import { dryRunRecordPath, KubeadmDryRun } from '../kubeadm/render.ts'
import { type Files, isRunning, type NodesWriter, nodesProbe, parseFiles, runningScript } from '../nodes/target.ts'
import { certificatesScript, compareCredential, credentials, credentialsOf, issueScript } from './certificates.ts'
import { updatePeerUrl } from './etcd.ts'
import { restartAnnotation, restartComponents } from './restart.ts'
import { copySharedFiles, type HostByFile } from './shared-files.ts'

interface StaticPods {
  readonly settings: DesiredSettings
  /** Only a member has static pods to compare before its init or join has ended. */
  readonly is: 'member' | 'first' | 'joiner'
  readonly holders: HostByFile
}

/** Differences from what kubeadm would write, and the actions that repair them. */
export type Repair = {
  readonly changes: readonly Difference[]
  readonly restart: readonly Component[]
  /** Files of the credentials to issue again. */
  readonly reissue: readonly string[]
  /** Shared files to fetch from other control planes. */
  readonly fetch: readonly string[]
  /** Copies of manifests in the kubelet's folder, which it would run as well. */
  readonly strays: readonly string[]
  /** Private files that other users can read. */
  readonly exposed: readonly string[]
}

type State = Repair & {
  readonly isRecorded: boolean
  /** The inventory's own encryption file equals the one that the API server uses. */
  readonly keepsKeys?: boolean
}

/** Without its data, a member with this flag fails. Without the flag it would bootstrap an empty cluster. */
const existingClusterFlag = { 'initial-cluster-state': 'existing' }

/** The manifests, certificates and kubeconfigs of one control plane, as kubeadm writes them for the inventory. */
export function staticPods(
  { settings: desired, is: kind, holders }: StaticPods,
  paths = nodePaths(),
): Resource<State, NodesWriter> {
  const { host, isHighlyAvailable, flags } = desired
  const settings = resolveSettings(desired)
  const customEncryptionFile = flags?.apiServer?.[encryptionFlag]
  let rendering: KubeadmDryRun | undefined
  function render(): KubeadmDryRun {
    const etcd = { ...flags?.etcd, ...(isHighlyAvailable && existingClusterFlag) }
    rendering ??= new KubeadmDryRun('static-pods', { ...settings.now(), flags: { ...flags, etcd } }, paths)
    return rendering
  }
  return {
    kind: 'static-pods',
    id: host,
    // A controller exits when it loses its leadership, as while another host's etcd restarts.
    waits: true,
    probe: nodesProbe(async nodes => {
      const script = staticPodsScript(paths, Object.keys(holders), desired.isEtcdHost)
      const output = await nodes.read(
        host,
        customEncryptionFile ? `${sameKeysScript(paths, String(customEncryptionFile))}\n${script}` : script,
      )
      if (output.is !== 'present') return output
      const files = parseFiles(output.state)
      if (kind !== 'member' && files.get('cluster')?.trim() !== desired.lab) return absent
      if (settings.value === undefined) return unknown(`until ${settings.what} are known`)
      const rendered = await render().read(nodes, files)
      if (rendered.is !== 'present') return rendered
      const repair = planRepair(files, rendered.state, settings.value, holders, paths)
      return present({ ...repair, isRecorded: render().isRecorded(files), keepsKeys: files.has('same keys') })
    }),
    diff(current) {
      // On a slow host, a new controller exits until the API server answers, and the kubelet starts it again.
      if (current.is === 'present')
        return current.state.changes.filter(change => kind === 'member' || !isStopped(change))
      // A join writes this flag itself, and `kubeadm init` cannot run with it.
      return isHighlyAvailable && kind === 'first' && !desired.etcdServers
        ? [{ attribute: 'etcd --initial-cluster-state', before: null, after: 'existing' }]
        : []
    },
    refuse: current =>
      current.is === 'present' && !current.state.keepsKeys
        ? findDroppedEncryption(host, current.state.changes)
        : undefined,
    async apply(nodes, current) {
      if (current.is === 'absent') return
      const on = await nodes.shell(host)
      const { restart, fetch } = current.state
      await copySharedFiles(nodes, Object.fromEntries(fetch.map(path => [path, holders[path] ?? ''])), on)
      const rendered = await render().files(nodes)
      await restartComponents(nodes, {
        host,
        manifests: new Map(restart.map(name => [name, rendered.get(`${name}.yaml`) ?? ''])),
        prepare: repairScript(current.state, settings.now(), paths),
      })
      if (restart.includes('etcd')) await updatePeerUrl(nodes, on, settings.now().address)
      await render().record(nodes, on)
    },
    async adopt(writer, current) {
      if (current.is === 'absent' || current.state.isRecorded) return
      const nodes = await writer()
      const on = await nodes.shell(host)
      await on.run(configScript(paths, settings.now()), { what: "write kubeadm's configuration" })
      await render().record(nodes, on)
    },
  }
}

const isStopped = ({ attribute }: Difference): boolean => attribute.endsWith(' running')

/** Prints the name of the cluster, once the host's init or join has ended. */
function clusterNameScript(paths: NodePaths, isEtcdHost: boolean): string {
  const [file, pattern] = isEtcdHost
    ? [paths.initConfig, 's/^clusterName: /cluster:/p']
    : [paths.adminConf, '/^clusters:/,/^contexts:/s/^  name: /cluster:/p']
  return sh`if [ -e ${file} ] && [ ! -e ${paths.initMarker} ] && [ ! -e ${paths.joinMarker} ]; then sed -n ${pattern} ${file}; fi`
}

/** Prints files as `filesScript` does, and a few findings in the same form. */
export const staticPodsScript = (paths: NodePaths, shared: readonly string[], isEtcdHost = false): string => sh`
${raw(clusterNameScript(paths, isEtcdHost))}
grep -Has '' -- ${paths.manifests}/* ${dryRunRecordPath('static-pods', paths)}
${raw(certificatesScript(paths))}
for file in ${shared}; do if [ ! -s "$file" ]; then echo "missing:$file"; fi; done
find ${paths.kubernetes} -type f -perm /066 '(' -name '*.key' -o -name '*.conf' -o -path ${paths.encryption} ')' -printf 'exposed:%p\n' 2>/dev/null
${raw(runningScript(components))}`

const sameKeysScript = ({ manifests }: NodePaths, file: string): string => sh`
used=$(sed -n ${`s/^ *- --${encryptionFlag}=//p`} ${manifests}/kube-apiserver.yaml 2>/dev/null)
if cmp -s "$used" ${file}; then echo 'same keys:'; fi`

/** Fields that differ by design: --initial-cluster matters only at a member's first start. */
const ignored = [' --initial-cluster', ` metadata.annotations.${restartAnnotation}`]

export function planRepair(
  files: Files,
  rendered: Files,
  settings: NodeSettings,
  holders: HostByFile,
  paths: NodePaths,
): Repair {
  const listed = (name: string): readonly string[] => files.get(name)?.trim().split('\n') ?? []
  const relative = (path: string): string => path.slice(paths.kubernetes.length + 1)
  const pods = componentsOf(settings).map(name => {
    const changes = compareYaml(name, files.get(`${paths.manifests}/${name}.yaml`), rendered.get(`${name}.yaml`) ?? '')
    return { name, changes: changes.filter(({ attribute }) => !ignored.some(end => attribute.endsWith(end))) }
  })
  const invalid = credentialsOf(settings)
    .map(credential => ({ ...credential, changes: compareCredential(credential, files, settings, paths) }))
    .filter(({ changes }) => changes.length > 0)
  const strays = [...files].flatMap(([path, text]) => (isStray(path, text, paths) ? [path] : []))
  const fetch = listed('missing').filter(path => holders[path] !== undefined)
  const exposed = listed('exposed').toSorted()
  const stopped = componentsOf(settings).filter(name => !isRunning(files, name))
  const changed = new Set([
    ...pods.flatMap(({ name, changes }) => (changes.length > 0 ? [name] : [])),
    ...invalid.flatMap(({ usedBy }) => usedBy ?? []),
  ])
  // A stopped but unchanged component is restarted only if something else is repaired, which may unblock it.
  const hasRepairs = changed.size + fetch.length + strays.length > 0
  return {
    changes: [
      ...[...pods, ...invalid].flatMap(({ changes }) => changes),
      ...fetch.map(path => ({ attribute: relative(path), before: null, after: `a copy from ${holders[path]}` })),
      ...strays.map(path => ({ attribute: relative(path), before: 'a second manifest', after: null })),
      ...exposed.map(path => ({ attribute: `${relative(path)} mode`, before: 'open to others', after: '0600' })),
      ...stopped
        .filter(name => !changed.has(name))
        .map(name => ({ attribute: `${name} running`, before: false, after: true })),
    ],
    restart: components.filter(name => changed.has(name) || (hasRepairs && stopped.includes(name))),
    reissue: invalid.map(({ file }) => file),
    fetch,
    strays,
    exposed,
  }
}

function isStray(path: string, text: string, { manifests }: NodePaths): boolean {
  if (!path.startsWith(`${manifests}/`) || components.some(name => basename(path) === `${name}.yaml`)) return false
  const { name } = (parseMapping(text)?.metadata ?? {}) as { readonly name?: Component }
  return name !== undefined && components.includes(name)
}

export function repairScript({ reissue, strays, exposed }: Repair, settings: NodeSettings, paths: NodePaths): string {
  const invalid = credentials.filter(({ file }) => reissue.includes(file))
  const aside = `${paths.kubernetes}/tmp`
  return [
    configScript(paths, settings),
    settings.encryption ? createEncryptionScript(paths, identityProvider) : '',
    ...exposed.map(path => sh`chmod 600 ${path}`),
    ...strays.map(path => sh`mkdir -p ${aside}; mv -f ${path} ${aside}/`),
    ...invalid.map(credential => issueScript(credential, settings, paths)),
  ].join('\n')
}

/** Secrets that were encrypted with another configuration could no longer be read. */
export function findDroppedEncryption(host: string, changes: readonly Difference[]): Failure | undefined {
  const file = changes.find(({ attribute }) => attribute === `kube-apiserver --${encryptionFlag}`)?.before
  if (typeof file !== 'string') return undefined
  return {
    code: 'encryption-dropped',
    message: `The API server on ${host} encrypts Secrets with ${file}, which is not set in the inventory`,
    place: host,
    cause: 'Without that file, the Secrets could no longer be read.',
    next: `Set control-plane: { apiServerFlags: { ${encryptionFlag}: ${file} } }, and add its folder to apiServerMounts. To use another file, make it an exact copy first.`,
  }
}
