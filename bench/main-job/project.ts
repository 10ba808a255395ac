/**
 * Writes the folder from which Ansible and the bare script run. Both get ready-made configuration files, manifests,
 * images and credentials, which come from the sources that andamio uses.
 */
import { chmodSync, copyFileSync, cpSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseAllDocuments, stringify } from 'yaml'
import { credentials as credentialsSpec, sharedFolder } from '../../course/systems/file-manager/variants.ts'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { template } from '../../engine/resources/template.ts'
import { sh } from '../../engine/shell/sh.ts'
import { type Files, write, writeFiles } from '../../engine/testing/files.ts'
import { apiPort } from '../../kube/api/cluster.ts'
import { withBuiltImage } from '../../kube/images/build.ts'
import { type ImageContext, imageContext } from '../../kube/images/context.ts'
import { initConfig } from '../../kube/kubeadm/config.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import { flannelVars } from '../../kube/nodes/pod-network.ts'
import { basicAuthorization } from '../../kube/registry/authorization.ts'
import { labRegistry, openRegistryIdentity, type RegistryIdentity } from '../../kube/registry/identity.ts'
import { blobFile, type Image } from '../../kube/registry/oci-layout.ts'
import type { Source } from '../../kube/source.ts'
import { type Credentials, CredentialsStore } from '../../kube/systems/credentials.ts'
import { images as clusterImages, minorOf, versions } from '../../kube/versions.ts'
import { buildEnvironmentOf } from '../../lab/steps/sources/mirror.ts'
import { containerdConfig } from '../../roles/containerd/config.ts'
import { certsFolder } from '../../roles/containerd/registries.ts'
import { exportOptions } from '../../roles/nfs-server/export-options.ts'
import { nfsServer } from '../../roles/nfs-server/role.ts'
import { nodes } from '../../test/support/course/clients.ts'
import { sshConfigEntry } from '../../test/support/system-ssh.ts'
import type { PeersEnvironment } from '../peers/environment.ts'
import { ansibleSettings } from '../peers/render/ansible.ts'

export const client = fileURLToPath(new URL('../../images/file-manager/client/clienteFileManager.mjs', import.meta.url))
export const heldPackages = ['containerd.io', 'kubeadm', 'kubelet', 'kubectl', 'kubernetes-cni']
export const hostNames = [...nodes, 'nfs']
const platform = 'linux/amd64'
const imageFolders = ['probe', 'file-manager/broker', 'file-manager/server']

export interface ProjectSpec {
  /** Is replaced. */
  readonly folder: string
  readonly lab: string
  /** Has the lab's CA. */
  readonly stateFolder: string
  /** Where the client looks for the lab's credentials. */
  readonly configFolder: string
  readonly endpointOf: (host: string) => SshEndpoint
  readonly source: Source
  readonly peers: PeersEnvironment
}

/** Passes on the lab's images. It builds those that andamio's cache lacks, so that no contender has to. */
export async function forEachImage(
  signal: AbortSignal,
  use: (context: ImageContext, image: Image) => void = () => undefined,
): Promise<void> {
  const environment = buildEnvironmentOf({ lab: { source: 'mirror' }, emit: () => undefined, signal })
  for (const context of imageFolders.map(folder => imageContext(folder, platform)))
    await withBuiltImage(context, async image => use(context, image), environment)
}

export async function writeProject(spec: ProjectSpec, signal: AbortSignal): Promise<void> {
  const { folder, lab, stateFolder, configFolder, endpointOf } = spec
  const storage = endpointOf('nfs').address
  const registry = await openRegistryIdentity(stateFolder, lab, storage)
  const credentials = await new CredentialsStore(stateFolder, 'file-manager', credentialsSpec).open(lab)
  rmSync(folder, { recursive: true, force: true })
  cpSync(new URL('project', import.meta.url), folder, { recursive: true })
  const variables = {
    lab,
    client,
    registry: `${storage}:${labRegistry.pullPort}`,
    images: await writeImageLayout(join(folder, 'images'), signal),
    held_packages: heldPackages,
    node_images: [clusterImages.pause, clusterImages.proxy, clusterImages.flannelCniPlugin, clusterImages.flannel],
  }
  const nodeAddresses = nodes.map(node => endpointOf(node).address)
  const login = basicAuthorization({ user: labRegistry.user, password: registry.password })
  writeFiles(folder, {
    ...renderHostFiles(spec, registry, login),
    ...renderManifests(spec, credentials),
    ...renderLogins(spec),
    'login/ca.crt': registry.ca,
    'login/auth.json': JSON.stringify({ auths: { [variables.registry]: { auth: login.replace('Basic ', '') } } }),
    'group_vars/all.yaml': stringify(variables),
    'settings.sh': Object.entries({ ...variables, nodes, node_addresses: nodeAddresses })
      .map(([name, value]) => (Array.isArray(value) ? `${name}=(${sh`${value}`})\n` : `${name}=${sh`${value}`}\n`))
      .join(''),
  })
  for (const path of secretFiles) chmodSync(join(folder, path), 0o640)
  const access = { lab, nodes: nodeAddresses, ca: credentials.ca, token: credentials.clientToken?.reveal() }
  write(join(configFolder, 'file-manager.json'), JSON.stringify(access))
  chmodSync(join(configFolder, 'file-manager.json'), 0o600)
}

const pullSettings = `files/node${certsFolder}/${labRegistry.name}/hosts.toml`
const registryFolder = 'files/registry/etc/docker/registry'
const secretFiles = [pullSettings, `${registryFolder}/tls.key`, `${registryFolder}/htpasswd`]

/** Each folder of files/ is laid over the root of its hosts. */
function renderHostFiles(spec: ProjectSpec, registry: RegistryIdentity, login: string): Files {
  const { lab, endpointOf, source } = spec
  const address = endpointOf('nfs').address
  const [mirror] = Object.values(source.mirrors)
  const { path, uid } = nfsServer.vars
  const hostsToml = (url = '') => `server = "${url}"\nca = "${certsFolder}/ca.crt"\n`
  const clients = nodes.map(node => `${endpointOf(node).address}(${exportOptions(uid, [])})`)
  const settings = { folder: '/var/lib/docker-registry', address, name: labRegistry.name, port: labRegistry.pullPort }
  return {
    'files/node/etc/apt/sources.list.d/cluster.sources': renderSources(source),
    'files/node/etc/modules-load.d/kubernetes.conf': 'overlay\nbr_netfilter\n',
    'files/node/etc/sysctl.d/90-kubernetes.conf':
      'net.bridge.bridge-nf-call-iptables = 1\nnet.bridge.bridge-nf-call-ip6tables = 1\nnet.ipv4.ip_forward = 1\n',
    'files/node/etc/containerd/config.toml': containerdConfig(versions.containerd.version),
    [`files/node${certsFolder}/ca.crt`]: registry.ca,
    [`files/node${certsFolder}/_default/hosts.toml`]: hostsToml(mirror?.url),
    [pullSettings]: `${hostsToml(`https://${address}:${settings.port}`)}\n[header]\nAuthorization = "${login}"\n`,
    'files/control-plane/etc/kubernetes/kubeadm.yaml': renderKubeadmConfig(lab, endpointOf('cp').address),
    'files/nfs/etc/exports.d/lab.exports': `${path} ${clients.join(' ')}\n`,
    [`${registryFolder}/config.yml`]: String(
      template(new URL('../../roles/registry/push.yml', import.meta.url), settings),
    ),
    [`${registryFolder}/tls.crt`]: registry.certificate,
    [`${registryFolder}/tls.key`]: registry.key.reveal(),
    [`${registryFolder}/htpasswd`]: registry.passwordFile.reveal(),
  }
}

function renderSources({ docker, kubernetes }: Source): string {
  const signedBy = (key: string) => `Signed-By:\n${key.trim().replace(/^$/gm, '.').replace(/^/gm, ' ')}\n`
  return `Types: deb
URIs: ${docker.url}/linux/debian
Suites: bookworm
Components: stable
${signedBy(docker.key)}
Types: deb
URIs: ${kubernetes.url}/core:/stable:/v${minorOf(versions.kubernetes.version)}/deb/
Suites: /
${signedBy(kubernetes.key)}`
}

/** andamio's configuration, without its patches of the liveness probes. */
function renderKubeadmConfig(lab: string, address: string): string {
  const config = initConfig({
    lab,
    host: 'cp',
    address,
    podSubnet: flannelVars.vars.subnet,
    kubernetesVersion: versions.kubernetes.version,
    ignorePreflightErrors: ['NumCPU'],
  })
  const documents = parseAllDocuments(config)
  for (const document of documents) document.delete('patches')
  return documents.map(document => stringify(document.toJS())).join('---\n')
}

function renderManifests({ endpointOf }: ProjectSpec, issued: Credentials): Files {
  const credentials = Object.entries(issued).map(([name, value]) => [
    name,
    Buffer.from(typeof value === 'string' ? value : value.reveal()).toString('base64'),
  ])
  const data = {
    images: clusterImages,
    network: flannelVars.vars,
    apiAddress: endpointOf('cp').address,
    apiPort,
    workers: nodes.length - 1,
    image(folder: string): string {
      const { name, tag } = imageContext(folder, platform)
      return `${labRegistry.name}/${name}:${tag}`
    },
    storage: {
      address: endpointOf('nfs').address,
      path: nfsServer.vars.path,
      mountOptions: (...own: readonly string[]) => JSON.stringify(['nfsvers=4.1', 'hard', 'noatime', ...own]),
    },
    probe: { files: true, domains: '' },
    fileManager: { replicas: 3, claim: 'nfs-pvc', subPath: sharedFolder, credentials: Object.fromEntries(credentials) },
  }
  function render(...folders: readonly string[]): string {
    const bundles = folders.map(folder => readFolder(folder, data))
    const [mistake] = bundles.flatMap(({ mistakes = [] }) => mistakes)
    if (mistake) throw new Error(`${mistake.place}: ${mistake.message}`)
    return bundles.flatMap(({ documents }) => documents.map(({ object }) => `---\n${stringify(object)}`)).join('')
  }
  return {
    'manifests/flannel.yaml': render('flannel'),
    'manifests/applications.yaml': render('slow-hosts', 'file-manager/advanced2', 'file-manager/shared', 'probe'),
  }
}

/** The inventory, and the settings of Ansible and OpenSSH. */
function renderLogins({ folder, endpointOf, peers }: ProjectSpec): Files {
  const [key = ''] = endpointOf('cp').identityFiles
  const lineOf = (host: string) =>
    `${host} ansible_host=${endpointOf(host).address} ansible_user=${endpointOf(host).user}\n`
  // The hosts share the CPUs, and by default Ansible polls its workers every millisecond.
  const settings = (strategy: string) =>
    ansibleSettings({ ...peers, key, folder }, hostNames.length, { strategy, pollSeconds: 0.02 })
  const knownHosts = hostNames
    .map(endpointOf)
    .map(({ address, knownHostsFile }) => readFileSync(knownHostsFile, 'utf8').replace(/^\S+/gm, address))
  mkdirSync(join(folder, 'cp'))
  return {
    hosts: `[cluster]\n${nodes.map(lineOf).join('')}[storage]\n${lineOf('nfs')}`,
    'home/.ssh/known_hosts': knownHosts.join(''),
    'ansible.cfg': settings('free'),
    'mitogen.cfg': settings('mitogen_free'),
    ssh_config: `ControlMaster auto\nControlPersist 30m\nControlPath ${folder}/cp/%n
${hostNames.map(host => sshConfigEntry(host, endpointOf(host))).join('')}`,
  }
}

/** Writes the images as an OCI image layout, and returns them as `name:tag`. */
async function writeImageLayout(folder: string, signal: AbortSignal): Promise<readonly string[]> {
  const references: string[] = []
  const manifests: object[] = []
  mkdirSync(dirname(blobFile(folder, 'sha256:any')), { recursive: true })
  await forEachImage(signal, ({ name, tag }, { manifest: { mediaType, digest, content }, blobs }) => {
    for (const blob of [...blobs, { digest, content }])
      if ('file' in blob) copyFileSync(blob.file, blobFile(folder, blob.digest))
      else write(blobFile(folder, blob.digest), blob.content)
    const annotations = { 'org.opencontainers.image.ref.name': name }
    manifests.push({ mediaType, digest, size: content.length, annotations })
    references.push(`${name}:${tag}`)
  })
  writeFiles(folder, {
    'oci-layout': JSON.stringify({ imageLayoutVersion: '1.0.0' }),
    'index.json': JSON.stringify({ schemaVersion: 2, manifests }),
  })
  return references
}
