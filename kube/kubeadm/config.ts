import { isIPv4 } from 'node:net'
import { stringify } from 'yaml'
import type { Failure } from '../../engine/report/events.ts'
import type { Late } from '../../engine/resource/late.ts'
import { sh } from '../../engine/shell/sh.ts'
import { images } from '../versions.ts'

interface InitSettings {
  readonly lab: string
  readonly host: string
  /** Address at which the nodes reach the API. */
  readonly address: string
  readonly podSubnet: string
  /** Version of the kubeadm that reads this: `1.36.3`. */
  readonly kubernetesVersion: string
  /** Additional names and addresses in the API server's certificate. */
  readonly certSANs: readonly string[]
  /** kubeadm checks that may fail, by kubeadm's names. */
  readonly ignorePreflightErrors: readonly string[]
}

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

const documents = (parts: readonly object[]): string =>
  parts.map(part => stringify(part, { aliasDuplicateObjects: false })).join('---\n')
const tagOf = (image: string): string => image.slice(image.lastIndexOf(':') + 1)
const kubeadmApi = 'kubeadm.k8s.io/v1beta4'
/** Profiling is on by default in all three components, not needed here, and reported by security benchmarks. */
const noProfiling = { name: 'profiling', value: 'false' }
/**
 * Disables leader election: with a single control plane it would only write twice every two seconds, and stop the
 * component if a slow host answers late.
 */
const alone = { extraArgs: [noProfiling, { name: 'leader-elect', value: 'false' }] }

const registration = ({ lab, host, address }: Pick<InitSettings, 'lab' | 'host' | 'address'>) => ({
  name: host,
  criSocket,
  imagePullPolicy: 'IfNotPresent',
  kubeletExtraArgs: [
    { name: 'node-ip', value: address },
    { name: 'node-labels', value: `${labLabel}=${lab}` },
  ],
})

/** Input of `kubeadm init --config`. Uses the lab's name as the cluster's name, by which a later run recognises it. */
export function initConfig(settings: InitSettings): string {
  const { lab, address, podSubnet, kubernetesVersion, certSANs, ignorePreflightErrors } = settings
  return documents([
    {
      apiVersion: kubeadmApi,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: address, bindPort: 6443 },
      nodeRegistration: { ...registration(settings), ignorePreflightErrors },
      // kubeadm requires a token here; ours are created for one join each.
      bootstrapTokens: [{ ttl: '1m0s' }],
      patches: { directory: nodePaths().patches },
      timeouts,
    },
    {
      apiVersion: kubeadmApi,
      kind: 'ClusterConfiguration',
      clusterName: lab,
      kubernetesVersion: `v${kubernetesVersion}`,
      networking: { podSubnet },
      apiServer: { extraArgs: [noProfiling], certSANs: [...new Set(certSANs)] },
      controllerManager: alone,
      scheduler: alone,
      dns: { imageTag: tagOf(images.coredns) },
      etcd: { local: { dataDir: '/var/lib/etcd', imageTag: tagOf(images.etcd) } },
    },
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

/**
 * Prints further lines for the kubelets' configuration, the last document of `initConfig`. Containers see the disk of
 * the whole machine, which evicting their pods would not free; kind has the same settings.
 */
export const kubeletConfigScript = ({ container }: NodePaths): string => sh`
if [ -e ${container} ]; then printf %s ${noDiskEviction}; fi`

const noDiskEviction = stringify({
  imageGCHighThresholdPercent: 100,
  evictionHard: { 'nodefs.available': '0%', 'nodefs.inodesFree': '0%', 'imagefs.available': '0%' },
})

/** Adds to `$ignored` the preflight check that reads the kernel's configuration, which most containers cannot. */
export const ignoreKernelCheckScript = ({ container }: NodePaths): string => sh`
if [ -e ${container} ]; then ignored=$ignored,SystemVerification; fi`

/**
 * Prints what `initConfig` must add on this host. In a container, only the machine may set how many connections the kernel
 * tracks, and kube-proxy would end when it tries. With 0 it leaves the number as it is.
 */
export const proxyConfigScript = ({ trackedConnections: file }: NodePaths): string => sh`
if [ -e ${file} ] && [ ! -w ${file} ]; then printf %s ${proxyConfig}; fi`

const proxyConfig = `---\n${stringify({
  apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
  kind: 'KubeProxyConfiguration',
  conntrack: { maxPerCore: 0 },
})}`

/**
 * Input of `kubeadm join --config`. Contains the token: write it to a file of mode 0600 that exists only during the
 * join.
 */
export function joinConfig(settings: JoinSettings): string {
  const { apiServer, token, caHash } = settings
  return documents([
    {
      apiVersion: kubeadmApi,
      kind: 'JoinConfiguration',
      discovery: { bootstrapToken: { token, apiServerEndpoint: apiServer, caCertHashes: [caHash] } },
      nodeRegistration: registration(settings),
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
export function strangeAddress({ host, address, own }: NodeAddress): Failure | undefined {
  const [known, has] = [address.value, own.value]
  if (known === undefined || has === undefined || !isIPv4(known) || has.includes(known)) return undefined
  return {
    code: 'address-not-own',
    message: `${known} is not an address of ${host}`,
    place: host,
    cause: `it has ${has.join(', ') || 'none'}; a kubelet accepts no other`,
    next: 'Set `internal` in the inventory to the one that the other hosts reach.',
  }
}

/** Files of kubeadm and ours on a node, below another root in tests. */
export const nodePaths = (root = '') =>
  ({
    adminConf: `${root}/etc/kubernetes/admin.conf`,
    kubeletConf: `${root}/etc/kubernetes/kubelet.conf`,
    bootstrapConf: `${root}/etc/kubernetes/bootstrap-kubelet.conf`,
    manifests: `${root}/etc/kubernetes/manifests`,
    ca: `${root}/etc/kubernetes/pki/ca.crt`,
    kubeletConfig: `${root}/var/lib/kubelet/config.yaml`,
    etcdMember: `${root}/var/lib/etcd/member`,
    /** Ours; kubeadm does not know it. */
    ours: `${root}/var/lib/andamio`,
    initConfig: `${root}/var/lib/andamio/kubeadm-init.yaml`,
    /** Changes to the manifests that kubeadm writes. */
    patches: `${root}/var/lib/andamio/patches`,
    /** Exists from the start of an init on an empty host until its successful end. */
    initBegun: `${root}/var/lib/andamio/init-begun`,
    machineId: `${root}/etc/machine-id`,
    /** systemd creates it in a container. */
    container: `${root}/run/systemd/container`,
    listening: `${root}/proc/net`,
    trackedConnections: `${root}/proc/sys/net/netfilter/nf_conntrack_max`,
  }) as const

export type NodePaths = ReturnType<typeof nodePaths>

export const criSocket = 'unix:///run/containerd/containerd.sock'

/** Marks every node that we created with the lab's name, so that no other node is ever removed. */
export const labLabel = 'andamio.dev/lab'
