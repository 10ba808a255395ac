/** The causes of a container's crash. To name a new one, add a function to `causes`; the first that answers wins. */
import { join } from 'node:path/posix'
import type { Problem } from '../../../../engine/errors.ts'
import type { Pod } from '../../../api/objects.ts'
import { formatRestarts, podState } from '../../../api/readiness.ts'
import { parseQuantity } from '../../quantity.ts'
import { type Cause, type Crash, type Evidence, timeOf } from './evidence.ts'

type Container = Pod['spec']['containers'][number]

interface Case extends Evidence {
  readonly crash: Crash
  readonly log: string
  readonly container: Container | undefined
}

/** Its message follows the name of the container. */
type Explain = (found: Case) => Cause | undefined

/** Needs no crash. */
type ExplainLog = (found: Pick<Case, 'pod' | 'log' | 'container'>) => Cause | undefined

/** The same image fails in the same way every time. */
const certain = { seconds: 0, crashes: 1 } as const
/** A third crash comes after some 12 s. */
const repeated = { seconds: 5, crashes: 3, isCurable: true } as const

const outOfMemory: Explain = ({ crash, container }) => {
  if (crash.reason !== 'OOMKilled' && !crash.message.includes('OOM-killed')) return undefined
  const limit = container?.resources?.limits?.memory
  if (limit === undefined)
    return {
      message: 'is killed because its node is out of memory (OOMKilled)',
      next: 'Give the workers more memory, or run fewer pods.',
      ...repeated,
    }
  const higher = Math.max(128, 2 * Math.ceil(parseQuantity(limit) / 2 ** 20))
  return {
    message: `is killed because it needs more memory than its limit of ${limit} (OOMKilled)`,
    next: `Raise its \`resources.limits.memory\`, for example to ${higher}Mi.`,
    seconds: 0,
    crashes: 2,
  }
}

const saveWithLf = 'Save the script with LF line endings, and add `*.sh text eol=lf` to .gitattributes.'
const buildForNodes = "Build the program for the nodes' CPU, or use hosts with the CPU that it was built for."

/** The values of `e_machine` in elf(5). */
const cpus: Readonly<Record<number, string>> = { 3: 'x86', 40: '32-bit ARM', 62: 'x86-64', 183: 'arm64' }

/** The kernel's errors do not say what is wrong with a file, but its first bytes do. */
const unusableFile: Explain = ({ program, log }) => {
  if (!program) return undefined
  const { path, head } = program
  const because = (why: string, next: string): Cause => ({
    message: `cannot start ${path}, which ${why}`,
    next,
    ...certain,
  })
  const [firstLine = ''] = head.split('\n')
  if (head.startsWith('\xEF\xBB\xBF') || head.startsWith('\xFF\xFE'))
    return because('begins with a byte order mark (BOM)', 'Save the script as UTF-8 without a BOM.')
  const isWrongFormat = /exec format error/i.test(log)
  if (head.startsWith('#!')) {
    if (firstLine.endsWith('\r')) return because('has Windows line endings (CRLF)', saveWithLf)
    return isWrongFormat
      ? because('is in an image for another CPU', "Use an image for the nodes' CPU.")
      : because(`needs an interpreter that the image lacks: ${firstLine}`, 'Install it, or name another after `#!`.')
  }
  if (/^(MZ|\xCF\xFA\xED\xFE|\xCA\xFE\xBA\xBE)/.test(head))
    return because('is a program for Windows or macOS', 'Build the program for Linux, best in the Dockerfile.')
  if (!head.startsWith('\x7FELF')) return because('has no `#!` line', 'Begin the script with `#!/bin/sh`.')
  const cpu = cpus[head.charCodeAt(18)] ?? 'unknown'
  return isWrongFormat
    ? because(`is a program for another CPU (${cpu})`, buildForNodes)
    : because(
        `is a program for ${cpu} whose dynamic loader the image lacks`,
        'Use a base image with the C library and the CPU that it was built for: Debian for glibc, Alpine for musl.',
      )
}

/** For a file that could not be read, such as one in a volume. */
const notExecuted: Explain = ({ log }) => {
  const [, path, error] = /^exec (\S+): (no such file or directory|exec format error)\s*$/.exec(log) ?? []
  if (!path) return undefined
  return error === 'exec format error'
    ? {
        message: `cannot start ${path}: it is a program for another CPU, or a script that does not begin with \`#!\``,
        next: `${buildForNodes} Save a script without a BOM.`,
        ...certain,
      }
    : {
        message: `cannot start ${path}: it has Windows line endings (CRLF), or the image lacks its interpreter`,
        next: saveWithLf,
        ...certain,
      }
}

const missingCommand: Explain = ({ crash, pod, container }) => {
  const [, command, error = ''] = /exec: "(.*?)": (.*?)(: unknown)?$/m.exec(crash.message) ?? []
  if (!command) return undefined
  const mount = container?.volumeMounts?.findLast(({ mountPath }) => `${command}/`.startsWith(join(mountPath, '/')))
  const { configMap, secret, projected } = pod.spec.volumes?.find(({ name }) => name === mount?.name) ?? {}
  const remedy =
    (configMap ?? secret ?? projected) ? `\`defaultMode: 0755\` in its volume ${mount?.name}` : '`COPY --chmod=755`'
  const next = error.includes('permission denied')
    ? `Make the file executable: ${remedy}.`
    : "Correct the container's `command`, or the `CMD` or `ENTRYPOINT` of its Dockerfile."
  return { message: `cannot start ${command}: ${error}`, next, ...certain }
}

const missingLibrary: Explain = ({ log }) => {
  const [, library] =
    /error while loading shared libraries: (\S+):|version `(GLIBC\S+)' not found/.exec(log)?.filter(Boolean) ?? []
  const next = 'Install the library in the Dockerfile, or use the base image on which the program was built.'
  return library ? { message: `needs ${library}, which its image lacks`, next, seconds: 0, crashes: 2 } : undefined
}

/** The messages of dash, bash and env. */
const carriageReturn: Explain = ({ log }) =>
  /\r: not found|\\r['’]: (command not found|No such file)|(\r|\^M): bad interpreter|set: [Ii]llegal option -\r?$/m.test(
    log,
  )
    ? { message: 'runs a script with Windows line endings (CRLF)', next: saveWithLf, ...repeated }
    : undefined

const unwritableVolume: ExplainLog = ({ log, container }) => {
  const refusals = log
    .split('\n')
    .filter(line => /permission denied|EACCES|not permitted|read-only file system/i.test(line))
  const mount = container?.volumeMounts?.find(({ mountPath }) =>
    refusals.some(line => line.includes(mountPath.replace(/\/$/, ''))),
  )
  if (!mount) return undefined
  const next =
    mount.readOnly || refusals.some(line => /read-only/i.test(line))
      ? 'Remove `readOnly`, or write to another folder. A ConfigMap or Secret is always read-only.'
      : "Run the container as the folder's owner with `securityContext.runAsUser`, or change the owner in an init container."
  return { message: `cannot write to its volume ${mount.name} at ${mount.mountPath}`, next, ...repeated }
}

const connectionFailure =
  /refused|ECONNRESET|ETIMEDOUT|timed out|(could not|can't|cannot|unable to|failed to) connect|connection failed|link failure|is starting up/i
const loopback = /\blocalhost\b|\b127\.0\.0\.1\b|(?<![\w:])::1\b/

/** The advice if a log reports a failed connection to the pod itself. */
export function explainLocalhost(log: string, container: Container | undefined): Problem | undefined {
  if (!log.split('\n').some(line => connectionFailure.test(line) && loopback.test(line))) return undefined
  const variable = container?.env?.find(({ value = '' }) => loopback.test(value))?.name
  return {
    message: 'connects to localhost, which in a pod is the pod itself',
    next: `Write the name of the other pod's Service in place of localhost${variable ? ` in ${variable}` : ''}.`,
  }
}

/** Another container of the pod may open the port later. */
const localhost: ExplainLog = ({ pod: { spec }, log, container }) => {
  const isAlone = spec.containers.length === 1 && !spec.initContainers?.some(({ restartPolicy }) => restartPolicy)
  const found = isAlone && !spec.hostNetwork && explainLocalhost(log, container)
  return found ? { ...found, ...repeated } : undefined
}

/** CoreDNS remembers for 30 s that a name does not exist. */
const unknownHost: ExplainLog = ({ log }) =>
  /ENOTFOUND|EAI_AGAIN|no such host|UnknownHost|host not found|could not (translate|resolve) host|name or service not known|name resolution/i.test(
    log,
  )
    ? {
        message: 'cannot resolve a host name',
        next: 'Use the name of a Service; for one in another namespace, SERVICE.NAMESPACE.',
        isAboutAddress: true,
        ...repeated,
        seconds: 30,
      }
    : undefined

/** A database may open its port some time before it accepts clients. */
const noConnection: ExplainLog = ({ log }) =>
  connectionFailure.test(log)
    ? {
        message: 'exits because it cannot connect to a server',
        next: "Compare the address in its log with the name, the ports and the selector of that server's Service.",
        ...repeated,
        seconds: 30,
      }
    : undefined

/** The kubelet stops a container with SIGTERM, and then with SIGKILL. */
const failedProbe: Explain = ({ warnings, crash }) => {
  const probe = warnings.findLast(({ message = '' }) => /^(Liveness|Startup) probe failed/.test(message))
  if (!probe || timeOf(probe) < crash.startedAt || ![0, 137, 143].includes(crash.exitCode ?? 1)) return undefined
  const next = "Correct the probe's port and path, or allow the program more time with a `startupProbe`."
  return { message: `is restarted by its probe: ${probe.message?.trim()}`, next, ...repeated }
}

const completed: Explain = ({ crash }) =>
  crash.exitCode === 0
    ? {
        message: 'ends with status 0, so Kubernetes keeps restarting it',
        next: 'Keep the program running in the foreground. If it should run only once, make it a Job. If it is meant to restart, annotate the workload with `andamio.dev/wait: "false"`.',
        ...repeated,
      }
    : undefined

const causes: readonly Explain[] = [
  outOfMemory,
  unusableFile,
  notExecuted,
  missingCommand,
  missingLibrary,
  carriageReturn,
  unwritableVolume,
  failedProbe,
  localhost,
  unknownHost,
  noConnection,
  completed,
]

/** What the last words of a pod's first container say about a wrong answer. */
export function explainLog(pod: Pod, lines: readonly string[]): Cause | undefined {
  const found = { pod, log: lines.join('\n'), container: pod.spec.containers[0] }
  return [unwritableVolume, localhost, unknownHost, noConnection].map(explain => explain(found)).find(Boolean)
}

function describeExit({ pod, crash: { exitCode, reason, message } }: Case): Cause {
  if (reason === 'StartError')
    return { message: `cannot be started: ${message}`, next: 'Correct its command or its mounts.', ...repeated }
  const { reason: state, restarts } = podState(pod)
  const details = [state === 'CrashLoopBackOff' ? state : '', formatRestarts(restarts)].filter(Boolean).join(', ')
  const crashes = `crashes${exitCode ? ` with status ${exitCode}` : ''}${details && ` (${details})`}`
  return { message: crashes, next: "Fix the error in the container's log.", ...repeated }
}

export function explainCrash(evidence: Evidence, crash: Crash): Cause {
  const { initContainers = [], containers } = evidence.pod.spec
  const container = [...initContainers, ...containers].find(({ name }) => name === crash.container)
  const found: Case = { ...evidence, crash, container, log: evidence.log ?? '' }
  const cause = causes.map(explain => explain(found)).find(Boolean) ?? describeExit(found)
  return { ...cause, message: `container ${crash.container} ${cause.message}`, attemptedAt: crash.startedAt }
}
