/**
 * While the signing key of pkgs.k8s.io has expired, a node gets the makers' released programs, as it gets
 * a containerd that Docker's repository lacks. One stand-in answers for
 * all servers. It has the mirror's programs, under the URLs of "Installing kubeadm" on kubernetes.io. Needs root.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { basename, join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { proxyPassword, proxyVariables, startProxy } from '../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { fingerprints } from '../../engine/resources/openpgp.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { hostEnvironment } from '../../kube/upstream-access.ts'
import { minorOf, versions } from '../../kube/versions.ts'
import { cniPluginPrograms, containerdPrograms, kubernetesPrograms, runcProgram } from '../../mirror/go-modules.ts'
import { releaseOf } from '../../mirror/releases/catalog.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { failureWith } from '../support/builder/operator.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { changedIds, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

suiteNeeds('root', 'gpg', 'tinyproxy')

const { hosts, gateway, sshConfig, folder, remove } = await startNativeHosts(['cp'])
const [host] = hosts
const [kubernetes, plugins] = [versions.kubernetes.version, versions.cniPlugins.version]

function makeKey(name: string, validity: string): string {
  const gpg = (...args: string[]) =>
    execFileSync('gpg', ['--homedir', folder, '--batch', '--passphrase', '', ...args], { stdio: 'pipe' })
  gpg('--faked-system-time', '20200101T120000!', '--quick-gen-key', name, 'ed25519', 'sign', validity)
  const key = gpg('--export', '--armor', name).toString()
  execFileSync('gpgconf', ['--homedir', folder, '--kill', 'all'])
  return key
}

const [expired, valid] = [makeKey('expired', '90d'), makeKey('valid', 'never')]
const programs = await folderOf(cacheFolder(), kubernetesPrograms)
const criTools = `v${versions.crictl.version}`
writeFileSync(join(folder, 'crictl'), '#!/bin/sh\necho stand-in\n', { mode: 0o755 })
const releases = new Map<string, Buffer>([
  ...['kubeadm', 'kubelet', 'kubectl'].map(
    name => [`dl.k8s.io/release/v${kubernetes}/bin/linux/amd64/${name}`, readFileSync(join(programs, name))] as const,
  ),
  [
    `github.com/containernetworking/plugins/releases/download/v${plugins}/cni-plugins-linux-amd64-v${plugins}.tgz`,
    execFileSync('tar', ['-czC', await folderOf(cacheFolder(), cniPluginPrograms), './loopback'], { maxBuffer: 1e8 }),
  ],
  [
    `github.com/kubernetes-sigs/cri-tools/releases/download/${criTools}/crictl-${criTools}-linux-amd64.tar.gz`,
    execFileSync('tar', ['-czC', folder, 'crictl']),
  ],
])

/** containerd and runc, and their checksum files. */
async function listRuntimeFiles(): Promise<readonly (readonly [string, string | Buffer])[]> {
  const pack = ['-czC', await folderOf(cacheFolder(), containerdPrograms), '--transform=s,^,bin/,']
  const contents = {
    containerd: execFileSync('tar', [...pack, 'containerd', 'containerd-shim-runc-v2', 'ctr'], { maxBuffer: 1e8 }),
    runc: readFileSync(join(await folderOf(cacheFolder(), runcProgram), 'runc')),
  }
  return (['containerd', 'runc'] as const).flatMap(product => {
    const { url, checksumUrl = '' } = releaseOf(product, versions[product].version)
    const line = `${sha256(contents[product]).slice('sha256:'.length)}  ${basename(url)}\n`
    return [
      [url.slice('https://'.length), contents[product]] as const,
      [checksumUrl.slice('https://'.length), line] as const,
    ]
  })
}

const files = new Map<string, string | Buffer>([
  [`pkgs.k8s.io/core:/stable:/v${minorOf(kubernetes)}/deb/Release.key`, expired],
  [
    'download.docker.com/linux/debian/dists/bookworm/stable/binary-amd64/Packages',
    'Package: containerd.io\nVersion: 2.3.6-1~debian.12~bookworm\nArchitecture: amd64\n',
  ],
  ...(await listRuntimeFiles()),
  ['download.docker.com/linux/debian/gpg', valid],
  ...releases,
  ...[...releases].map(([url, content]) => [`${url}.sha256`, sha256(content).slice('sha256:'.length)] as const),
])

/** Other contents, by a part of the URL; null for a missing file. */
let faults: Readonly<Record<string, string | null>> = {}
const respond: RequestListener = ({ headers, url }, response) => {
  const address = `${headers.host}${url}`
  const [, body = files.get(address)] = Object.entries(faults).find(([part]) => address.includes(part)) ?? []
  response.writeHead(body ? 200 : 404).end(body ?? '')
}

const ca = await createCaCertificate('upstream', 2)
const pair = await createServerCertificate(ca, ['pkgs.k8s.io', 'download.docker.com', 'dl.k8s.io', 'github.com'], 2)
const server = createServer({ cert: pair.certificate, key: pair.key }, respond)
const [caFile, inventory] = [join(folder, 'ca.pem'), join(folder, 'lab.yaml')]

beforeAll(async () => {
  await once(server.listen(443, gateway), 'listening')
  // curl gets the CA as it would get the inventory's proxy.
  await host.sh(sh`echo ${gateway} dl.k8s.io github.com >>/etc/hosts; mkdir -p /etc/andamio
printf %s ${ca.certificate} >/etc/andamio/ca.pem; echo CURL_CA_BUNDLE=/etc/andamio/ca.pem >${hostEnvironment}`)
  writeFileSync(caFile, ca.certificate)
  const upstream = {
    kubernetesFingerprint: fingerprints(expired).join(),
    dockerFingerprint: fingerprints(valid).join(),
  }
  const lab = { lab: 'e2e-expired', provider: 'static', static: { sshConfig }, vars: { upstream } }
  writeFileSync(inventory, JSON.stringify({ ...lab, hosts: { cp: { groups: ['control-plane', 'cluster'] } } }))
})

async function up(given: typeof faults, ...args: readonly string[]) {
  faults = given
  const proxy = await startProxy(respond, pair)
  const env = {
    ...proxyVariables(`http://ana:${proxyPassword}@${proxy.host}`),
    NODE_EXTRA_CA_CERTS: caFile,
    ANDAMIO_DOWNLOADS: 'on',
  }
  const playbook = 'test/support/guests/kubernetes.mjs'
  return runPlaybook(playbook, ['--inventory', inventory, ...args], { ...env, XDG_STATE_HOME: join(folder, 'state') })
}

const packages = 'cp apt-packages kubeadm kubelet kubectl kubernetes-cni'
const said = ({ stderr }: { readonly stderr: string }): string => stderr.replace(/\s+/g, ' ')

step('the error names a release that is missing too', async () => {
  const run = await up({ 'github.com': null })
  failureWith('apt-key-expired', run)
  expect(said(run)).toMatch(/release of kubernetes-cni \S+ cannot be read/)
})

step('a program with another checksum installs nothing', async () => {
  failureWith('checksum-mismatch', await up({ 'kubelet.sha256': '0'.repeat(64) }))
  expect(await host.sh('command -v kubeadm || :')).toBe('')
})

step('the node gets the programs and no repository, as the plan says', async () => {
  const [plan, run] = [await up({}, '--check'), await up({})]
  expect(said(plan)).toContain('expired on 2020-03-31. New nodes get Kubernetes from dl.k8s.io')
  expect([run.exit, changedIds(run)]).toEqual([0, changedIds(plan)])
  expect(changedIds(run)).toContain(packages)
  const script = `kubeadm version -o short; crictl; systemctl is-enabled kubelet; apt-mark showhold | xargs
test -x /opt/cni/bin/loopback; systemctl cat kubelet | grep -c ^Environment=; ! grep -rs k8s.io /etc/apt`
  const found = (await host.sh(script)).split('\n')
  expect(found).toEqual([`v${kubernetes}`, 'stand-in', 'enabled', 'kubeadm kubectl kubelet kubernetes-cni', '2'])
})

step("the node gets the makers' containerd, because Docker's is older", async () => {
  const found = await host.sh('containerd --version; runc --version; systemctl is-enabled containerd')
  for (const part of [versions.containerd.version, versions.runc.version, 'enabled']) expect(found).toContain(part)
})

step('a second run changes nothing', async () => {
  const again = await up({})
  expect([again.exit, changedIds(again)]).toEqual([0, []])
})

step("without that release, up warns and turns to Docker's repository", async () => {
  await host.sh('dpkg --purge containerd.io')
  const run = await up({ 'containerd-static': null })
  expect(said(run)).toMatch(/containerd \S+ cannot be fetched from github.com/)
  // This node has no such repository.
  expect(said(run)).toContain('apt-get install containerd.io=2.3.6')
})

afterAll(async () => {
  server.close().closeAllConnections()
  await remove()
})
