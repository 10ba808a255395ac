// `env` makes one short attempt at the cloud. The saved state suffices to select a lab, and to reach it where it was.

import { AndamioError, exitCode } from '../../../engine/errors.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Found, Provider } from '../../../engine/provider/provider.ts'

const limitSeconds = 5

const createTimeoutError = (): AndamioError =>
  new AndamioError(
    {
      code: 'ec2-not-reached',
      message: `AWS has not answered within ${limitSeconds} s`,
      next: 'Check the network, and run the command again.',
    },
    exitCode.unreachable,
  )

/** After the first request that fails or is late, it sends no other, and the state of all hosts is unknown. */
export function limitCloudWaits(provider: Provider, lab: Pick<LabHosts, 'provider' | 'hosts'>): Provider {
  const { place, hasResources } = provider
  if (lab.provider !== 'ec2' || !place || !hasResources) return provider
  let failure: AndamioError | undefined
  async function attempt<T>(request: () => Promise<T>): Promise<T> {
    if (failure) throw failure
    let timer: NodeJS.Timeout | undefined
    const timeout = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(createTimeoutError()), limitSeconds * 1000)
    })
    try {
      return await Promise.race([request(), timeout])
    } catch (error) {
      if (error instanceof AndamioError) failure = error
      throw error
    } finally {
      clearTimeout(timer)
    }
  }
  const attemptOr = <T>(request: () => Promise<T>, fallback: (why: string) => T): Promise<T> =>
    attempt(request).catch((error: unknown) => (failure ? fallback(failure.message) : Promise.reject(error)))
  return {
    ...provider,
    place: () => attempt(place),
    hasResources: () => attempt(hasResources),
    findNameConflict: () =>
      attemptOr(
        async () => provider.findNameConflict?.(),
        () => undefined,
      ),
    find: also =>
      attemptOr(
        () => provider.find(also),
        why => new Map<string, Found>(lab.hosts.map(({ name }) => [name, { is: 'unknown', why }])),
      ),
  }
}
