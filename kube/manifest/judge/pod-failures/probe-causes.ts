/** The causes that keep a container that runs from passing its readiness probe. A slow start looks much the same. */
import { resolvePort, startInForeground } from '../../service-ports.ts'
import { patience } from '../patience.ts'
import { type Cause, type Evidence, findFailedProbe } from './evidence.ts'

/** The program may be waiting for another workload. */
const stalled = { seconds: 0, isCurable: true, warnAfterSeconds: 10 } as const

const openPath = "Write a path that needs no login as the probe's `path`."

/** The statuses that no program gives because it is starting. */
const refusals: Readonly<Record<string, string>> = {
  400: "The probe sends the pod's address as its Host. Allow that, or set another under `httpHeaders`.",
  401: openPath,
  403: openPath,
  404: "Write a path that the program serves as the probe's `path`.",
}

export function explainProbe({ pod, warnings, listeners }: Evidence): Cause | undefined {
  const failed = findFailedProbe(pod, warnings)
  if (!failed || !listeners) return undefined
  const { name, readinessProbe: { httpGet, tcpSocket } = {} } = failed.container
  const because = (why: string, next: string, idleSeconds: number): Cause => ({
    message: `container ${name} fails its readiness probe: ${why}`,
    next,
    ...stalled,
    idleSeconds,
  })
  const unexplained: Cause = {
    message: `container ${name} is not ready: ${failed.message.trim()}`,
    next: "Correct the readiness probe, or fix the cause in the container's log.",
    isCurable: true,
    warnAfterSeconds: patience.long,
  }
  const [, missing] =
    /exec: "(.+?)": (?:executable file not found|stat )|sh: (?:(?:line )?\d+: )?(\S+): (?:command )?not found/
      .exec(failed.message)
      ?.filter(Boolean) ?? []
  if (missing)
    return because(
      `${missing} is not found in its image`,
      'Install it, or use `httpGet` or `tcpSocket`.',
      patience.brief,
    )
  const target = httpGet ?? tcpSocket
  const port = target && !target.host ? resolvePort(pod, target.port) : undefined
  if (port === undefined) return unexplained
  const { open, local, ipv6Only = [], placeholder } = listeners
  if (placeholder) return because(`it runs only ${placeholder}`, startInForeground, patience.settle / 2)
  if (open.includes(port)) {
    const [, status = ''] = /statuscode: (\d+)/.exec(failed.message) ?? []
    const next = refusals[status]
    if (!next) return unexplained
    return because(`the program answers ${status} for ${httpGet?.path ?? '/'}`, next, patience.long / 2)
  }
  const address = ipv6Only.includes(port) ? 'IPv6 alone' : local.includes(port) && 'localhost'
  if (address)
    return because(`port ${port} is bound to ${address}`, 'Let the program listen on 0.0.0.0.', patience.brief)
  // The open port may be a sidecar's.
  if (open.length === 0 || pod.spec.containers.length > 1) return unexplained
  const next = `Write \`port: ${open[0]}\` in the probe, or let the program listen on ${port}.`
  return because(`it asks port ${port}, and the program listens on ${open.join(', ')}`, next, patience.long)
}
