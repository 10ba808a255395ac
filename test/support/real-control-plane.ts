import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { stopChild } from '../../engine/process/testing/children.ts'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { versions } from '../../kube/versions.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { etcdPrograms, kubernetesPrograms } from '../../mirror/go-modules.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { say } from './log.ts'

/** A real etcd and kube-apiserver on loopback, with the certificates and the admin.conf that kubeadm creates. */
export interface ControlPlane {
  readonly folder: string
  readonly adminConf: string
  /** A file for programs on this machine. */
  readonly kubeconfig: string
  /** The path of kubectl or another program of Kubernetes. */
  program(name: string): string
  /** Starts the controller manager and the scheduler. The API must be ready. */
  startControllers(): void
  /** Stops and starts the API server, like a crash. */
  restartApi(): Promise<void>
  stopApi(): Promise<void>
  stop(): Promise<void>
}

/**
 * A documentation address where nothing answers, because kubeadm refuses loopback. The API is verified by the name in
 * its certificate.
 */
const advertiseAddress = '192.0.2.1'

/** Paths of programs by name: those in the folder `KUBEBUILDER_ASSETS`, as for envtest, or else the mirror's. */
export async function findPrograms(): Promise<(name: string) => string> {
  const assets = process.env.KUBEBUILDER_ASSETS
  if (assets) return name => join(assets, name)
  const steps = [kubernetesPrograms, etcdPrograms]
  const emit: Emit = event => event.type === 'notice' && say(event.text)
  await buildMirror({ cacheFolder: cacheFolder(), signal: new AbortController().signal, emit }, steps)
  const folders = await Promise.all(steps.map(step => folderOf(cacheFolder(), step)))
  return name => {
    const found = folders.map(folder => join(folder, name)).find(existsSync)
    if (found === undefined) throw new Error(`the mirror has no program ${name}`)
    return found
  }
}

export async function startControlPlane(
  clusterName: string,
  apiFlags: readonly string[] = ['--disable-admission-plugins=ServiceAccount'],
): Promise<ControlPlane> {
  const program = await findPrograms()
  const folder = mkdtempSync(join(tmpdir(), 'andamio-api-'))
  const pki = join(folder, 'pki')
  const [client, peer, port] = await Promise.all([findFreePort(), findFreePort(), findFreePort()])
  const config = join(folder, 'kubeadm.yaml')
  const kubeadmConfig = [
    {
      apiVersion: 'kubeadm.k8s.io/v1beta4',
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress, bindPort: port },
    },
    {
      apiVersion: 'kubeadm.k8s.io/v1beta4',
      kind: 'ClusterConfiguration',
      clusterName,
      certificatesDir: pki,
      encryptionAlgorithm: 'ECDSA-P256',
      apiServer: { certSANs: ['127.0.0.1', '*.kube-system.svc'] },
      kubernetesVersion: `v${versions.kubernetes.version}`,
    },
  ]
  writeFileSync(config, kubeadmConfig.map(part => JSON.stringify(part)).join('\n---\n'))
  const kubeadm = (...words: string[]) =>
    execFileSync(program('kubeadm'), ['init', 'phase', ...words, '--config', config], { stdio: 'pipe' })
  const run = (name: string, args: readonly string[]): ChildProcess => {
    const log = openSync(join(folder, `${name}.log`), 'a')
    return spawn(program(name), args, { stdio: ['ignore', log, log] })
  }
  kubeadm('certs', 'all')
  kubeadm('kubeconfig', 'admin', '--kubeconfig-dir', folder)
  kubeadm('kubeconfig', 'super-admin', '--kubeconfig-dir', folder)

  const etcd = run('etcd', [
    `--data-dir=${join(folder, 'etcd')}`,
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--advertise-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
    '--unsafe-no-fsync',
  ])
  const startApi = (): ChildProcess =>
    run('kube-apiserver', [
      `--etcd-servers=http://127.0.0.1:${client}`,
      '--bind-address=127.0.0.1',
      `--advertise-address=${advertiseAddress}`,
      `--secure-port=${port}`,
      `--client-ca-file=${join(pki, 'ca.crt')}`,
      `--tls-cert-file=${join(pki, 'apiserver.crt')}`,
      `--tls-private-key-file=${join(pki, 'apiserver.key')}`,
      `--service-account-key-file=${join(pki, 'sa.pub')}`,
      `--service-account-signing-key-file=${join(pki, 'sa.key')}`,
      '--service-account-issuer=https://kubernetes.default.svc.cluster.local',
      '--service-cluster-ip-range=10.96.0.0/16',
      '--authorization-mode=Node,RBAC',
      '--enable-bootstrap-token-auth=true',
      '--allow-privileged=true',
      ...apiFlags,
    ])
  let api = startApi()
  // A later phase of kubeadm gives the group of admin.conf its rights; super-admin.conf needs none.
  const adminConf = readFileSync(join(folder, 'super-admin.conf'), 'utf8')
  const kubeconfig = join(folder, 'loopback.conf')
  writeFileSync(kubeconfig, adminConf.replace(advertiseAddress, '127.0.0.1'))
  const controllers: ChildProcess[] = []
  return {
    folder,
    adminConf,
    kubeconfig,
    program,
    startControllers() {
      const common = [
        `--kubeconfig=${kubeconfig}`,
        '--leader-elect=false',
        '--secure-port=0',
        '--kube-api-qps=500',
        '--kube-api-burst=500',
      ]
      controllers.push(
        run('kube-scheduler', common),
        run('kube-controller-manager', [
          ...common,
          // No kubelet renews the leases of the nodes.
          '--controllers=*,-node-lifecycle-controller',
          `--root-ca-file=${join(pki, 'ca.crt')}`,
          `--service-account-private-key-file=${join(pki, 'sa.key')}`,
          `--flex-volume-plugin-dir=${join(folder, 'flex')}`,
          '--horizontal-pod-autoscaler-sync-period=2s',
          '--pvclaimbinder-sync-period=2s',
        ]),
      )
    },
    stopApi: () => stopChild(api),
    restartApi: async () => {
      await stopChild(api)
      api = startApi()
    },
    stop: async () => {
      await Promise.all(controllers.map(child => stopChild(child)))
      await stopChild(api)
      await stopChild(etcd)
      rmSync(folder, { recursive: true })
    },
  }
}
