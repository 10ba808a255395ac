/**
 * The programs of the system `monitoring` as processes, with the arguments, configuration and ServiceAccounts that its
 * manifests give them. Three control planes each have an exporter and a member of a real etcd, which is not the one that
 * the API server uses; they share API server, scheduler and controller manager. kube-state-metrics and the kubelets'
 * logs are stand-ins.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'
import { parse, stringify } from 'yaml'
import { openCa } from '../../../engine/pki/authority.ts'
import { relay } from '../../../engine/play/run/ports.ts'
import type { ConfigMap } from '../../../kube/api/objects.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import type { Cluster } from '../manifests/cluster.ts'

export const controlPlanes = { cp: '10.55.1.1', cp2: '10.55.1.2', cp3: '10.55.1.3' } as const
export type ControlPlane = keyof typeof controlPlanes
export const workers = ['worker1', 'worker2', 'worker3']
export const ports = { page: 8080, ingress: 8443, kubelet: 10251, stateMetrics: 8081 }

const controlPlaneRole = 'node-role.kubernetes.io/control-plane'
const namespace = 'monitoring'
const account = '/var/run/secrets/kubernetes.io/serviceaccount'

const relayTo = (port: number) => (client: Socket) => relay(client, connect(port, '127.0.0.1'))

export class Stack {
  /** What the kubelets answer to a request for a log. */
  logOf: (url: URL) => string = () => ''
  /** What kube-state-metrics answers. */
  stateMetrics = ''
  readonly folder: string
  readonly stateFolder: string
  readonly #cluster: Cluster
  readonly #programs: string
  readonly #apiClosed = new AbortController()
  readonly #processes = new Map<string, ChildProcess>()

  /** `programs` is the folder with ours. */
  constructor(cluster: Cluster, programs: string) {
    this.#cluster = cluster
    this.#programs = programs
    setMaxListeners(0, this.#apiClosed.signal) // one for each connection
    this.folder = cluster.controlPlane.folder
    this.stateFolder = join(this.folder, 'state')
  }

  #start(name: string, program: string, args: readonly string[], env = {}): void {
    const log = openSync(join(this.folder, `${name}.log`), 'a')
    this.#processes.set(name, spawn(program, args, { stdio: ['ignore', log, log], env: { ...process.env, ...env } }))
  }

  async #listen(server: Server, port: number): Promise<void> {
    await once(server.listen(port).unref(), 'listening')
  }

  async #argsOf(kind: string, name: string): Promise<readonly string[]> {
    const workload = await this.#cluster.api.get({ apiVersion: 'apps/v1', kind, namespace, name })
    return stringsAt(workload, 'spec.template.spec.containers.args')
  }

  async #mountAccount(name: string, folder: string): Promise<void> {
    const { api } = this.#cluster
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'token'), (await api.createToken({ namespace, name }, 3600)).token)
    writeFileSync(join(folder, 'ca.crt'), api.ca)
  }

  /** Before the system is applied. */
  async addNodes(): Promise<void> {
    const { api } = this.#cluster
    const ref = (name: string) => ({ apiVersion: 'v1', kind: 'Node', name })
    const first = await api.get(ref('cp'))
    for (const [name, address] of Object.entries(controlPlanes)) {
      await api.create({
        ...first,
        apiVersion: 'v1',
        kind: 'Node',
        metadata: { name, labels: { [controlPlaneRole]: '' } },
      })
      await api.patch(ref(name), { status: { addresses: [{ type: 'InternalIP', address }] } }, 'status')
    }
    const daemonEndpoints = { kubeletEndpoint: { Port: ports.kubelet } }
    for (const name of workers) await api.patch(ref(name), { status: { daemonEndpoints } }, 'status')
    const [cert, key] = ['crt', 'key'].map(ending => readFileSync(join(this.folder, `pki/apiserver.${ending}`)))
    const kubelet = createHttpsServer({ cert, key }, ({ url = '' }, response) =>
      response.end(this.logOf(new URL(url, 'https://kubelet'))),
    )
    await this.#listen(kubelet, ports.kubelet)
    const front = createServer(relayTo(this.#cluster.client.endpoint.port))
    front.on('connection', socket => this.#apiClosed.signal.addEventListener('abort', () => socket.destroy()))
    await once(front.listen({ port: 6443, signal: this.#apiClosed.signal }).unref(), 'listening')
  }

  /** For all programs of the system. The simulated kubelets keep their connections. */
  closeApi(): void {
    this.#apiClosed.abort()
  }

  /** With a TLS server in place of the ingress controller. */
  async startPage(): Promise<void> {
    await this.#mountAccount('page', account)
    const args = (await this.#argsOf('Deployment', 'page')).map(arg => arg.replace(/http:\/\/\w+/, 'http://127.0.0.1'))
    const env = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: '6443' }
    this.#start('page', join(this.#programs, 'monitoring-page'), args, env)
    const { certificate, key } = await (await openCa(this.stateFolder, 'demo')).server('ingress', ['*.lab.test'])
    await this.#listen(createTlsServer({ cert: certificate, key: key.reveal() }, relayTo(ports.page)), ports.ingress)
  }

  startEtcd(name: ControlPlane): void {
    const url = (port: number, address: string = controlPlanes[name]) => `http://${address}:${port}`
    const peers = Object.entries(controlPlanes).map(([peer, address]) => `${peer}=${url(2380, address)}`)
    this.#start(`etcd-${name}`, this.#cluster.controlPlane.program('etcd'), [
      ...[`--name=${name}`, `--data-dir=${join(this.folder, `etcd-${name}`)}`, `--initial-cluster=${peers}`],
      ...[`--listen-client-urls=${url(2379)}`, `--advertise-client-urls=${url(2379)}`],
      ...[`--listen-peer-urls=${url(2380)}`, `--initial-advertise-peer-urls=${url(2380)}`],
      ...[`--listen-metrics-urls=${url(2381)}`, '--heartbeat-interval=500', '--election-timeout=5000'],
    ])
  }

  async startControlPlanes(): Promise<void> {
    const { program, kubeconfig } = this.#cluster.controlPlane
    // The cluster's own two serve no port.
    const common = [`--kubeconfig=${kubeconfig}`, '--leader-elect=false', '--bind-address=127.0.0.1']
    this.#start('scheduler', program('kube-scheduler'), common)
    this.#start('controller-manager', program('kube-controller-manager'), [...common, '--controllers=ttl-controller'])
    const args = await this.#argsOf('DaemonSet', 'control-plane-exporter')
    for (const [name, address] of Object.entries(controlPlanes)) {
      this.startEtcd(name as ControlPlane)
      const own = args.map(arg => arg.replace('$(HOST_IP)', address).replace('127.0.0.1:2381', `${address}:2381`))
      this.#start(`exporter-${name}`, join(this.#programs, 'control-plane-exporter'), own)
    }
  }

  /** Without Alertmanager, and without the jobs whose targets do not run here. */
  async startPrometheus(): Promise<void> {
    const ref = { apiVersion: 'v1', kind: 'ConfigMap', namespace, name: 'prometheus' }
    const { data = {} } = (await this.#cluster.api.get<ConfigMap>(ref)) ?? {}
    const folder = join(this.folder, 'prometheus')
    await this.#mountAccount('prometheus', folder)
    const text = (data['prometheus.yml'] ?? '')
      .replaceAll('http://page/', `http://127.0.0.1:${ports.page}/`)
      .replace('kube-state-metrics:8080', `127.0.0.1:${ports.stateMetrics}`)
      .replaceAll(account, folder)
    const { global, rule_files, scrape_configs: jobs } = parse(text)
    const scrape_configs = jobs.filter(({ job_name }: { job_name: string }) => !['pods', 'kubelet'].includes(job_name))
    writeFileSync(join(folder, 'prometheus.yml'), stringify({ global, rule_files, scrape_configs }))
    writeFileSync(join(folder, 'rules.yml'), data['rules.yml'] ?? '')
    const stateMetrics = createHttpServer((_, response) =>
      response.setHeader('content-type', 'text/plain; version=0.0.4').end(this.stateMetrics),
    )
    await this.#listen(stateMetrics, ports.stateMetrics)
    const args = await this.#argsOf('Deployment', 'prometheus')
    const own = args.map(arg => arg.replace('=/etc/prometheus', `=${folder}`).replace('=/data', `=${folder}/data`))
    this.#start('prometheus', 'prometheus', own)
  }

  async kill(name: string): Promise<void> {
    const child = this.#processes.get(name)
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map(name => this.kill(name)))
  }
}
