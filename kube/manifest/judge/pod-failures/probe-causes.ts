/** The causes that keep a container that runs from passing its readiness probe. A slow start looks much the same. */
import { resolvePort, startInForeground } from '../../service-ports.ts'
import { type Cause, type Evidence, findFailedProbe } from './evidence.ts'

/** The program may be waiting for another workload. */
const stalled = { seconds: 0, isCurable: true, warnAfterSeconds: 10 } as const

export function explainProbe({ pod, warnings, listeners }: Evidence): Cause | undefined {
  const failed = findFailedProbe(pod, warnings)
  const probe = failed?.container.readinessProbe
  const target = probe?.httpGet ?? probe?.tcpSocket
  const port = target && !target.host ? resolvePort(pod, target.port) : undefined
  if (!failed || !listeners || port === undefined) return undefined
  const { open, local, ipv6Only = [], placeholder } = listeners
  const because = (why: string): string => `container ${failed.container.name} fails its readiness probe: ${why}`
  if (placeholder)
    return { message: because(`it runs only ${placeholder}`), next: startInForeground, ...stalled, idleSeconds: 5 }
  if (open.includes(port))
    return failed.message.includes('statuscode: 404')
      ? {
          message: because(`the program answers 404 for ${probe?.httpGet?.path ?? '/'}`),
          next: "Write a path that the program serves as the probe's `path`.",
          ...stalled,
          idleSeconds: 30,
        }
      : undefined
  const address = ipv6Only.includes(port) ? 'IPv6 alone' : local.includes(port) && 'localhost'
  if (address)
    return {
      message: because(`port ${port} is bound to ${address}`),
      next: 'Let the program listen on 0.0.0.0.',
      ...stalled,
      idleSeconds: 15,
    }
  // The open port may be a sidecar's.
  if (open.length === 0 || pod.spec.containers.length > 1) return undefined
  return {
    message: because(`it asks port ${port}, and the program listens on ${open.join(', ')}`),
    next: `Write \`port: ${open[0]}\` in the probe, or let the program listen on ${port}.`,
    ...stalled,
    idleSeconds: 60,
  }
}
