import pRetry from 'p-retry'
import { AndamioError } from '../../engine/errors.ts'
import type { BaseImage } from './dockerfile.ts'

/** The last lines of a program that failed. */
export const outputOf = (error: unknown): readonly string[] =>
  error instanceof AndamioError ? (error.failure.stderr ?? []) : []

export const hasCode = (error: unknown, ...codes: readonly string[]): error is AndamioError =>
  error instanceof AndamioError && codes.includes(error.failure.code)

/** Error codes of the OCI distribution specification, as buildah prints them. */
const rateLimited = /toomanyrequests|too many requests/i
const denied = /unauthorized|denied|authentication required|invalid username\/password/i
const notFound = /manifest unknown|name unknown/i
const otherPlatform = /no image found in (?:manifest list|image index)|does not match the expected platform/i

const transient = /Internal Server Error|Bad Gateway|Service Unavailable|Gateway Time-?out|unexpected EOF/i

/** buildah retries a pull after a network error, but Debian's version does not retry after a 5xx response. */
export const retryPull = <T>(pull: () => Promise<T>): Promise<T> =>
  pRetry(pull, { retries: 4, shouldRetry: ({ error }) => outputOf(error).some(line => transient.test(line)) })

/** Whether a pull that failed with this output may succeed after a login. */
export const needsLogin = (output: readonly string[]): boolean =>
  output.some(line => rateLimited.test(line) || denied.test(line))

/** `docker.io/library/debian:13` -> `docker.io`. */
export const registryOf = (reference: string): string => reference.slice(0, reference.indexOf('/'))

interface Pull {
  readonly base: BaseImage
  readonly dockerfile: string
  readonly platform: string
  /** A host, or `this machine`. */
  readonly machine: string
  /** Advice if the registry cannot be reached. */
  readonly alternative: string
}

/** Explains a failed pull of a base image. */
export function pullFailed(pull: Pull, stderr: readonly string[]): AndamioError {
  const { base, platform, machine } = pull
  const registry = registryOf(base.reference)
  const login = `log in on this machine (docker login ${registry}; without Docker: docs/guides/images.md)`
  const fail = (code: string, cause: string, next: string) => {
    const message = `The base image ${base.written} could not be pulled`
    return new AndamioError({ code, message, place: `${pull.dockerfile}:${base.line}`, cause, stderr, next })
  }
  const output = stderr.join('\n')
  if (rateLimited.test(output))
    return fail(
      'registry-rate-limit',
      `${machine} has reached the rate limit of ${registry}`,
      `Run the command again later, or ${login} for a higher limit. Finished images are kept.`,
    )
  if (otherPlatform.test(output))
    return fail('image-platform', `it does not exist for ${platform}`, 'Use a base image that supports this platform.')
  if (notFound.test(output))
    return fail('base-image-unknown', `${registry} does not have it`, 'Correct its name or tag.')
  if (denied.test(output))
    return fail('base-image-unknown', 'it is private, or does not exist', `Correct its name, or ${login}.`)
  return fail(
    'registry-unreachable',
    `${machine} got no valid response from ${registry}`,
    `Check its network connection and run the command again. ${pull.alternative}`,
  )
}
