import { resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { type TarEntry, tar } from '../../../engine/archive/tar.ts'
import { AndamioError, exitCode } from '../../../engine/errors.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { refuseUnwritable, writeReport } from '../../../engine/report/file.ts'
import { counted, labelLab } from '../../../engine/report/text.ts'
import { redact, sanitizeForLog } from '../../../engine/shell/redact.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { maskPasswordsIn, secretsInCommand, secretsOf } from '../../../kube/manifest/passwords.ts'
import { stringsAt, valuesAt } from '../../../kube/manifest/references.ts'

/** Read-only commands to run on every host, keyed by their output file. */
const hostCommands: Readonly<Record<string, string>> = {
  'units-failed.txt': 'systemctl list-units --failed --no-pager --no-legend',
  'kubelet.log': 'journalctl -u kubelet --no-pager -n 400',
  'containerd.log': 'journalctl -u containerd --no-pager -n 400',
  // Read on the host, because the API server may be the part that does not start.
  'control-plane.log': `for part in etcd kube-apiserver kube-controller-manager kube-scheduler; do
  for log in $(ls -t /var/log/pods/kube-system_"$part"-*/*/*.log 2>/dev/null | head -n 2); do
    echo "== $log"; tail -n 200 "$log"
  done
done`,
  'containers.txt': 'ctr --namespace k8s.io containers list; ctr --namespace k8s.io tasks list',
  'nfs.log': 'journalctl -u nfs-server -u nfs-mountd -u rpcbind --no-pager -n 200',
  'registry.log': 'journalctl -u docker-registry -u docker-registry-pull --no-pager -n 200',
  'cloud-init.log': '[ ! -e /var/log/cloud-init-output.log ] || tail -n 400 /var/log/cloud-init-output.log',
  'warnings.log': 'journalctl -p warning -b --no-pager -n 400',
  'network.txt': 'ip -br address; ip route; cat /proc/net/sockstat',
  'memory.txt': 'cat /proc/meminfo /proc/loadavg',
  'disk.txt': 'df -h; cat /proc/self/mountinfo',
  // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg-query's own placeholders.
  'packages.txt': "dpkg-query -Wf '${Package} ${Version} ${Status}\\n'",
}

/** Top folder in the archive, so that unpacking creates one folder. */
const folder = 'andamio-diagnose/'

/**
 * Collects states and logs of hosts, nodes and pods in one archive, mode 0600. Secrets are not read; the values of
 * pods' variables, keys, tokens and everything that this run has marked as secret are masked. Throws `file-unwritable`,
 * and `nothing-to-gather` (exit 69) if nothing in the lab answers.
 */
export function diagnose(file: string | undefined): Step {
  return defineStep({
    title: 'Gather states and logs',
    async perform(run: Run): Promise<void> {
      const path = resolve(file ?? `andamio-${run.lab.name}-diagnose.tar.gz`)
      await refuseUnwritable(path)
      const gathered = await gatherDiagnostics(run)
      const missing = describeMissing(gathered)
      if (gathered.every(({ why }) => why !== undefined)) throw nothingToGather(run, missing)
      const passwords = gathered.flatMap(({ passwords = [] }) => passwords)
      const entries = gathered
        .flatMap(({ parts }) => parts)
        .map(
          ({ path, content }): TarEntry => ({
            path: `${folder}${path}`,
            mode: 0o600,
            content: maskSecrets(content, passwords),
          }),
        )
      await writeReport(path, gzipSync(tar(entries)))
      if (missing !== '') run.emit({ type: 'notice', level: 'warning', text: `Nothing was gathered from ${missing}` })
      const text = `Wrote ${path}: ${counted(entries.length, 'file')}. Review it before sharing.`
      run.emit({ type: 'notice', level: 'info', text, path, data: { files: entries.length } })
    },
  })
}

/** What the archive holds, before secrets are masked. */
export const gatherDiagnostics = (run: Run): Promise<readonly Diagnostics[]> =>
  Promise.all([...run.lab.hosts.map(({ name }) => gatherHost(run, name)), gatherCluster(run)])

export interface Diagnostics {
  readonly from: string
  readonly parts: readonly Part[]
  /** Why nothing was collected here; `parts` then contains only the reason. */
  readonly why?: string
  /** Found in pods' variables and commands. A log or a command line may repeat them. */
  readonly passwords?: readonly string[]
}

/** `worker1, worker2 (absent), cluster (there is none)`; empty if nothing is missing. */
function describeMissing(gathered: readonly Diagnostics[]): string {
  const byReason = new Map<string, string[]>()
  for (const { from, why } of gathered) if (why !== undefined) byReason.set(why, [...(byReason.get(why) ?? []), from])
  return [...byReason].map(([why, names]) => `${names.join(', ')} (${why})`).join(', ')
}

const nothingToGather = (run: Run, missing: string): AndamioError =>
  new AndamioError(
    {
      code: 'nothing-to-gather',
      message: `Nothing in the ${labelLab(run.lab.name)} could be read; no archive was written`,
      cause: `nothing answers: ${missing}`,
      next: adviseUp(run, 'Build the lab or start its hosts'),
    },
    exitCode.unreachable,
  )

interface Part {
  readonly path: string
  readonly content: string
}

/** Collects the files of a host, or the reason why it does not answer. */
async function gatherHost(run: Run, host: string): Promise<Diagnostics> {
  const found = run.hosts.found.get(host) ?? { is: 'absent' }
  if (found.is !== 'running')
    return nothingGathered(`hosts/${host}`, host, found.is === 'unknown' ? found.why : found.is, found)
  try {
    const reach = run.reach()
    const outputs = Object.entries(hostCommands).map(async ([name, script]): Promise<Part> => {
      const result = await reach.readOn(host, script)
      const content =
        result.is === 'present' ? result.state : `${result.is} ${result.is === 'unknown' ? result.why : ''}`
      return { path: `hosts/${host}/${name}`, content }
    })
    return { from: host, parts: await Promise.all(outputs) }
  } catch (error) {
    return notReached(`hosts/${host}`, host, error)
  }
}

const nothingGathered = (folder: string, from: string, why: string, state: unknown): Diagnostics => ({
  from,
  why,
  parts: [{ path: `${folder}/none.txt`, content: JSON.stringify(state) }],
})

function notReached(folder: string, from: string, error: unknown): Diagnostics {
  const failure = failureOf(error)
  const parts = [{ path: `${folder}/not-reached.txt`, content: JSON.stringify(failure, undefined, 2) }]
  return { from, why: failure.cause ?? failure.message, parts }
}

const kinds = [
  ...['Node', 'Pod', 'Event', 'Service', 'PersistentVolume', 'PersistentVolumeClaim'].map(kind => ({
    apiVersion: 'v1',
    kind,
  })),
  { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice' },
]

async function gatherCluster(run: Run): Promise<Diagnostics> {
  try {
    const session = await run.hosts.api(cluster)
    if (session.is !== 'present')
      return nothingGathered('cluster', 'cluster', session.is === 'unknown' ? session.why : 'there is none', session)
    const reader = session.state.reader
    const lists = await Promise.all(kinds.map(kind => reader.list(kind)))
    const pods = lists[1] as unknown as readonly Pod[]
    const states = kinds.map(
      ({ kind }, at): Part => ({
        path: `cluster/${kind.toLowerCase()}s.json`,
        content: JSON.stringify(lists[at], maskSpec, 2),
      }),
    )
    const logs = await Promise.all(pods.flatMap(pod => logsOf(reader, pod)))
    return { from: 'cluster', parts: [...states, ...logs], passwords: pods.flatMap(listPasswords) }
  } catch (error) {
    return notReached('cluster', 'cluster', error)
  }
}

/** Logs of a pod's containers; for a restarted container also those before the restart, which say why it ended. */
function logsOf(reader: ClusterReader, { metadata, status }: Pod): Promise<Part>[] {
  const { namespace = '', name } = metadata
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]
  const wanted = containers.flatMap(({ name: container, restartCount }) => [
    { container, previous: false },
    ...(restartCount > 0 ? [{ container, previous: true }] : []),
  ])
  return wanted.map(async ({ container, previous }) => {
    const log = reader.logs(namespace, name, container, 200, { previous })
    const content = await log.catch((error: Error) => `no log: ${error.message}`)
    // Truncated to the longest name that file systems allow.
    const file = `${namespace}.${name}.${container}${previous ? '.previous' : ''}.log`.slice(-255)
    return { path: `cluster/logs/${file}`, content }
  })
}

/** A replacer for JSON.stringify. A copy of the manifest, such as kubectl's annotation, is masked as a whole. */
function maskSpec(key: string, value: unknown): unknown {
  if ((key === 'env' || key === 'httpHeaders') && Array.isArray(value))
    return value.map(entry => (entry.value ? { ...entry, value: '***' } : entry))
  if (typeof value === 'string')
    return /"(env|args|command)"\s*:|^[ -]*(env|args|command):/m.test(value) ? '***' : value
  const secrets = secretsInCommand(commandOf(value))
  if (secrets.length === 0) return value
  // Here, because `redact` leaves short values alone.
  const mask = (word: string) => secrets.reduce((masked, secret) => masked.replaceAll(secret, '***'), word)
  const { command, args } = value as Record<string, readonly string[] | undefined>
  return { ...(value as object), command: command?.map(mask), args: args?.map(mask) }
}

/** Of a container, a probe or a hook. */
const commandOf = (holder: unknown): readonly string[] => stringsAt(holder, 'command', 'args')

const execFields = ['livenessProbe', 'readinessProbe', 'startupProbe', 'lifecycle.postStart', 'lifecycle.preStop']

function listPasswords(pod: Pod): readonly string[] {
  const containers = ['containers', 'initContainers', 'ephemeralContainers'].flatMap(list =>
    valuesAt(pod, `spec.${list}`),
  )
  return containers.flatMap(container => [
    ...valuesAt(container, 'env').flatMap(variable => {
      const [name = '', value = ''] = stringsAt(variable, 'name', 'value')
      return secretsOf(name, value)
    }),
    ...[container, ...execFields.flatMap(field => valuesAt(container, `${field}.exec`))]
      .map(commandOf)
      .flatMap(secretsInCommand),
  ])
}

/**
 * Also masks by pattern: passwords in URLs and options, the variables in the kubelet's description of a container that
 * fails to start, private keys, bootstrap tokens and bearer tokens.
 */
function maskSecrets(text: string, passwords: readonly string[]): string {
  const masked = maskPasswordsIn(sanitizeForLog(text))
    .replace(/(EnvVar\{Name:[^,]*,Value:).+?(,ValueFrom:)/g, '$1***$2')
    .replace(/-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?-----END [A-Z ]*PRIVATE KEY-----/g, '***')
    .replace(/\b[a-z0-9]{6}\.[a-z0-9]{16}\b/g, '***')
    .replace(/\beyJ[\w-]{10,}\.[\w-]{10,}\.[\w-]+/g, '***')
  // Last, because a password may be a word by which a pattern finds another.
  return redact(masked, passwords)
}
