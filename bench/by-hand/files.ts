import { cp, mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { quote } from '../../engine/shell/quote.ts'
import { apiPort } from '../../kube/api/cluster.ts'
import { manifestsRoot, readFolder } from '../../kube/manifest/folders.ts'
import { podSubnet } from '../../kube/nodes/pod-network.ts'
import type { RegistryIdentity } from '../../kube/registry/identity.ts'
import type { Source } from '../../kube/source.ts'
import { images, minorOf, versions } from '../../kube/versions.ts'
import { sshConfigEntry } from '../../test/support/system-ssh.ts'

export interface ScriptInputs {
  readonly hosts: ReadonlyMap<string, SshEndpoint>
  readonly workers: readonly string[]
  readonly source: Source
  readonly registry: RegistryIdentity
}

const image = 'registry.lab.internal/probe:by-hand'
const [pullPort, pushPort] = [5000, 5001]
const secretPathPattern = /\/(tls\.key|htpasswd)$|^auth\.json$/

/** Writes the input of the scripts, which their author would have prepared before the measurement. */
export async function writeFiles(folder: string, inputs: ScriptInputs): Promise<void> {
  const address = (host: string): string => inputs.hosts.get(host)?.address ?? ''
  const write = async (files: Readonly<Record<string, string>>): Promise<void> => {
    for (const [path, content] of Object.entries(files)) {
      await mkdir(dirname(join(folder, path)), { recursive: true })
      await writeFile(join(folder, path), content, { mode: secretPathPattern.test(path) ? 0o600 : 0o644 })
    }
  }
  const hostsFile = `127.0.0.1 localhost\n${[...inputs.hosts].map(([name, { address }]) => `${address} ${name}\n`).join('')}`
  const login = Buffer.from(`push:${inputs.registry.password.reveal()}`).toString('base64')
  const auths = { [`${address('nfs')}:${pushPort}`]: { auth: login } }
  const settings = {
    KUBERNETES: versions.kubernetes.version,
    CONTAINERD: versions.containerd.version,
    CNI: versions.cniPlugins.version,
    ADDRESS: address('nfs'),
    IMAGE: image,
    WORKERS: inputs.workers.join(' '),
    NODES: String(inputs.workers.length + 1),
    CLIENTS: ['cp', ...inputs.workers].map(address).join(' '),
    PUSH_TO: `${address('nfs')}:${pushPort}/probe:by-hand`,
  }
  await write({
    ssh_config: [...inputs.hosts].map(([name, endpoint]) => sshConfigEntry(name, endpoint)).join(''),
    'settings.sh': Object.entries(settings)
      .map(([name, value]) => `${name}=${quote(value)}\n`)
      .join(''),
    'init.yaml': initYaml(),
    'flannel.yaml': manifests('flannel', { images, podSubnet, apiAddress: address('cp'), apiPort }),
    'probe.yaml': manifests('probe', {
      image: () => image,
      probe: { files: true },
      workers: inputs.workers.length,
      storage: { address: address('nfs'), path: '/mnt/nfs-share' },
    }),
    'certs/ca.crt': inputs.registry.ca,
    'auth.json': JSON.stringify({ auths }),
    ...under('node', { 'etc/hosts': hostsFile, ...nodeFiles(inputs, address('nfs')) }),
    ...under('storage', { 'etc/hosts': hostsFile, ...storageFiles(inputs.registry, address('nfs')) }),
  })
  await cp(join(manifestsRoot, '..', 'images', 'probe'), join(folder, 'probe'), { recursive: true })
}

const under = (folder: string, files: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(files).map(([path, content]) => [`${folder}/${path}`, content]))

/** Uses andamio's timeouts: kubeadm's defaults are too short for hosts that unpack images at the same time. */
const initYaml = (): string =>
  [
    {
      apiVersion: 'kubeadm.k8s.io/v1beta4',
      kind: 'InitConfiguration',
      timeouts: { controlPlaneComponentHealthCheck: '8m0s', kubeletHealthCheck: '8m0s', kubernetesAPICall: '5m0s' },
    },
    {
      apiVersion: 'kubeadm.k8s.io/v1beta4',
      kind: 'ClusterConfiguration',
      kubernetesVersion: `v${versions.kubernetes.version}`,
      networking: { podSubnet },
      dns: { imageTag: `v${versions.coredns.version}` },
      etcd: { local: { imageTag: `${versions.etcd.version}-0` } },
    },
  ]
    .map(part => stringify(part))
    .join('---\n')

function manifests(folder: string, data: object): string {
  const { documents, mistakes } = readFolder(folder, { ...data })
  if (mistakes?.[0]) throw new Error(mistakes[0].message)
  return documents.map(({ object }) => stringify(object)).join('---\n')
}

function nodeFiles({ source, registry }: ScriptInputs, storage: string): Record<string, string> {
  const { kubernetes, docker } = source
  const certs = Object.entries({
    ...source.mirrors,
    'registry.lab.internal': { url: `https://${storage}:${pullPort}`, ca: registry.ca },
  }).flatMap(([name, { url, ca }]) => {
    const folder = `etc/containerd/certs.d/${name}`
    const hosts = `[host."${url}"]\ncapabilities = ["pull", "resolve"]\nca = "/${folder}/ca.crt"\n`
    return [
      [`${folder}/hosts.toml`, hosts],
      [`${folder}/ca.crt`, ca],
    ]
  })
  const key = (vendor: string): string => `etc/apt/keyrings/${vendor}.asc`
  return {
    [key('kubernetes')]: kubernetes.key,
    [key('docker')]: docker.key,
    'etc/apt/sources.list.d/lab.list': `deb [signed-by=/${key('docker')}] ${docker.url}/linux/debian bookworm stable
deb [signed-by=/${key('kubernetes')}] ${kubernetes.url}/core:/stable:/v${minorOf(versions.kubernetes.version)}/deb/ /
`,
    'etc/modules-load.d/kubernetes.conf': 'overlay\nbr_netfilter\n',
    'etc/sysctl.d/90-kubernetes.conf':
      'net.bridge.bridge-nf-call-iptables = 1\nnet.bridge.bridge-nf-call-ip6tables = 1\nnet.ipv4.ip_forward = 1\n',
    'root/containerd.toml': `version = 3
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = '${images.pause}'
[plugins.'io.containerd.cri.v1.images'.registry]
  config_path = '/etc/containerd/certs.d'
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = 'io.containerd.runc.v2'
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
  SystemdCgroup = true
`,
    ...Object.fromEntries(certs),
  }
}

/** Debian's docker-registry service accepts pushes with a password; a second, read-only service serves pulls. */
function storageFiles({ certificate, key, passwordFile }: RegistryIdentity, address: string): Record<string, string> {
  const store = '/var/lib/docker-registry'
  const tls = { certificate: '/etc/docker/registry/tls.crt', key: '/etc/docker/registry/tls.key' }
  const http = (port: number) => ({ addr: `${address}:${port}`, tls })
  const auth = { htpasswd: { realm: 'lab', path: '/etc/docker/registry/htpasswd' } }
  const readonly = { readonly: { enabled: true } }
  const config = (more: object): string => stringify({ version: 0.1, log: { level: 'warn' }, ...more })
  return {
    'etc/docker/registry/tls.crt': certificate,
    'etc/docker/registry/tls.key': key.reveal(),
    'etc/docker/registry/htpasswd': passwordFile.reveal(),
    'etc/docker/registry/config.yml': config({
      storage: { filesystem: { rootdirectory: store } },
      http: http(pushPort),
      auth,
    }),
    'etc/docker/registry/pull.yml': config({
      storage: { filesystem: { rootdirectory: store }, maintenance: readonly },
      http: http(pullPort),
    }),
    'etc/systemd/system/docker-registry-pull.service': `[Service]
User=docker-registry
ExecStart=/usr/bin/docker-registry serve /etc/docker/registry/pull.yml
Restart=on-failure
[Install]
WantedBy=multi-user.target
`,
  }
}
