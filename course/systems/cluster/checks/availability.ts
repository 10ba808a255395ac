// Checks that stop a component. `whileStopped` starts it again, also after a failure or an interrupt.

import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../../engine/play/steps/checks.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { controlPlaneGroup, pickControlPlane, proxyPort } from '../../../../kube/api/cluster.ts'
import { conditionOf, type Lease, type Node } from '../../../../kube/api/objects.ts'
import { clusterOf, until } from '../../../../kube/checks/cluster-reader.ts'
import { waitUntilLabReady } from '../../../../kube/checks/hosts.ts'
import { requestText, untilAllRespond } from '../../../../kube/checks/http.ts'
import { limitSeconds } from '../../../../kube/checks/namespace.ts'
import { outputOf, runKubectl } from '../../../../kube/checks/scene.ts'
import { describeHealth } from '../../../../kube/control-plane/etcd.ts'
import { type HostComponent, untilHealthy, whileStopped, whyUnhealthy } from '../../../../kube/faults/components.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { inSandbox, type Sandbox } from '../../../../systems/sandbox.ts'
import { formatSeconds, kinds } from '../../lessons/checks/lesson.ts'
import { etcdctl, etcdHosts, healthyMembers, membersOf, quorumOf, statusHint } from './etcd.ts'
import { deployWeb, nameOf, readyEndpoints, replicas } from './web.ts'

const hostsOf = (run: Run, group: string): readonly string[] => run.lab.groups.get(group) ?? []

const apiServers = (run: Run): readonly HostComponent[] =>
  hostsOf(run, controlPlaneGroup).map(host => ({ host, name: 'kube-apiserver' }))

const skipUnlessHa = (run: Run, check: Check): Check =>
  skipUnless(hostsOf(run, controlPlaneGroup).length >= 3, 'needs three control planes', check)

/** API servers take a while to reconnect to etcd, and until then the pods of their hosts show an old state. */
async function untilRecovered(run: Run): Promise<void> {
  await untilHealthy(run, apiServers(run))
  await waitUntilLabReady(run)
}

/** Waits for the lab to recover, even if the experiment failed, so that the next check can run. */
async function withRecovery(run: Run, experiment: Promise<string>): Promise<string> {
  await experiment.catch(() => undefined)
  const recovery = run.signal.aborted ? undefined : untilRecovered(run)
  await recovery?.catch(() => undefined)
  const summary = await experiment
  await recovery
  return summary
}

async function readyCondition(run: Run, name: string) {
  const node = await (await clusterOf(run)).get<Node>({ ...kinds.node, name })
  return conditionOf(node?.status.conditions, 'Ready')
}

export const controlPlanes = (run: Run): Check =>
  skipUnlessHa(run, {
    id: 'S4-24',
    title: 'All API servers serve, and workers reach them through a load balancer',
    async look() {
      const hosts = hostsOf(run, controlPlaneGroup)
      await untilHealthy(run, apiServers(run), 60)
      for (const host of hosts)
        expect((await readyCondition(run, host))?.status === 'True', `${host} is not Ready`, statusHint)
      const proxy = `https://127.0.0.1:${proxyPort}`
      const workers = hostsOf(run, 'workers').filter(host => !hosts.includes(host))
      for (const host of workers) {
        const server = await outputOf(run, host, sh`sed -n 's/^ *server: //p' ${nodePaths().kubeletConf}`)
        expect(server === proxy, `the kubelet of ${host} uses ${server}`, 'Run up.')
      }
      return `${hosts.join(', ')} are Ready and serve; ${workers.length} workers use their HAProxy at ${proxy}`
    },
  })

export const lostApiServer = (run: Run): Check =>
  skipUnlessHa(run, {
    id: 'S4-24-stop',
    title: 'kubectl keeps working while an API server is stopped',
    look() {
      const hosts = hostsOf(run, controlPlaneGroup)
      // The last one, because this run's own connection is to the first.
      const part: HostComponent = { host: hosts.at(-1) ?? '', name: 'kube-apiserver' }
      const experiment = whileStopped(run, [part], async () => {
        // HAProxy balances round-robin, so each server would get two requests.
        const requests = 2 * hosts.length
        for (let sent = 0; sent < requests; sent++) {
          const nodes = await runKubectl(run, ['get', 'nodes', '--output=name'])
          expect(nodes.includes(`node/${part.host}`), `kubectl lists ${nodes}`)
        }
        expect((await whyUnhealthy(run, part)) !== undefined, `the API server of ${part.host} has not stopped`)
        return `stopped on ${part.host}: ${requests} of ${requests} commands on ${pickControlPlane(run)} worked, through HAProxy`
      })
      return withRecovery(run, experiment)
    },
  })

const electedComponents = ['kube-scheduler', 'kube-controller-manager'] as const

type LeaseSpec = Lease['spec']

async function leaseOf(run: Run, name: string): Promise<LeaseSpec> {
  const ref = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', namespace: 'kube-system', name }
  const lease = await (await clusterOf(run)).get<Lease>(ref)
  expect(lease !== undefined, `there is no Lease ${name}`, statusHint)
  return lease.spec
}

/** An identity is `HOST_UUID`. */
const holderOf = ({ holderIdentity = '' }: LeaseSpec): string => holderIdentity.split('_')[0] ?? ''

/** Waits for a renewal, because a Lease still names its holder after the holder has died. */
async function untilLeaseRenewed(run: Run, name: string): Promise<LeaseSpec> {
  let lease = await leaseOf(run, name)
  await until(run, `a renewal of the Lease ${name}`, limitSeconds, async () => {
    const before = lease
    lease = await leaseOf(run, name)
    const isRenewed = lease.holderIdentity === before.holderIdentity && lease.renewTime !== before.renewTime
    return isRenewed ? true : `${holderOf(lease) || 'nobody'} holds it, last renewed at ${lease.renewTime}`
  })
  expect(hostsOf(run, controlPlaneGroup).includes(holderOf(lease)), `${lease.holderIdentity} holds ${name}`)
  return lease
}

export const leases = (run: Run): Check =>
  skipUnlessHa(run, {
    id: 'S4-25',
    title: 'One scheduler and one controller manager lead',
    async look() {
      const held = electedComponents.map(async name => {
        const lease = await untilLeaseRenewed(run, name)
        return `${name}: ${holderOf(lease)} renews a Lease of ${lease.leaseDurationSeconds} s`
      })
      return (await Promise.all(held)).join('; ')
    },
  })

/**
 * `last` is the Lease as its dead holder left it. Candidates poll every 2 to 4.4 s, both for that renewal and for its
 * expiry, so a takeover needs up to 9 s more than the Lease lasts.
 */
export function checkTakeover(name: string, last: LeaseSpec, next: LeaseSpec): string {
  const seconds = (Date.parse(next.acquireTime ?? '') - Date.parse(last.renewTime ?? '')) / 1000
  const summary = `${name}: ${holderOf(last)} -> ${holderOf(next)} ${formatSeconds(seconds)} after the last renewal`
  const isInTime = seconds <= 2 * (last.leaseDurationSeconds ?? 0)
  expect(holderOf(next) !== holderOf(last) && isInTime, `${summary}, with a Lease of ${last.leaseDurationSeconds} s`)
  return summary
}

async function killLeader(run: Run, name: (typeof electedComponents)[number]): Promise<string> {
  let last = await untilLeaseRenewed(run, name)
  const host = holderOf(last)
  return whileStopped(run, [{ host, name }], async () => {
    let next = last
    await until(run, `another ${name} to lead`, limitSeconds, async () => {
      next = await leaseOf(run, name)
      if (holderOf(next) === host) last = next
      return ['', host].includes(holderOf(next)) ? `${host} still has the Lease` : true
    })
    return checkTakeover(name, last, next)
  })
}

/** Sequential: the leaders may share a host, and an interrupted run does not wait for its lock to restart them. */
async function killLeaders(run: Run): Promise<string> {
  const summaries: string[] = []
  for (const name of electedComponents) summaries.push(await killLeader(run, name))
  return summaries.join('; ')
}

export const takeover = (run: Run): Check =>
  skipUnlessHa(run, {
    id: 'S4-25-takeover',
    title: 'Another scheduler and controller manager take over from killed leaders',
    look: () => withRecovery(run, killLeaders(run)),
  })

export const stoppedKubelet: Check = {
  id: 'S4-13-stop',
  title: 'A node without its kubelet becomes NotReady',
  async look(run) {
    const host = hostsOf(run, 'workers').at(-1) ?? ''
    expect((await readyCondition(run, host))?.status === 'True', `${host} is not Ready before the test`, statusHint)
    const experiment = whileStopped(run, [{ host, name: 'kubelet' }], async () => {
      let message: string | undefined
      const seconds = await until(run, `${host} to be NotReady`, limitSeconds, async () => {
        const condition = await readyCondition(run, host)
        message = condition?.message
        return condition?.status === 'True' ? 'it is Ready' : true
      })
      return `${host} after ${formatSeconds(seconds)}: ${message} Ready again with its kubelet`
    })
    return withRecovery(run, experiment)
  },
}

export function lostWorker(run: Run): Check {
  const workers = hostsOf(run, 'workers')
  const spare = workers.filter(host => !hostsOf(run, controlPlaneGroup).includes(host))
  return skipUnless(workers.length > 1 && spare.length > 0, 'needs two workers, one without a control plane', {
    id: 'S4-29',
    title: 'The pods of a lost worker move, and their Service keeps its endpoints',
    look: () =>
      withRecovery(
        run,
        inSandbox(run, 'worker', sandbox => loseWorker(sandbox, spare)),
      ),
  })
}

/** Stops a worker's kubelet and kills its pods. Unlike a power-off, this works on any provider. */
async function loseWorker(sandbox: Sandbox, spare: readonly string[]): Promise<string> {
  const { run } = sandbox
  // By default a pod waits 300 s for its node.
  const tolerations = ['unreachable', 'not-ready'].map(state => ({
    key: `node.kubernetes.io/${state}`,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: 5,
  }))
  const { pods, nodePort } = await deployWeb(sandbox, replicas, { tolerations })
  const host = spare.findLast(name => pods.some(({ spec }) => spec.nodeName === name))
  expect(host !== undefined, `no pod runs on ${spare.join(' or ')}`)
  const lost = pods.filter(({ spec }) => spec.nodeName === host).map(nameOf)
  const url = `http://${pickControlPlane(run)}:${nodePort}/`
  await untilAllRespond(run, [url], limitSeconds)
  return whileStopped(run, [{ host, name: 'kubelet' }], async () => {
    await (await run.hosts.writer(host)).run('systemctl kill --signal KILL kubepods.slice', { what: 'end all pods' })
    let fewest = replicas
    const seconds = await sandbox.until(`replacements for the pods on ${host}`, async () => {
      const ready = (await readyEndpoints(sandbox)).filter(name => !lost.includes(name))
      fewest = Math.min(fewest, ready.length)
      expect(ready.length > 0, `without ${host}, the Service has no endpoint`)
      return ready.length === replicas ? true : `${ready.length} of ${replicas} are ready`
    })
    expect((await readyCondition(run, host))?.status !== 'True', `${host} is still Ready`)
    await untilAllRespond(run, Array(10).fill(url), limitSeconds)
    return `${host} NotReady, and ${replicas} pods ready elsewhere after ${formatSeconds(seconds)}; never fewer than ${fewest} endpoints; the Service answers`
  })
}

/** `show` is called whenever more members have stopped. */
export const quorum = (run: Run, show: () => Promise<void> = async () => undefined): Check =>
  skipUnless(etcdHosts(run).length >= 3, 'needs three members of etcd', {
    id: 'S4-07',
    title: 'etcd takes writes with a majority of its members, and none without',
    look: () =>
      withRecovery(
        run,
        inSandbox(run, 'quorum', sandbox => loseQuorum(sandbox, show)),
      ),
  })

async function loseQuorum(sandbox: Sandbox, show: () => Promise<void>): Promise<string> {
  const { run, writer } = sandbox
  const parts = etcdHosts(run).map((host): HostComponent => ({ host, name: 'etcd' }))
  const needed = quorumOf(parts.length)
  const [spare, decisive] = [parts.slice(needed), parts.slice(needed - 1, needed)]
  const url = `http://${pickControlPlane(run)}:${(await deployWeb(sandbox, 1)).nodePort}/`
  await untilAllRespond(run, [url], limitSeconds)
  const written: string[] = []
  const write = (name: string) =>
    sandbox.until(`the write of ${name}`, async () => {
      await sandbox.create(kinds.configMap, name, {})
      written.push(name)
      return true
    })
  /** Deleting a key that does not exist needs the quorum like any write, and leaves nothing behind. */
  const tryEtcdWrite = () =>
    etcdctl(run, '--command-timeout 10s del /andamio/verify').then(
      () => undefined,
      (error: Error) => /Error: (.*)/.exec(error.message)?.[1] ?? error.message,
    )

  await write('with-all')
  const summary = await whileStopped(run, spare, async () => {
    await sandbox.until('a write to etcd', async () => (await tryEtcdWrite()) ?? true)
    await write('with-majority')
    await sandbox.until(`${needed} healthy members`, async () => {
      const members = await membersOf(run)
      return members.filter(({ isHealthy }) => isHealthy).length === needed ? true : describeHealth(members)
    })
    await show()
    return whileStopped(run, decisive, async () => {
      const args = ['-n', sandbox.namespace, 'create', 'configmap', 'with-minority', '--request-timeout=10s']
      const [refusal, created] = await Promise.all([tryEtcdWrite(), runKubectl(run, args).catch(() => undefined)])
      expect(
        refusal !== undefined && created === undefined,
        `${needed - 1} of ${parts.length} members accepted a write`,
      )
      const { status } = await requestText('GET', url, { limitMs: 30_000, run })
      expect(status === 200, `without a quorum, a running pod answers with ${status}`)
      await show()
      return `${needed} of ${parts.length} members: writes work; ${needed - 1}: refused (${refusal}), and a pod still answers`
    })
  })
  await write('with-all-again')
  await healthyMembers(run, limitSeconds)
  await sandbox.until('the earlier writes', async () => {
    const found = (await writer.list(kinds.configMap, { namespace: sandbox.namespace })).map(nameOf)
    const lost = written.filter(name => !found.includes(name))
    expect(lost.length === 0, `the ConfigMaps ${lost.join(', ')} are lost`)
    return true
  })
  return `${summary}; ${parts.length} again: no write is lost`
}
