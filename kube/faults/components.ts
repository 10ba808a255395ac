// Stops and starts the components of a cluster, for drills and for checks that disturb it. No data is touched.

import { request } from 'node:http'
import { unlessAborted, withTimeout } from '../../engine/connection/failures.ts'
import { waitForResponse } from '../../engine/connection/http-response.ts'
import { startTls } from '../../engine/connection/start-tls.ts'
import { loopback } from '../../engine/play/run/ports.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sh } from '../../engine/shell/sh.ts'
import { apiPort } from '../api/cluster.ts'
import type { Lease } from '../api/objects.ts'
import { clusterOf, until } from '../checks/cluster-reader.ts'
import { describeRequestError, readBodyPrefix } from '../checks/http.ts'
import { type Component, type NodePaths, nodePaths } from '../kubeadm/config.ts'

const units = ['kubelet', 'containerd'] as const
export type Unit = (typeof units)[number]

/** A static pod or a systemd unit on one host. */
export interface HostComponent {
  readonly host: string
  readonly name: Component | Unit
}

export const isUnit = (name: HostComponent['name']): name is Unit => units.some(unit => unit === name)

/** Where the manifest of a stopped component is kept: beside the kubelet's folder, where administrators put it too. */
export const disabledManifestPath = (name: Component, paths = nodePaths()): string => `${paths.kubernetes}/${name}.yaml`

/** Kills the process repeatedly, because the kubelet restarts it until it notices that the manifest is gone. */
export function stopScript(name: HostComponent['name'], paths: NodePaths = nodePaths()): string {
  if (isUnit(name)) return sh`systemctl stop ${name}`
  const manifest = `${paths.manifests}/${name}.yaml`
  return sh`if [ -e ${manifest} ]; then mv -f ${manifest} ${disabledManifestPath(name, paths)}; fi
quiet=0
while [ "$quiet" -lt 3 ]; do
  if pids=$(pidof ${name}); then kill -9 $pids || :; quiet=0; else quiet=$((quiet + 1)); fi
  sleep 0.5
done`
}

/** Keeps a manifest that is back already. Does not start etcd without data: it could create an empty cluster. */
export function startScript(name: HostComponent['name'], paths: NodePaths = nodePaths()): string {
  if (isUnit(name)) return sh`systemctl start ${name}`
  const [manifest, disabledManifest] = [`${paths.manifests}/${name}.yaml`, disabledManifestPath(name, paths)]
  return sh`if [ -e ${manifest} ]; then rm -f ${disabledManifest}; exit 0; fi
if [ ! -e ${disabledManifest} ]; then echo ${`${disabledManifest} is gone; up writes the manifest again`} >&2; exit 1; fi
if [ ${name} = etcd ] && [ ! -d ${paths.etcdMember} ]; then
  echo ${`${paths.etcdMember} is gone: without it, etcd may create an empty cluster`} >&2; exit 1
fi
mv ${disabledManifest} ${manifest}`
}

/** Runs a script on every component's host, and waits for all of them before it throws the first failure. */
async function runOnAll(
  run: Run,
  parts: readonly HostComponent[],
  verb: string,
  scriptOf: (name: HostComponent['name']) => string,
) {
  const results = await Promise.allSettled(
    parts.map(async ({ host, name }) =>
      (await run.hosts.writer(host)).run(scriptOf(name), { what: `${verb} ${name}` }),
    ),
  )
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

/** Components are killed, so a leader does not release its lease. The pods of a stopped unit keep running. */
export const stopComponents = (run: Run, parts: readonly HostComponent[]): Promise<void> =>
  runOnAll(run, parts, 'stop', stopScript)

/** Does not wait; see `untilHealthy`. Starting a running component changes nothing. */
export const startComponents = (run: Run, parts: readonly HostComponent[]): Promise<void> =>
  runOnAll(run, parts, 'start', startScript)

/** Returns the seconds that it took. */
export const untilHealthy = (run: Run, parts: readonly HostComponent[], limitSeconds = 300): Promise<number> =>
  until(run, parts.map(({ host, name }) => `${name} on ${host}`).join(', '), limitSeconds, async () => {
    const problems = parts.map(async part => {
      const problem = await whyUnhealthy(run, part)
      return problem === undefined ? [] : `${part.name} on ${part.host}: ${problem}`
    })
    return (await Promise.all(problems)).flat().join('; ') || true
  })

/** Stops the components during `work`. Always restarts them and, unless interrupted, waits until they are healthy. */
export async function whileStopped<T>(run: Run, parts: readonly HostComponent[], work: () => Promise<T>): Promise<T> {
  try {
    await stopComponents(run, parts)
    return await work()
  } finally {
    await startComponents(run, parts)
    if (!run.signal.aborted) await untilHealthy(run, parts)
  }
}

const healthUrls = {
  etcd: `http://${loopback}:2381/readyz`,
  'kube-apiserver': `https://${loopback}:${apiPort}/readyz`,
  'kube-controller-manager': `https://${loopback}:10257/healthz`,
  'kube-scheduler': `https://${loopback}:10259/healthz`,
  kubelet: `http://${loopback}:10248/healthz`,
}

/** Checks the component's health directly, through SSH, so it needs no API. Undefined if it is healthy. */
export async function whyUnhealthy(
  run: Run,
  { host, name }: HostComponent,
  limitSeconds = 10,
): Promise<string | undefined> {
  if (name === 'containerd') {
    const answer = await run.reach().readOn(host, 'systemctl is-active --quiet containerd')
    return answer.is === 'present' ? undefined : 'it is not active'
  }
  const timeout = withTimeout(run.signal, limitSeconds * 1000)
  const { protocol, port, pathname: path } = new URL(healthUrls[name])
  try {
    const { connection } = await run.hosts.session(host)
    const socket = await unlessAborted(timeout, connection.forward(loopback, Number(port)), late => late.destroy())
    // SSH has authenticated the host, nothing secret is sent, and the controllers sign their own certificates.
    const createConnection = () => (protocol === 'https:' ? startTls({ socket, rejectUnauthorized: false }) : socket)
    const answer = await waitForResponse(request({ path, createConnection, signal: timeout }).end())
    const failing = [...(await readBodyPrefix(answer)).matchAll(/^\[-\](\S+)/gm)].map(([, check]) => check)
    // Without anonymous access, a 401 is the only sign that the API server is up.
    if (answer.statusCode === 200 || answer.statusCode === 401) return undefined
    return `${path} answers ${answer.statusCode}${failing.length > 0 ? ` (${failing.join(', ')})` : ''}`
  } catch (error) {
    return describeRequestError(error, timeout)
  }
}

/** The host that holds a controller's Lease. Undefined with one control plane, where nothing is elected. */
export async function leaderOf(
  run: Run,
  name: 'kube-controller-manager' | 'kube-scheduler',
): Promise<string | undefined> {
  const ref = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', namespace: 'kube-system', name }
  const lease = await (await clusterOf(run)).get<Lease>(ref)
  return lease?.spec.holderIdentity?.split('_')[0] || undefined
}
