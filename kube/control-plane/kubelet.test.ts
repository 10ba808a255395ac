import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { Late } from '../../engine/resource/late.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { write } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { type NodesReader, parseFiles } from '../nodes/target.ts'
import { compareKubelet, kubeletScript, kubeletSettings } from './kubelet.ts'

const root = useEmptyFolder()
const paths = nodePaths(root)
const [authority, another] = [await createCaCertificate('ours', 3650), await createCaCertificate('another', 3650)]
const pair = await createServerCertificate(authority, ['worker1'], 365)

const address = new Late('address', () => '10.0.0.11')
const worker: Parameters<typeof kubeletSettings>[0] = {
  settings: { lab: 'demo', host: 'worker1', address, podSubnet: '10.244.0.0/16', kubernetesVersion: '1.36.3' },
  server: new Late('server', () => '10.0.0.10:6443'),
  ca: present(authority.certificate),
  signer: 'cp',
  isControlPlane: false,
}
/** In the form of "Configuring each kubelet in your cluster using kubeadm" on kubernetes.io. */
const rendered = new Map([
  ['config.yaml', 'authentication:\n  anonymous:\n    enabled: false\n'],
  ['kubeadm-flags.env', 'KUBELET_KUBEADM_ARGS="--node-ip=10.0.0.11"\n'],
])
const client = () => `${paths.kubelet}/pki/kubelet-client-current.pem`

beforeEach(() => {
  for (const [name, text] of rendered) write(`${paths.kubelet}/${name}`, text)
  write(paths.ca, authority.certificate)
  write(paths.kubeletConf, '    server: https://10.0.0.10:6443\n    client-key-data: cHJpdmF0ZQ==\n')
  write(client(), `${pair.certificate}\n${pair.key}`)
  write(`${paths.kubelet}/pki/kubelet.crt`, pair.certificate)
})

const run = (script: string): string => execFileSync('sh', ['-c', script], { encoding: 'utf8' })
const edit = (path: string, from: string, to: string) => write(path, readFileSync(path, 'utf8').replace(from, to))
const differing = (inDays = 0) =>
  compareKubelet(
    parseFiles(run(kubeletScript(paths))),
    rendered,
    worker,
    paths,
    new Date(Date.now() + inDays * 86_400_000),
  ).map(({ attribute }) => attribute)

test('names each manual change', () => {
  expect(differing()).toEqual([])
  edit(paths.kubeletConfig, 'false', 'true')
  edit(`${paths.kubelet}/kubeadm-flags.env`, '--node-ip', '--max-pods=3 --node-ip')
  edit(paths.kubeletConf, '6443', '6445')
  rmSync(client())
  expect(differing()).toEqual([
    ...['config.yaml authentication.anonymous.enabled', 'kubeadm-flags.env --max-pods'],
    ...['kubelet.conf server', 'pki/kubelet-client-current.pem'],
  ])
})

test('leaves the client certificate to the kubelet until it has expired, and renews the serving one earlier', () => {
  expect([240, 250, 366].map(differing)).toEqual([
    [],
    ['pki/kubelet.crt expiry'],
    ['pki/kubelet-client-current.pem expiry', 'pki/kubelet.crt expiry'],
  ])
})

test('the probe prints no private key', () => {
  const output = run(kubeletScript(paths))
  for (const secret of ['cHJpdmF0ZQ', pair.key.split('\n')[1]]) expect(output).not.toContain(secret)
})

test('compares only a node of this cluster, and leaves any other host to its join', async () => {
  edit(paths.kubeletConfig, 'false', 'true')
  const dryRun = [...rendered].map(([name, text]) => text.trimEnd().replace(/^/gm, `${name}:`)).join('\n')
  const read = async (_: string, script: string) => present(script.includes('--dry-run') ? dryRun : run(script))
  async function verdict(ca = worker.ca) {
    const { probe } = kubeletSettings({ ...worker, ca }, paths)
    const answer = await (probe as ApiProbe<{ changes: [] }, NodesReader>).read({ read } as NodesReader)
    return answer.is === 'present' ? answer.state.changes.length : answer.is
  }
  const cas = [worker.ca, present(another.certificate), absent, unknown('until cp answers')]
  expect(await Promise.all(cas.map(verdict))).toEqual([1, 0, 0, 'unknown'])
  write(`${paths.manifests}/kube-apiserver.yaml`)
  expect(await verdict(), 'a former control plane').toBe(0)
})
