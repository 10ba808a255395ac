import { AndamioError, exitCode } from '../../engine/errors.ts'
import type { AnyObject } from './objects.ts'

/** Error body of the API, a `Status` object. */
export interface ApiStatus {
  readonly reason?: string
  readonly message?: string
  readonly details?: { readonly retryAfterSeconds?: number; readonly causes?: readonly { readonly field?: string }[] }
}

/** Server-side apply answers 500, not 422, to a field that the schema does not know. A retry would not help. */
export const isSchemaError = (status: number, body: string): boolean =>
  status === 500 && body.includes('failed to create typed patch object')

/** The API refused the request. */
export class ApiRefusal extends AndamioError {
  readonly status: number
  /** `NotFound`, `Conflict`, `AlreadyExists`, `Invalid` ... */
  readonly reason: string
  /** The fields that make an object invalid: `spec.selector`. */
  readonly fields: readonly string[]

  constructor(request: string, status: number, body: ApiStatus) {
    super({
      code: 'api-refused',
      message: `The cluster's API refused ${request}`,
      cause: `${status} ${body.reason ?? ''}: ${body.message ?? 'it gave no reason'}`.replace(' :', ':'),
      next: 'Fix the error that the API reports, then run again.',
    })
    this.status = isSchemaError(status, body.message ?? '') ? 422 : status
    this.reason = body.reason ?? ''
    this.fields = (body.details?.causes ?? []).map(({ field = '' }) => field)
  }
}

/** The API did not answer: connection refused, timeout, connection lost, or an unexpected certificate authority. */
export class ApiUnreachable extends AndamioError {
  constructor(server: string, cause: string, options?: { cause?: unknown }) {
    super(
      {
        code: 'cluster-unreachable',
        message: `The cluster's API at ${server} does not answer`,
        cause,
        next: "Check the control plane's kubelet (journalctl -u kubelet), and whether this machine reaches that address.",
      },
      exitCode.unreachable,
      options,
    )
  }
}

export const isNotFound = (error: unknown): boolean => error instanceof ApiRefusal && error.status === 404

export const isAlreadyExists = (error: unknown): boolean =>
  error instanceof ApiRefusal && error.reason === 'AlreadyExists'

/** The kind's CRD does not exist, so neither does any object of it. */
export const isUnknownKind = (error: unknown): boolean =>
  error instanceof AndamioError && error.failure.code === 'unknown-kind'

/** A transient error (no response, 429 or 5xx): a retry may succeed. */
export const isTransient = (error: unknown): error is AndamioError =>
  error instanceof ApiUnreachable || (error instanceof ApiRefusal && (error.status === 429 || error.status >= 500))

/** Describes a transient error for the progress line of a wait. Rethrows any other error. */
export function reasonToWait(error: unknown): string {
  if (!isTransient(error)) throw error
  const cause = error.failure.cause ?? error.message
  return error instanceof ApiUnreachable ? `the API does not answer: ${cause}` : cause
}

/** A certificate or the credentials were refused: a retry would not help. */
export const isCertificateError = (error: unknown): boolean =>
  /CERT|SIGNATURE|SELF_SIGNED|ISSUER|ERR_SSL|ERR_TLS/.test(String((error as NodeJS.ErrnoException).code))

/** The API refuses a Service because its NodePort is in use. */
export const isPortTaken = (error: unknown): error is ApiRefusal =>
  error instanceof ApiRefusal && error.status === 422 && mentionsPortConflict(error.failure.cause ?? '')

export const mentionsPortConflict = (cause: string): boolean => cause.includes('provided port is already allocated')

/** Whether another Service in this list has one of the NodePorts of `desired`. */
export function hasNodePortConflict(desired: AnyObject, services: readonly AnyObject[]): boolean {
  const ports = new Set(nodePortsOf(desired))
  const others = services.filter(
    ({ metadata: { namespace, name } }) => namespace !== desired.metadata.namespace || name !== desired.metadata.name,
  )
  return others.some(other => nodePortsOf(other).some(port => ports.has(port)))
}

export function nodePortsOf({ spec }: AnyObject): readonly number[] {
  const { ports } = (spec ?? {}) as { readonly ports?: readonly { readonly nodePort?: number }[] }
  return Array.isArray(ports) ? ports.flatMap(port => port?.nodePort || []) : []
}
