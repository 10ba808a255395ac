/**
 * Upgrades of Kubernetes under load: to a later patch with runs that are killed at five moments, and to the next minor
 * as `--check` has predicted it. Needs root, and builds both versions.
 *
 * npm run e2e -- upgrade [STEP...] [--in FOLDER] [--control-planes 3]
 * Without steps it runs all. With a folder, the lab is kept, and later runs go on with it.
 */
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import pRetry from 'p-retry'
import { stringify } from 'yaml'
import { cacheFolder } from '../engine/play/folders.ts'
import type { Event } from '../engine/report/events.ts'
import { companionsOf, images, versions } from '../kube/versions.ts'
import { buildMirror } from '../mirror/build-mirror.ts'
import { servedSteps } from '../mirror/other-kubernetes.ts'
import { equal, figure, holds, proof, proveSteps, say } from './e2e/proof.ts'
import { changedIds, type PlaybookResult } from './e2e/run-playbook.ts'
import { SmallLab, smallHosts } from './e2e/small-lab.ts'

const { values, positionals } = parseArgs({
  options: { in: { type: 'string' }, 'control-planes': { type: 'string', default: '1' } },
  allowPositionals: true,
})
const lab = await SmallLab.make({ name: 'upgrade', folder: values.in })
// For the backups and their key.
process.env.XDG_DATA_HOME = process.env.XDG_CONFIG_HOME = lab.folder
const backups = join(lab.folder, 'andamio', 'backups')
const [patch, minor] = ['1.36.8', '1.37.3']
const kubectl = (command: string) => lab.on('cp', `kubectl --kubeconfig /etc/kubernetes/admin.conf ${command}`)

function declare(version?: string, more: readonly string[] = []): Promise<void> {
  const { cp, worker1, nfs } = smallHosts
  const controlPlanes = ['cp', 'cp2', 'cp3'].slice(0, Number(values['control-planes']))
  const hosts = [
    ...controlPlanes.map(name => [name, { ...cp }]),
    ...['worker1', 'worker2', ...more].map(name => [name, { ...worker1 }]),
  ]
  return lab.rewrite({
    hosts: { ...Object.fromEntries(hosts), nfs },
    vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, ...(version && { kubernetes: { version } }) },
  })
}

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
  image: images.coredns,
  args: ['-conf', '/etc/web/Corefile'],
  volumeMounts: [{ name: 'config', mountPath: '/etc/web' }],
  readinessProbe: { httpGet: { path: '/health', port: 8080 }, periodSeconds: 3, timeoutSeconds: 10 },
  lifecycle: { preStop: { sleep: { seconds: 10 } } },
}
const service = [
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

async function build(): Promise<void> {
  await declare()
  equal((await lab.up()).exit, 0, 'exit status of up')
  await kubectl(`apply -f - <<'END'\n${service.map(object => stringify(object)).join('---\n')}END`)
  await kubectl('create secret generic data --from-literal word=kept')
  await pRetry(() => kubectl('rollout status deployment/web --timeout 100s'), { retries: 3 })
}

/** Sends a request, each on a new connection, five times a second. */
async function underLoad(what: string, work: () => Promise<void>): Promise<void> {
  const address = await kubectl("get node cp --output 'jsonpath={.status.addresses[0].address}'")
  const options = () => ({ headers: { connection: 'close' }, signal: AbortSignal.timeout(10_000) })
  const request = () =>
    fetch(`http://${address.trim()}:${nodePort}/health`, options()).then(
      async response => (await response.text()) === 'OK',
      (error: Error) => say(`  a request failed: ${error.cause ?? error}`),
    )
  const requests: Promise<unknown>[] = []
  const timer = setInterval(() => requests.push(request()), 200)
  await work().finally(() => clearInterval(timer))
  const failed = (await Promise.all(requests)).filter(isOk => isOk !== true)
  figure(`${what}: of ${requests.length} requests, failed`, failed.length, { atMost: 0 }, '')
}

const codes = ({ events, end }: PlaybookResult): readonly string[] =>
  [...events.filter(event => event.type === 'resource.end'), end].flatMap(event => event?.failure?.code ?? [])

async function isUpgraded(version: string): Promise<void> {
  const list = async (what: string, path: string) => [
    ...new Set((await kubectl(`get ${what} --output 'jsonpath={.items[*]${path}}'`)).split(/\s+/).filter(Boolean)),
  ]
  equal(await list('nodes', '.status.nodeInfo.kubeletVersion'), [`v${version}`], "the kubelets' versions")
  equal(await list('nodes', '.spec.unschedulable'), [], 'cordoned nodes')
  const { etcd, coredns } = companionsOf(version)
  const tags = (await list('pods --namespace kube-system', '.spec.containers[*].image')).map(
    image => image.split(':')[1],
  )
  equal([...new Set(tags)].sort(), [`${etcd}-0`, `v${coredns}`, `v${version}`], 'tags of the images in kube-system')
  equal(atob(await kubectl("get secret data --output 'jsonpath={.data.word}'")), 'kept', 'the Secret')
  figure(`${version}: changes of a second up`, changedIds(await lab.up()).length, { atMost: 0 }, '')
}

async function refuseEarly(): Promise<void> {
  await declare(minor)
  await kubectl(`patch pdb web --type merge --patch '{"spec":{"minAvailable":2}}'`)
  await kubectl('wait pdb/web --for jsonpath={.status.desiredHealthy}=2')
  const check = await lab.up('--check')
  equal(codes(check), ['drain-blocked'], 'errors of check')
  holds(check.stderr.includes('PodDisruptionBudget default/web never allows an eviction'), 'check names the budget')
  await kubectl(`patch pdb web --type merge --patch '{"spec":{"minAvailable":1}}'`)
  await kubectl('wait pdb/web --for jsonpath={.status.desiredHealthy}=1')
  equal(codes(await lab.start('up').done), ['cannot-ask'], 'errors of a run without a terminal')
  equal((await lab.on('cp', 'kubeadm version --output short')).trim(), `v${versions.kubernetes.version}`, 'kubeadm')
}

/** Beforehand, so that the compiler takes no CPU from the service. */
const compile = (version: string): Promise<void> =>
  buildMirror(
    { cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal },
    servedSteps(version).programs,
  )

const starts = (kind: string, id?: string) => (event: Event) =>
  event.type === 'resource.start' && event.kind === kind && (id ?? event.id) === event.id
const waitsFor = (what: string) => (event: Event) => event.type === 'wait' && event.what.includes(what)

/** Each with the seconds from its event to the kill. */
const moments = [
  ['before the static pods are replaced', starts('control-plane-upgrade'), 3],
  ['while the static pods restart', waitsFor('the control plane'), 5],
  ['while the addons roll out', waitsFor('the new pods of'), 0],
  ['during a drain', waitsFor('pods to leave worker1'), 0],
  ['before a node is uncordoned', waitsFor('worker2 to be ready with the new kubelet'), 0],
] as const

async function upgradeWithKills(): Promise<void> {
  await declare(patch)
  await compile(patch)
  await underLoad(patch, async () => {
    for (const [name, isMoment, seconds] of moments) {
      const run = lab.start('up', '--yes')
      holds((await run.until(isMoment)) !== undefined, `the run gets to the moment ${name}`)
      await sleep(seconds * 1000)
      run.kill('SIGKILL')
      await run.done
      say(`killed ${name}`)
    }
    equal((await lab.up()).exit, 0, 'exit status of the last run')
  })
  await isUpgraded(patch)
}

async function upgradeAsPredicted(): Promise<void> {
  await declare(minor)
  await compile(minor)
  const countBackups = async () => (existsSync(backups) ? (await readdir(backups)).length : 0)
  const before = await countBackups()
  const check = await lab.up('--check')
  equal(check.exit, 2, 'exit status of check')
  await underLoad(minor, async () => {
    const up = await lab.up()
    equal(up.exit, 0, 'exit status of up')
    equal(changedIds(up), changedIds(check), 'changes of the run, and those that check has predicted')
    say(`${minor}: ${changedIds(up).length} changes as predicted, ${Math.round(up.seconds)} s`)
  })
  equal(await countBackups(), before + 1, 'backups')
  await isUpgraded(minor)
  equal((await lab.start('verify').done).exit, 0, 'exit status of verify')
}

async function keepVersion(): Promise<void> {
  await declare(patch)
  equal(codes(await lab.up('--check')), ['downgrade'], 'errors with an earlier version')
  await declare()
  equal(codes(await lab.up('--check')), ['version-not-pinned'], 'errors without a version')
  await declare(minor, ['worker3'])
  equal((await lab.up()).exit, 0, 'exit status of up')
  await isUpgraded(minor)
}

const steps: Readonly<Record<string, readonly [string, () => Promise<void>]>> = {
  build: ['a lab of the default version runs a service with two replicas', build],
  refuse: ['check names what blocks a drain, and up asks', refuseEarly],
  patch: [`five killed runs and one more upgrade it to ${patch}`, upgradeWithKills],
  minor: [`one run upgrades it to ${minor}, as predicted`, upgradeAsPredicted],
  keep: ['the lab cannot go back, and a new worker gets its version', keepVersion],
}

await proof(
  'upgrades of Kubernetes',
  () => proveSteps(steps, positionals),
  () => lab.end(),
)
