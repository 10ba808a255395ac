import { join } from 'node:path'
import pRetry from 'p-retry'
import { expect } from 'vitest'
import { stringify } from 'yaml'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { componentVersionsOf, corednsImage } from '../../../kube/versions.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { stepsForVersion } from '../../../mirror/kubernetes-versions.ts'
import { mirrorSteps } from '../../../mirror/steps.ts'
import { smallHosts, type TestLab } from '../lab.ts'
import { figure, say } from '../log.ts'
import { changedIds } from '../run-playbook.ts'

export const [first, patch, minor] = ['1.36.3', '1.36.8', '1.37.4']
export const workers = ['worker1', 'worker2']

const nodePort = 30999
const labels = { app: 'web' }
const named = (apiVersion: string, kind: string, rest: object) => ({
  apiVersion,
  kind,
  metadata: { name: 'web' },
  ...rest,
})

/** CoreDNS's health endpoint is a web server that every node can pull. */
const container = {
  name: 'web',
  image: corednsImage(componentVersionsOf(first).coredns),
  args: ['-conf', '/etc/web/Corefile'],
  volumeMounts: [{ name: 'config', mountPath: '/etc/web' }],
  readinessProbe: { httpGet: { path: '/health', port: 8080 }, periodSeconds: 3, timeoutSeconds: 10 },
  // On a busy local host, kube-proxy has taken 16 s to remove an endpoint.
  lifecycle: { preStop: { sleep: { seconds: 20 } } },
}
const objects = [
  named('v1', 'Secret', { stringData: { word: 'kept' } }),
  named('v1', 'ConfigMap', { data: { Corefile: '.:1053 {\n  health :8080\n}\n' } }),
  named('apps/v1', 'Deployment', {
    spec: {
      replicas: 2,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: { containers: [container], volumes: [{ name: 'config', configMap: { name: 'web' } }] },
      },
    },
  }),
  named('policy/v1', 'PodDisruptionBudget', { spec: { minAvailable: 1, selector: { matchLabels: labels } } }),
  named('v1', 'Service', { spec: { type: 'NodePort', selector: labels, ports: [{ port: 8080, nodePort }] } }),
]

/** Before an upgrade, so that the compiler takes no CPU from the service. */
export const compile = (version: string): Promise<unknown> =>
  buildMirror(
    { cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal },
    stepsForVersion(version, mirrorSteps),
  )

/** A lab with a service with two replicas that an upgrade must not disturb. */
export class UpgradeLab {
  readonly lab: TestLab
  readonly #controlPlanes: readonly string[]
  readonly #workers: readonly string[]

  constructor(lab: TestLab, controlPlanes = 1, workerNames: readonly string[] = workers) {
    this.#workers = workerNames
    this.lab = lab
    this.#controlPlanes = ['cp', 'cp2', 'cp3'].slice(0, controlPlanes)
  }

  get backups(): string {
    return join(this.lab.env.XDG_DATA_HOME, 'andamio', 'backups')
  }

  declare(version?: string, moreWorkers: readonly string[] = []): Promise<void> {
    const { cp, worker1, nfs } = smallHosts
    const hosts = [
      ...this.#controlPlanes.map(name => [name, { ...cp }]),
      ...[...this.#workers, ...moreWorkers].map(name => [name, { ...worker1 }]),
    ]
    return this.lab.rewrite({
      hosts: { ...Object.fromEntries(hosts), nfs },
      vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, ...(version && { kubernetes: { version } }) },
    })
  }

  async build(version?: string): Promise<void> {
    await this.declare(version)
    expect((await this.lab.up()).exit, 'exit status of up').toBe(0)
    await this.lab.kubectl(`apply -f - <<'END'\n${objects.map(object => stringify(object)).join('---\n')}END`)
    await pRetry(() => this.lab.kubectl('rollout status deployment/web --timeout 100s'), { retries: 3 })
  }

  /** Sends a request, each on a new connection, five times a second. Returns how many were sent, and have failed. */
  async underLoad(work: () => Promise<void>): Promise<{ sent: number; failed: number }> {
    const address = await this.lab.kubectl("get node cp --output 'jsonpath={.status.addresses[0].address}'")
    const options = () => ({ headers: { connection: 'close' }, signal: AbortSignal.timeout(10_000) })
    const request = () =>
      fetch(`http://${address.trim()}:${nodePort}/health`, options())
        .then(async response => (await response.text()) === 'OK')
        .catch((error: Error) => say(`  a request failed: ${error.cause ?? error}`))
    const requests: Promise<unknown>[] = []
    const timer = setInterval(() => requests.push(request()), 200)
    await work().finally(() => clearInterval(timer))
    return { sent: requests.length, failed: (await Promise.all(requests)).filter(isOk => isOk !== true).length }
  }

  async loseNoRequest(what: string, work: () => Promise<void>): Promise<void> {
    const { sent, failed } = await this.underLoad(work)
    figure(`${what}: of ${sent} requests, failed`, failed, { atMost: 0 }, '')
  }

  /** Returns the seconds of the run. */
  async upgradeAsPredicted(version: string): Promise<number> {
    await this.declare(version)
    const check = await this.lab.up('--check')
    expect(check.exit, 'exit status of check').toBe(2)
    let seconds = 0
    await this.loseNoRequest(version, async () => {
      const up = await this.lab.up()
      expect(up.exit, 'exit status of up').toBe(0)
      expect(changedIds(up), 'changes of the run, and those that check has predicted').toEqual(changedIds(check))
      seconds = up.seconds
      say(`${version}: ${changedIds(up).length} changes as predicted, ${Math.round(seconds)} s`)
    })
    return seconds
  }

  async expectVersion(version: string): Promise<void> {
    const list = async (what: string, path: string) => {
      const words = await this.lab.kubectl(`get ${what} --output 'jsonpath={.items[*]${path}}'`)
      return words.split(/\s+/).filter(Boolean)
    }
    const distinct = (words: readonly unknown[]) => [...new Set(words)].sort()
    expect(distinct(await list('nodes', '.status.nodeInfo.kubeletVersion')), "the kubelets' versions").toEqual([
      `v${version}`,
    ])
    expect(await list('nodes', '.spec.unschedulable'), 'cordoned nodes').toEqual([])
    const { etcd, coredns } = componentVersionsOf(version)
    const running = await list('pods --namespace kube-system', '.spec.containers[*].image')
    const tags = distinct(running.map(image => image.split(':')[1]))
    expect(tags, 'tags of the images in kube-system').toEqual([`${etcd}-0`, `v${coredns}`, `v${version}`])
    expect(atob(await this.lab.kubectl("get secret web --output 'jsonpath={.data.word}'")), 'the Secret').toBe('kept')
  }

  async expectConverged(version: string): Promise<void> {
    await this.expectVersion(version)
    const second = await this.lab.up()
    expect(second.exit, 'exit status of a second up').toBe(0)
    figure(`${version}: changes of a second up`, changedIds(second).length, { atMost: 0 }, '')
  }
}
