import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { parse, parseDocument } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { apiPort } from '../api/cluster.ts'
import { type Component, components, nodePaths, runsHereScript } from '../kubeadm/config.ts'
import { reportProgress } from '../kubeadm/progress.ts'
import type { NodesWriter } from '../nodes/target.ts'
import { reclaimScript } from './alarms.ts'
import { copyEtcdData, describeHealth, findEtcdHost, hasQuorum, readMembers, saveSnapshot } from './etcd.ts'

const paths = nodePaths()

/** A new value makes a new pod, which the kubelet starts without the back-off of the old one. */
export const restartAnnotation = 'andamio.dev/restart'

/** One step of a rolling change: what to do on one control plane. */
export interface Restart {
  readonly host: string
  /** Manifests of the components to restart. */
  readonly manifests: ReadonlyMap<Component, string>
  /** Runs first, in the same command, so that a killed run leaves no file that a component has not read. */
  readonly prepare: string
  readonly stdin?: string
}

/**
 * A rolling restart: waits for this host's turn and until etcd has a quorum without it, saves a snapshot, restarts the
 * components and waits until all are healthy. If one is not, the previous manifests are put back.
 *
 * A host that is already down restarts at once: it may only recover together with other hosts.
 */
export async function restartComponents(nodes: NodesWriter, restart: Restart): Promise<void> {
  const { host, manifests } = restart
  const on = await nodes.shell(host)
  if (manifests.size === 0) return replaceManifests(on, restart)
  const onWait = (risk: string) => on.waiting('the other members of etcd', quorumLimitSeconds, risk)
  const timeoutError = (risk: string) => quorumAtRisk(host, risk)
  const polling = { limitSeconds: quorumLimitSeconds, everySeconds: 2, signal: on.signal, onWait, timeoutError }
  const result = await pollUntil(polling, () =>
    // Health is checked during this host's turn, because another host's restart disturbs it.
    nodes.runSerially(host, async () => {
      if (!(await isServing(on))) return 'down'
      const member = await findEtcdHost(nodes, host)
      const risk = await findQuorumRisk(nodes, host, member)
      if (risk !== undefined) return notYet(risk)
      await saveSnapshot(nodes, member)
      await replaceManifests(on, await addControllerManager(on, restart))
      return 'done'
    }),
  )
  if (result === 'done') return
  if (manifests.has('etcd')) await copyEtcdData(on)
  await replaceManifests(on, restart, { isDown: true })
}

/**
 * Without leader election, the controller manager must stop while the API is down (`stop_controller_manager` in
 * restart.sh). It restarts with a new annotation, by which the last check of `up` recognises the new pod.
 */
async function addControllerManager(on: HostShell, restart: Restart): Promise<Restart> {
  const name = 'kube-controller-manager'
  const interruptsApi = restart.manifests.has('etcd') || restart.manifests.has('kube-apiserver')
  if (!interruptsApi || restart.manifests.has(name)) return restart
  const path = `${paths.manifests}/${name}.yaml`
  const script = sh`if grep -qse --leader-elect=false ${path}; then cat ${path}; fi`
  const manifest = await on.run(script, { what: `read ${path}` })
  return manifest === '' ? restart : { ...restart, manifests: new Map([...restart.manifests, [name, manifest]]) }
}

/**
 * Defines the shell functions `get`, which succeeds if a URL on this host answers 200, and `healthy`, which also
 * succeeds for a component of another host. Hosts need not have curl.
 */
const getScript = sh`${raw(runsHereScript(paths))}
get() {
  case $1 in (https:*) login=${paths.adminConf} ;; (*) login=/dev/null ;; esac
  kubectl --kubeconfig "$login" --server "$1" --insecure-skip-tls-verify --request-timeout 10s get --raw "$2" >/dev/null 2>&1
}
healthy() {
  runs_here "$1" || return 0
  case $1 in
    (etcd) get http://127.0.0.1:2381 /readyz ;;
    (kube-apiserver) get https://127.0.0.1:6443 /readyz ;;
    (kube-controller-manager) get https://127.0.0.1:10257 /healthz ;;
    (kube-scheduler) get https://127.0.0.1:10259 /healthz ;;
  esac
}`

/** Also false if etcd's certificates have expired, because no API server can use etcd then. */
async function isServing(on: HostShell): Promise<boolean> {
  const script = `${getScript}\nif healthy etcd && healthy kube-apiserver; then echo yes; fi`
  return (await on.run(script, { what: 'check the health of the control plane' })) === 'yes'
}

const quorumLimitSeconds = 240

/** With two members, any restart interrupts the API, so it is enough that both are healthy. */
async function findQuorumRisk(nodes: NodesWriter, host: string, etcdHost: string): Promise<string | undefined> {
  const answer = await readMembers(nodes, [etcdHost])
  if (answer.is !== 'present') return answer.is === 'unknown' ? answer.why : 'etcd does not run'
  const members = answer.state
  if (members.length === 1) return undefined
  const membersDuringRestart = members.map(member => (member.name === host ? { ...member, isHealthy: false } : member))
  return hasQuorum(membersDuringRestart) || members.every(({ isHealthy }) => isHealthy)
    ? undefined
    : describeHealth(members)
}

const quorumAtRisk = (host: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'quorum-at-risk',
    message: `${host} was left unchanged, because etcd would lose its quorum without it`,
    place: host,
    cause,
    next: 'Repair the other control planes first: check journalctl -u kubelet and /var/log/pods there.',
  })

const startLimitSeconds = 480
const rolledBack = 'The previous manifests are back in place.'

async function replaceManifests(on: HostShell, restart: Restart, { isDown = false } = {}): Promise<void> {
  const what = 'the control plane'
  const timeoutSeconds = 4 * startLimitSeconds
  const { onStderrLine } = reportProgress(on, what, startLimitSeconds)
  try {
    await on.run(restartScript(restart, isDown), { what, timeoutSeconds, onStderrLine, stdin: restart.stdin ?? '' })
  } catch (error) {
    throw error instanceof AndamioError ? explain(error, on.host) : error
  }
}

function explain(error: AndamioError, host: string): AndamioError {
  const lines = error.failure.stderr ?? []
  const [, component] = /^(\S+) does not start$/m.exec(lines.join('\n')) ?? []
  if (component === undefined) return error
  const wasChanged = lines.includes(rolledBack)
  return new AndamioError({
    code: wasChanged ? 'setting-rolled-back' : 'control-plane-down',
    message: `${component} does not start on ${host}${wasChanged ? ' with the new settings, which were rolled back' : ''}`,
    place: host,
    stderr: lines.filter(
      line => !line.startsWith('[control-plane]') && !/ does not start$/.test(line) && line !== rolledBack,
    ),
    next: wasChanged
      ? 'Correct vars.control-plane in the inventory, then run again.'
      : `Check journalctl -u kubelet and /var/log/pods on ${host}, fix the cause and run again.`,
  })
}

function annotate(manifest: string): string {
  const document = parseDocument(manifest)
  document.setIn(['metadata', 'annotations', restartAnnotation], randomUUID())
  return document.toString({ lineWidth: 0 })
}

type HttpGet = { scheme?: string; host?: string; port: number | string; path: string }
type Container = { ports?: { name: string; containerPort: number }[] } & {
  [probe in 'livenessProbe' | 'readinessProbe']?: { httpGet?: HttpGet }
}

/** The server and path of a component's readiness probe, or else of its liveness probe. */
function probeOf(manifest: string): readonly string[] {
  const { ports, readinessProbe, livenessProbe } = parse(manifest).spec.containers[0] as Container
  const probe = (readinessProbe ?? livenessProbe)?.httpGet
  if (!probe) return []
  const port = ports?.find(({ name }) => name === probe.port)?.containerPort ?? probe.port
  const { scheme = 'HTTP', host = '127.0.0.1', path } = probe
  return [`${scheme.toLowerCase()}://${isIPv6(host) ? `[${host}]` : host}:${port}`, path]
}

/** The script goes on if the operator's machine disconnects. */
function restartScript({ manifests, prepare }: Restart, isDown: boolean): string {
  const settings = sh`trap '' PIPE HUP
manifests=${paths.manifests} work=${paths.kubernetes}/tmp/andamio components=${components.join(' ')}
is_down=${String(isDown)} start_seconds=${startLimitSeconds} api_port_hex=${apiPort.toString(16).toUpperCase()}
rolled_back=${rolledBack}`
  const staged = [...manifests].map(
    ([name, manifest]) => sh`printf %s ${annotate(manifest)} >"$work"/new/${name}.yaml
printf %s ${probeOf(manifest).join(' ')} >"$work"/new/${name}.probe`,
  )
  return [
    settings,
    getScript,
    reclaimScript,
    readFileSync(new URL('./restart.sh', import.meta.url), 'utf8'),
    'rm -rf "$work"; mkdir -p "$manifests" "$work/new" "$work/old"',
    prepare,
    'umask 077',
    ...staged,
    'replace_manifests',
  ].join('\n')
}
