import { randomUUID } from 'node:crypto'
import { isIPv6 } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse, parseDocument } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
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
 * The rolling procedure: waits for this host's turn and until etcd can spare it, saves a snapshot, restarts the
 * components and waits until all are healthy. If one is not, the previous manifests are put back.
 *
 * A host that does not serve has nothing to protect, and may need others to come back with it, so it does not wait.
 */
export async function restartComponents(nodes: NodesWriter, restart: Restart): Promise<void> {
  const { host, manifests } = restart
  const on = await nodes.shell(host)
  if (manifests.size === 0) return replaceManifests(on, restart)
  const end = performance.now() + quorumLimitSeconds * 1000
  for (;;) {
    // Health is judged in the turn, because another host's restart disturbs it.
    const outcome = await nodes.inTurn(host, async () => {
      if (!(await isServing(on))) return 'down'
      const member = await findEtcdHost(nodes, host)
      const obstacle = await whyNotSpare(nodes, host, member)
      if (obstacle !== undefined) return { obstacle }
      await saveSnapshot(nodes, member)
      await replaceManifests(on, restart)
      return 'done'
    })
    if (outcome === 'done') return
    if (outcome === 'down') break
    if (performance.now() > end) throw quorumAtRisk(host, outcome.obstacle)
    on.waiting('the other members of etcd', quorumLimitSeconds, outcome.obstacle)
    await sleep(2000, undefined, { signal: on.signal })
  }
  if (manifests.has('etcd')) await copyEtcdData(on)
  await replaceManifests(on, restart, { isDown: true })
}

/**
 * Defines the shell functions `get`, which succeeds if a URL on this host answers 200, and `healthy`, which also does for a
 * component of another host. Hosts need not have curl.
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

/** etcd also fails this if its certificates have expired, because no API server can use it then. */
async function isServing(on: HostShell): Promise<boolean> {
  const script = `${getScript}\nif healthy etcd && healthy kube-apiserver; then echo yes; fi`
  return (await on.run(script, { what: 'check the health of the control plane' })) === 'yes'
}

const quorumLimitSeconds = 240

/** With two members, any restart interrupts the API: then it is enough that both are healthy. One has no others to wait for. */
async function whyNotSpare(nodes: NodesWriter, host: string, asked: string): Promise<string | undefined> {
  const answer = await readMembers(nodes, [asked])
  if (answer.is !== 'present') return answer.is === 'unknown' ? answer.why : 'etcd does not run'
  const members = answer.state
  if (members.length === 1) return undefined
  const without = members.map(member => (member.name === host ? { ...member, isHealthy: false } : member))
  return hasQuorum(without) || members.every(({ isHealthy }) => isHealthy) ? undefined : describeHealth(members)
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
      ? 'Correct the variables of control-plane in the inventory, then run again.'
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

/** The server and the path that the kubelet asks whether a component is ready, or else alive. */
function probeOf(manifest: string): readonly string[] {
  const { ports, readinessProbe, livenessProbe } = parse(manifest).spec.containers[0] as Container
  const probe = (readinessProbe ?? livenessProbe)?.httpGet
  if (!probe) return []
  const port = ports?.find(({ name }) => name === probe.port)?.containerPort ?? probe.port
  const { scheme = 'HTTP', host = '127.0.0.1', path } = probe
  return [`${scheme.toLowerCase()}://${isIPv6(host) ? `[${host}]` : host}:${port}`, path]
}

/**
 * Defines the shell function `probe SERVER PATH`, which asks without a login, as the kubelet and HAProxy do. kubectl would
 * prompt for a password; Kubernetes ignores it.
 */
const probeScript = `probe() {
  NO_PROXY='*' kubectl --kubeconfig /dev/null --server "$1" --username none --password none \\
    --insecure-skip-tls-verify --request-timeout 10s get --raw "$2"
}`

/** A kubelet that has not reached the API since its start removes no pod, and so starts none in its place. */
const forgetOldPods = `replaced=$(for name in $group; do ls "$work/$name.pid" 2>/dev/null || :; done)
if [ -n "$replaced" ]; then
  systemctl stop kubelet
  for file in $replaced; do pidof "$(basename "$file" .pid)" | xargs -r kill -9 || :; done
  systemctl start kubelet
fi`

/**
 * Defines the shell function `end_old_api_server`, for one whose manifest was replaced. It closes its port, and then waits
 * for its watches, which never end, until the kubelet kills it after 30 s. Other requests get 3 s here.
 *
 * Once its etcd has ended, it can complete no request. The kubelet would wait 34 s for one before it starts the new etcd.
 */
const endOldApiServerScript = `is_old() { [ -s "$work/$1.pid" ] && [ "$(pidof -s "$1")" = "$(cat "$work/$1.pid")" ]; }
end_old_api_server() {
  is_old kube-apiserver || return 0
  if [ ! -s "$work/etcd.pid" ] || is_old etcd; then
    if grep -qsE ':${apiPort.toString(16).toUpperCase()} 0+:0000 0A' /proc/net/tcp6 /proc/net/tcp; then return; fi
    sleep 3
  fi
  if is_old kube-apiserver; then kill -9 "$(cat "$work/kube-apiserver.pid")" || :; fi
}`

/**
 * etcd and the API server go first, because the others exit without them. They go together, unless the host is down: its
 * etcd may then wait for a quorum for longer than an API server does. Each manifest is replaced by a rename, from
 * outside the folder that the kubelet reads. The script goes on if the operator's machine disconnects.
 */
function restartScript({ manifests, prepare }: Restart, isDown: boolean): string {
  const staged = [...manifests].map(
    ([name, manifest]) => sh`printf %s ${annotate(manifest)} >"$work"/new/${name}.yaml
printf %s ${probeOf(manifest).join(' ')} >"$work"/new/${name}.probe`,
  )
  return sh`trap '' PIPE HUP
manifests=${paths.manifests} work=${paths.kubernetes}/tmp/andamio
${raw(getScript)}
${raw(probeScript)}
${raw(reclaimScript)}
${raw(endOldApiServerScript)}
say() { echo "$*" >&2 || :; }
# The logs of a component, without those of the pods that it had before the change.
logs() { ls /var/log/pods/kube-system_"$1"-*/"$1"/$2 2>/dev/null | grep -vFf "$work/$1.pods"; }
restarts() { { echo 0; logs "$1" '*.log' | sed 's,.*/,,; s,.log,,'; } | sort -n | tail -n 1; }
# A new manifest must also pass its own probe. Counts the refusals, which waiting does not end.
ready() {
  healthy "$1" || return 1
  [ -s "$work/$2/$1.probe" ] || return 0
  answer=$(probe $(cat "$work/$2/$1.probe") 2>&1) && return
  case $answer in (*'logged in'* | *Forbidden* | *refused*) refusals=$((refusals + 1)) ;; esac
  return 1
}
# Waits for a process other than the one before the change. A third restart means that it keeps crashing.
await() {
  runs_here "$1" || return 0
  say "[control-plane] waiting for $1"
  refusals=0 old=$(cat "$work/$1.pid" 2>/dev/null || :) end=$(($(date +%s) + ${startLimitSeconds}))
  # An API server has exited for as long as its etcd was away.
  most=3; if [ "$1" = kube-apiserver ]; then most=$(($(restarts "$1") + 3)); fi
  until pid=$(pidof -s "$1") && [ "$pid" != "$old" ] && ready "$1" "$2"; do
    if [ "$refusals" -ge 3 ]; then refused="It runs, but refuses the kubelet's anonymous probe: $answer"; return 1; fi
    if [ -e "$work/$1.pid" ] && [ "$(restarts "$1")" -ge "$most" ]; then return 1; fi
    [ "$(date +%s)" -lt "$end" ] || return 1
    end_old_api_server
    sleep 2
  done
}
# Installs the manifests of one folder, and sets $failed to a component that does not become healthy.
roll() {
  failed=
  for group in ${isDown ? ['etcd', 'kube-apiserver'] : 'etcd kube-apiserver'} 'kube-controller-manager kube-scheduler'; do
    for name in $group; do
      rm -f "$work/$name.pid"; : >"$work/$name.pods"
      if [ -e "$work/$1/$name.yaml" ] && ! cmp -s "$work/$1/$name.yaml" "$manifests/$name.yaml"; then
        pidof -s "$name" >"$work/$name.pid" || :
        ls -d /var/log/pods/kube-system_"$name"-* >"$work/$name.pods" 2>/dev/null || :
        sync "$work/$1/$name.yaml"; mv -f "$work/$1/$name.yaml" "$manifests/"
      fi
    done
    ${raw(isDown ? forgetOldPods : '')}
    for name in $group; do
      await "$name" "$1" || { failed=$name; return; }
      # An API server that cannot write may not start.
      if [ "$name" = etcd ] && runs_here etcd && ! get http://127.0.0.1:2381 /health; then reclaim >/dev/null 2>&1 || :; fi
    done
  done
}
rm -rf "$work"; mkdir -p "$manifests" "$work/new" "$work/old"
${raw(prepare)}
umask 077
${raw(staged.join('\n'))}
for name in ${components}; do
  if [ -e "$work/new/$name.yaml" ] && pidof -q "$name"; then cp "$manifests/$name.yaml" "$work/old/" || :; fi
done
refused=
roll new
if [ -z "$failed" ]; then rm -rf "$work"; exit 0; fi
broken=$failed
log=$(logs "$broken" '*.log' | xargs -r grep -hE ' F ([Ee]rror|[EF][0-9]{4}|flag provided|."level":"(error|fatal)")' | cut -d' ' -f4- | uniq | tail -n 6)
# An etcd that has started in a new version may have converted its data.
image() { grep -so ' image: .*' "$1/etcd.yaml" || :; }
if [ "$broken" != etcd ] && [ "$(image "$work/old")" != "$(image "$manifests")" ]; then rm -f "$work/old/etcd.yaml"; fi
if [ -e "$work/old/$broken.yaml" ]; then
  roll old
  if [ -z "$failed" ]; then say ${rolledBack}; else broken=$failed; fi
fi
say "\${refused:-$log}"; say "$broken does not start"
exit 1`
}
