// A member of etcd on a host of its own: a static pod under a kubelet that belongs to no cluster, as in kubeadm's manual.
import { stringify } from 'yaml'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { task } from '../../engine/resource/task.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { compareYaml, type Difference } from '../kubeadm/compare.ts'
import {
  configScript,
  criSocket,
  type DesiredSettings,
  type Flags,
  type NodeSettings,
  nodePaths,
  resolveSettings,
} from '../kubeadm/config.ts'
import { clearNodeScript } from '../kubeadm/wipe.ts'
import { filesScript, type NodesWriter, nodesProbe, nodes as nodesTarget, parseFiles } from '../nodes/target.ts'
import { credentialsOf, etcdClient, issueScript } from './certificates.ts'
import { addLearner, findHealthyMember, promoteLearner, saveSnapshot } from './etcd.ts'
import { restartComponents } from './restart.ts'
import { copySharedFiles, type HostByFile } from './shared-files.ts'

const paths = nodePaths()
const flagsFile = `${paths.kubelet}/kubeadm-flags.env`

/** Overrides the kubeconfig that the package's unit names. Without one, a kubelet only runs static pods. */
const flags = 'KUBELET_KUBECONFIG_ARGS=\n'

const config = stringify({
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  staticPodPath: paths.manifests,
  cgroupDriver: 'systemd',
  containerRuntimeEndpoint: criSocket,
  failSwapOn: false,
  // Its own API stays closed, because no API server could authenticate a client.
  enableServer: false,
  authentication: { webhook: { enabled: false } },
  authorization: { mode: 'AlwaysAllow' },
})

const startKubeletScript = sh`
mkdir -p ${paths.kubelet} ${paths.manifests}
printf %s ${config} >${paths.kubeletConfig}
printf %s ${flags} >${flagsFile}
systemctl restart kubelet`

/** The kubelet of a host that is a member already. Restarting it does not disturb etcd. */
export function standaloneKubelet(host: string): Resource<readonly Difference[], NodesWriter> {
  const script = `${filesScript([paths.kubeletConfig, flagsFile])}\necho "kubelet:$(systemctl is-active kubelet)"`
  return {
    kind: 'standalone-kubelet',
    id: host,
    probe: nodesProbe(async nodes => {
      const output = await nodes.read(host, script)
      if (output.is !== 'present') return output
      const files = parseFiles(output.state)
      const differs = (attribute: string, name: string, desired: string): readonly Difference[] =>
        files.get(name) === desired
          ? []
          : [{ attribute, before: files.get(name)?.trim() ?? null, after: desired.trim() }]
      return present([
        ...compareYaml('config.yaml', files.get(paths.kubeletConfig), config),
        ...differs('kubeadm-flags.env', flagsFile, flags),
        ...differs('kubelet', 'kubelet', 'active\n'),
      ])
    }),
    diff: current => (current.is === 'present' ? current.state : []),
    async apply(nodes) {
      await (await nodes.shell(host)).run(startKubeletScript, { what: 'restart the kubelet' })
    },
  }
}

const becomesMember = [{ attribute: 'member', before: null, after: 'voting' }]

/** Starts the first member, with the CA and the data that its host has after a restore or an interrupted run. */
export function initEtcd(desired: DesiredSettings): Resource<boolean, NodesWriter> {
  return task({ kind: 'etcd-member', id: desired.host }, nodesTarget, becomesMember, async nodes => {
    await startMember(await nodes.shell(desired.host), resolveSettings(desired).now(), {})
    await finish(nodes, desired.host)
  })
}

const clearFormerMemberScript = sh`if [ -e ${paths.initConfig} ]; then
${raw(clearNodeScript)}
fi`

/** Adds a member, one host at a time. It is a learner until it has all data, so a failure cannot break the quorum. */
export function joinEtcd(
  desired: DesiredSettings,
  memberHosts: readonly string[],
  holders: HostByFile,
): Resource<boolean, NodesWriter> {
  const { host } = desired
  return task({ kind: 'etcd-member', id: host }, nodesTarget, becomesMember, nodes =>
    nodes.runSerially(host, async () => {
      const settings = resolveSettings(desired).now()
      const [on, { shell: member }] = await Promise.all([nodes.shell(host), findHealthyMember(nodes, memberHosts)])
      await saveSnapshot(nodes, member.host)
      await on.run(clearFormerMemberScript, { what: 'kubeadm reset', timeoutSeconds: 900 })
      await copySharedFiles(nodes, holders, on)
      const { id, cluster } = await addLearner(nodes, member, settings)
      await startMember(on, settings, { 'initial-cluster': cluster, 'initial-cluster-state': 'existing' })
      await promoteLearner(member, id)
      await finish(nodes, host)
    }),
  )
}

async function startMember(on: HostShell, settings: NodeSettings, initial: Flags): Promise<void> {
  const script = sh`mkdir -p ${paths.stateDir}; : >${paths.joinMarker}
${raw(configScript(paths, { ...settings, flags: { etcd: { ...settings.flags?.etcd, ...initial } } }))}
kubeadm init phase certs etcd-ca --config ${paths.initConfig} >/dev/null
${raw(
  credentialsOf(settings)
    .map(credential => issueScript(credential, settings, paths))
    .join('\n'),
)}
kubeadm init phase etcd local --config ${paths.initConfig} >/dev/null
${raw(startKubeletScript)}`
  await on.run(script, { what: 'start etcd', timeoutSeconds: 300 })
}

/** Waits until the member is healthy. Only then does a survey count it. */
async function finish(nodes: NodesWriter, host: string): Promise<void> {
  await restartComponents(nodes, { host, manifests: new Map(), prepare: '' })
  await (await nodes.shell(host)).run(sh`rm ${paths.joinMarker}`, { what: 'remove the join marker' })
}

/** Gives the first control plane etcd's CA and a client certificate, which `kubeadm init` expects to find. */
export async function installEtcdClientCert(
  on: HostWriter,
  desired: DesiredSettings,
  holders: HostByFile,
): Promise<void> {
  const settings = resolveSettings(desired).now()
  await copySharedFiles(await on.on(nodesTarget), holders, on)
  const script = sh`mkdir -p ${paths.stateDir}
${raw(issueScript(etcdClient, settings, paths))}`
  await on.run(script, { what: "issue the API server's certificate for etcd" })
}
