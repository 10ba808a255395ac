import { isIPv4 } from 'node:net'
import { dirname } from 'node:path/posix'
import { stringify } from 'yaml'
import type { Failure, Json } from '../../engine/report/events.ts'
import { type Eventual, known, Late } from '../../engine/resource/late.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { apiPort, proxyPort } from '../api/cluster.ts'
import { defaultServiceSubnet } from '../nodes/service-subnet.ts'
import { componentVersionsOf } from '../versions.ts'

/** Command line flags without their dashes. */
export type Flags = { readonly [name: string]: Json }

/** All that kubeadm needs to write the files of one node. */
export interface NodeSettings {
  readonly lab: string
  readonly host: string
  /** Address at which the other nodes reach this one. */
  readonly address: string
  readonly podSubnet: string
  /** Default: kubeadm's. */
  readonly serviceSubnet?: string
  /** Version of the kubeadm that reads this: `1.36.3`. */
  readonly kubernetesVersion: string
  /** Default: the etcd version for `kubernetesVersion`. */
  readonly etcdVersion?: string | undefined
  /** Fields of this node's KubeletConfiguration. */
  readonly kubelet?: { readonly [field: string]: Json }
  /** Additional names and addresses in the API server's certificate. */
  readonly certSANs?: readonly string[]
  /** Names of the kubeadm preflight checks that may fail. */
  readonly ignorePreflightErrors?: readonly string[]
  /** There are several control planes. */
  readonly isHighlyAvailable?: boolean
  /** Addresses of the members of an external etcd. Without them, each control plane has a member. */
  readonly etcdServers?: readonly string[] | undefined
  /** The host runs a member of an external etcd, and is not a node. */
  readonly isEtcdHost?: boolean
  readonly flags?: { readonly [component in 'apiServer' | 'controllerManager' | 'scheduler' | 'etcd']?: Flags }
  /** Folders of the host that the API server may read and write. */
  readonly apiServerMounts?: readonly string[]
  /** Set if the API server has an EncryptionConfiguration: the key name (or `identity`) to create a new file with. */
  readonly encryption?: string | undefined
  /** Default: iptables. */
  readonly proxyMode?: string
}

/** The node settings as a role declares them, before the host exists. */
export interface DesiredSettings extends Omit<NodeSettings, 'address' | 'kubernetesVersion' | 'etcdServers'> {
  readonly address: Late<string>
  readonly kubernetesVersion: Eventual<string>
  readonly etcdServers?: Eventual<readonly string[]> | undefined
}

export const resolveSettings = (desired: DesiredSettings): Late<NodeSettings> =>
  new Late(`the settings of ${desired.host}`, () => {
    const [address, kubernetesVersion] = [desired.address.value, known(desired.kubernetesVersion)]
    const etcdServers = known(desired.etcdServers)
    if (!address || !kubernetesVersion || (desired.etcdServers && !etcdServers)) return undefined
    return { ...desired, address, kubernetesVersion, etcdServers }
  })

interface JoinSettings {
  readonly lab: string
  readonly host: string
  readonly address: string
  /** `10.0.0.10:6443` */
  readonly apiServer: string
  /** `abcdef.0123456789abcdef`; a secret. */
  readonly token: string
  /** `sha256:` and the hash of the CA's public key. */
  readonly caHash: string
  /** Set if the host joins as a control plane. */
  readonly controlPlane?: Pick<NodeSettings, 'ignorePreflightErrors'> | undefined
}

/**
 * Generous, because a slow host is not a failed one: kubeadm's default of 4 minutes is not enough for four guests that
 * unpack images on two cores.
 */
const timeouts = {
  controlPlaneComponentHealthCheck: '8m0s',
  kubeletHealthCheck: '8m0s',
  kubernetesAPICall: '5m0s',
  discovery: '8m0s',
  tlsBootstrap: '8m0s',
}

const toYamlDocuments = (parts: readonly object[]): string =>
  parts.map(part => stringify(part, { aliasDuplicateObjects: false })).join('---\n')
const kubeadmApi = 'kubeadm.k8s.io/v1beta4'
/** Profiling is on by default in all three components, not needed here, and reported by security benchmarks. */
const noProfiling = { profiling: false }

const extraArgs = (flags: Flags) => Object.entries(flags).map(([name, value]) => ({ name, value: String(value) }))

/**
 * In milliseconds. With etcd's defaults, 100 and 1000, the members on busy hosts keep electing leaders, and the API is
 * down for minutes. A dead leader is now replaced after 3 to 6 s.
 */
const etcdTimeouts = { 'heartbeat-interval': 300, 'election-timeout': 3000 }

/**
 * HAProxy closes all connections to an API server that is not ready. With the default of 2 s, an election or a busy host is
 * enough for that, and the clients that reconnect add to the load. HAProxy waits 10 s for its check.
 */
const readinessTimeouts = { 'etcd-healthcheck-timeout': '9s', 'etcd-readycheck-timeout': '9s' }

export const encryptionFlag = 'encryption-provider-config'

const registration = ({ lab, host, address }: Pick<NodeSettings, 'lab' | 'host' | 'address'>) => ({
  name: host,
  criSocket,
  imagePullPolicy: 'IfNotPresent',
  kubeletExtraArgs: [
    { name: 'node-ip', value: address },
    { name: 'node-labels', value: `${labLabel}=${lab}` },
  ],
})

/** Input of `kubeadm init --config`. Uses the lab's name as the cluster's name, by which a later run recognises it. */
export function initConfig(settings: NodeSettings, paths = nodePaths()): string {
  const { address, ignorePreflightErrors } = settings
  return toYamlDocuments([
    {
      apiVersion: kubeadmApi,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: address, bindPort: apiPort },
      nodeRegistration: { ...registration(settings), ignorePreflightErrors },
      // kubeadm requires a token here; ours are created for one join each.
      bootstrapTokens: [{ ttl: '1m0s' }],
      patches: { directory: paths.patches },
      timeouts,
    },
    clusterConfiguration(settings),
    {
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      cgroupDriver: 'systemd',
      readOnlyPort: 0,
      rotateCertificates: true,
      streamingConnectionIdleTimeout: '5m0s',
      tlsMinVersion: 'VersionTLS12',
    },
  ])
}

/** Where the clients on a control plane's host reach any API server: `127.0.0.1:6444`. */
export const endpointOf = ({ address, isHighlyAvailable }: NodeSettings): string =>
  isHighlyAvailable ? `127.0.0.1:${proxyPort}` : `${address}:${apiPort}`

function clusterConfiguration(settings: NodeSettings): object {
  const { lab, kubernetesVersion, podSubnet, certSANs = [], isHighlyAvailable, flags = {}, encryption } = settings
  // With a single control plane, leader election would only write twice every two seconds, and stop the component if a
  // slow host answers late. With an external etcd, a control plane that has left the inventory works until it is reset.
  const controller = isHighlyAvailable || settings.etcdServers ? noProfiling : { ...noProfiling, 'leader-elect': false }
  const readiness = isHighlyAvailable ? readinessTimeouts : {}
  const encrypting = encryption && { [encryptionFlag]: nodePaths().encryption }
  const { serviceSubnet = defaultServiceSubnet } = settings
  const { coredns } = componentVersionsOf(kubernetesVersion)
  const mounts = [...(encryption ? [dirname(nodePaths().encryption)] : []), ...(settings.apiServerMounts ?? [])]
  return {
    apiVersion: kubeadmApi,
    kind: 'ClusterConfiguration',
    clusterName: lab,
    kubernetesVersion: `v${kubernetesVersion}`,
    ...(isHighlyAvailable && { controlPlaneEndpoint: endpointOf(settings) }),
    networking: { podSubnet, ...(serviceSubnet !== defaultServiceSubnet && { serviceSubnet }) },
    apiServer: {
      extraArgs: extraArgs({ ...noProfiling, ...readiness, ...encrypting, ...flags.apiServer }),
      extraVolumes: mounts.map(path => ({
        name: path
          .slice(1)
          .toLowerCase()
          .replace(/[^a-z0-9]+/g, '-'),
        hostPath: path,
        mountPath: path,
        pathType: 'DirectoryOrCreate',
      })),
      certSANs: [...new Set(certSANs)],
    },
    controllerManager: { extraArgs: extraArgs({ ...controller, ...flags.controllerManager }) },
    scheduler: { extraArgs: extraArgs({ ...controller, ...flags.scheduler }) },
    dns: { imageTag: `v${coredns}` },
    etcd: settings.etcdServers ? externalEtcd(settings.etcdServers) : localEtcd(settings),
  }
}

const localEtcd = ({ etcdVersion, kubernetesVersion, isHighlyAvailable, flags }: NodeSettings): object => ({
  local: {
    dataDir: '/var/lib/etcd',
    imageTag: `${etcdVersion ?? componentVersionsOf(kubernetesVersion).etcd}-0`,
    extraArgs: extraArgs({ ...(isHighlyAvailable && etcdTimeouts), ...flags?.etcd }),
  },
})

function externalEtcd(addresses: readonly string[]): object {
  const pki = `${nodePaths().kubernetes}/pki`
  return {
    external: {
      endpoints: addresses.map(address => `https://${address}:2379`),
      caFile: `${pki}/etcd/ca.crt`,
      certFile: `${pki}/apiserver-etcd-client.crt`,
      keyFile: `${pki}/apiserver-etcd-client.key`,
    },
  }
}

/** Writes the input of `kubeadm init` and its phases, with the parts that depend on the host. */
export const configScript = (paths: NodePaths, settings: NodeSettings): string => sh`
${raw(patchesScript(paths, settings.kubelet))}
{ printf %s ${componentsComment(settings) + initConfig(settings, paths)}
${raw(kubeletConfigScript(paths))}
${raw(proxyConfigScript(paths, settings.proxyMode))}
} > ${paths.initConfig}`

/**
 * Failed liveness probes, every 10 s, until a control plane component is restarted. kubeadm's default is 8. On an
 * overloaded machine a server that answers late would be restarted again and again, which costs more than its work.
 */
const maxFailures = 30

/** Writes our changes to the manifests and the kubelet's configuration, which kubeadm applies at init and join. */
export const patchesScript = ({ patches }: NodePaths, kubelet: NodeSettings['kubelet'] = {}): string => sh`
mkdir -p ${patches}
for part in ${components}; do
  printf '{"spec":{"containers":[{"name":"%s","livenessProbe":{"failureThreshold":%s}}]}}\n' "$part" ${maxFailures} \
    > ${patches}/"$part"+strategic.json
done
printf '%s\n' ${JSON.stringify(kubelet)} > ${patches}/kubeletconfiguration+merge.json`

/** The static pods of a control plane, etcd first. Each has a program, a container and a manifest of this name. */
export const components = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const
export type Component = (typeof components)[number]

/** The components that run on a host with these settings. */
export function componentsOf(
  settings: Pick<NodeSettings | DesiredSettings, 'etcdServers' | 'isEtcdHost'>,
): readonly Component[] {
  if (settings.isEtcdHost) return ['etcd']
  return settings.etcdServers ? components.filter(name => name !== 'etcd') : components
}

/** Starts the line of `initConfig` that lists the components of a host that runs only some of them. */
export const componentsPrefix = '# components:'

const componentsComment = (settings: NodeSettings): string =>
  componentsOf(settings) === components ? '' : `${componentsPrefix} ${componentsOf(settings).join(' ')}\n`

/** Defines the shell function `runs_here COMPONENT`, for scripts that do not know the host's settings. */
export const runsHereScript = ({ initConfig }: NodePaths): string => sh`runs_here() {
  listed=; if [ -e ${initConfig} ]; then read -r listed <${initConfig} || :; fi
  case "$listed " in (${componentsPrefix}*" $1 "*) ;; (${componentsPrefix}*) return 1 ;; esac
}`

/**
 * Prints further lines for the kubelets' configuration, the last document of `initConfig`. Containers see the disk of
 * the whole machine, which evicting their pods would not free; kind has the same settings.
 */
const kubeletConfigScript = ({ container }: NodePaths): string => sh`
if [ -e ${container} ]; then printf %s ${noDiskEviction}; fi`

const noDiskEviction = stringify({
  imageGCHighThresholdPercent: 100,
  evictionHard: { 'nodefs.available': '0%', 'nodefs.inodesFree': '0%', 'imagefs.available': '0%' },
})

/** Adds to `$ignored` the preflight check that reads the kernel's configuration, which most containers cannot. */
export const ignoreKernelCheckScript = ({ container }: NodePaths): string => sh`
if [ -e ${container} ]; then ignored=$ignored,SystemVerification; fi`

/**
 * Prints kube-proxy's configuration. A container cannot set nf_conntrack_max, and kube-proxy exits if it tries. With
 * `maxPerCore: 0` it leaves the limit unchanged.
 */
export function proxyConfigScript({ conntrackMax: file }: NodePaths, mode = 'iptables'): string {
  const config = {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    ...(mode !== 'iptables' && { mode }),
  }
  return sh`
printf %s ${`---\n${stringify(config)}`}
if [ -e ${file} ] && [ ! -w ${file} ]; then echo 'conntrack: { maxPerCore: 0 }'; fi`
}

/**
 * Input of `kubeadm join --config`. Contains the token: write it to a file of mode 0600 that exists only during the
 * join.
 */
export function joinConfig(settings: JoinSettings): string {
  const { address, apiServer, token, caHash, controlPlane } = settings
  return toYamlDocuments([
    {
      apiVersion: kubeadmApi,
      kind: 'JoinConfiguration',
      discovery: { bootstrapToken: { token, apiServerEndpoint: apiServer, caCertHashes: [caHash] } },
      nodeRegistration: { ...registration(settings), ignorePreflightErrors: controlPlane?.ignorePreflightErrors },
      ...(controlPlane && { controlPlane: { localAPIEndpoint: { advertiseAddress: address, bindPort: apiPort } } }),
      patches: { directory: nodePaths().patches },
      timeouts,
    },
  ])
}

interface NodeAddress {
  readonly host: string
  /** Address by which the other hosts know it. */
  readonly address: Late<string>
  /** Addresses that the host has. */
  readonly own: Late<readonly string[]>
}

/**
 * Refuses a node with an address that its host does not have: its kubelet would never be ready, and kubeadm would time
 * out.
 */
export function findForeignAddress({ host, address, own }: NodeAddress): Failure | undefined {
  const [known, addresses] = [address.value, own.value]
  if (known === undefined || addresses === undefined || !isIPv4(known) || addresses.includes(known)) return undefined
  return {
    code: 'address-not-own',
    message: `${known} is not an address of ${host}`,
    place: host,
    cause: `it has ${addresses.join(', ') || 'none'}; a kubelet needs an address of its own host`,
    next: 'Set `internal` in the inventory to the address that the other hosts reach.',
  }
}

/** Paths of kubeadm's and andamio's files on a node. Tests pass another root. */
export const nodePaths = (root = '') => ({
  kubernetes: `${root}/etc/kubernetes`,
  encryption: `${root}/etc/kubernetes/encryption/config.yaml`,
  kubelet: `${root}/var/lib/kubelet`,
  adminConf: `${root}/etc/kubernetes/admin.conf`,
  kubeletConf: `${root}/etc/kubernetes/kubelet.conf`,
  bootstrapConf: `${root}/etc/kubernetes/bootstrap-kubelet.conf`,
  manifests: `${root}/etc/kubernetes/manifests`,
  ca: `${root}/etc/kubernetes/pki/ca.crt`,
  kubeletConfig: `${root}/var/lib/kubelet/config.yaml`,
  etcdMember: `${root}/var/lib/etcd/member`,
  /** andamio's own state folder. */
  stateDir: `${root}/var/lib/andamio`,
  initConfig: `${root}/var/lib/andamio/kubeadm-init.yaml`,
  /** Changes to the manifests that kubeadm writes. */
  patches: `${root}/var/lib/andamio/patches`,
  /** Exists from the start of an init on an empty host until its successful end. */
  initMarker: `${root}/var/lib/andamio/init-begun`,
  /** The same for the join of a control plane. */
  joinMarker: `${root}/var/lib/andamio/join-begun`,
  /** Cached output of kubeadm's dry runs (render.ts). */
  rendered: `${root}/var/lib/andamio/kubeadm`,
  apiProxy: `${root}/etc/api-proxy`,
  machineId: `${root}/etc/machine-id`,
  /** systemd creates it in a container. */
  container: `${root}/run/systemd/container`,
  procNet: `${root}/proc/net`,
  conntrackMax: `${root}/proc/sys/net/netfilter/nf_conntrack_max`,
})

export type NodePaths = Readonly<ReturnType<typeof nodePaths>>

export const criSocket = 'unix:///run/containerd/containerd.sock'

/** Marks every node that we created with the lab's name, so that no other node is ever removed. */
export const labLabel = 'andamio.dev/lab'
