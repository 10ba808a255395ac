// apt refuses pkgs.k8s.io while its signing key has expired. New nodes then get the programs that their makers release.
// So they do for a containerd that Docker's repository lacks.

import { areDownloadsOff } from '../../../engine/connection/downloads-setting.ts'
import { explainRequestError } from '../../../engine/connection/proxy.ts'
import { AndamioError } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { HostWriter } from '../../../engine/resource/host.ts'
import { checkedKey } from '../../../engine/resources/apt-repository.ts'
import type { Download } from '../../../engine/resources/fetch.ts'
import { lastExpiry } from '../../../engine/resources/openpgp.ts'
import type { AptOrigin, Source, VersionsByPackage } from '../../../kube/source.ts'
import { isAirGapped, originsFrom } from '../../../kube/upstream.ts'
import { expiresWithin } from '../../../kube/upstream-keys.ts'
import { versions } from '../../../kube/versions.ts'
import {
  installPacked,
  installReleased,
  locatePrograms,
  packContainerd,
} from '../../../mirror/releases/node-packages.ts'

/** Nodes that have got the released programs have no key. */
export const takesReleases = ({ lab }: Run, { kubernetes: { key } }: Source): boolean =>
  key === '' || (expiresWithin(key, 0) && !isAirGapped(originsFrom(lab.vars.upstream)))

/** A lab with its own copies of the repositories contacts no public server. */
export const takesContainerdRelease = ({ lab }: Run): boolean =>
  !areDownloadsOff() && !isAirGapped(originsFrom(lab.vars.upstream))

/** Lets the source install the released programs: containerd, and Kubernetes if its repository cannot be used. */
export function withReleases(run: Run, source: Source): Source {
  const locate = locatorFor(source.kubernetes, run.signal)
  return {
    ...source,
    ...(takesContainerdRelease(run) && { installContainerd: on => installContainerd(run, on) }),
    ...(takesReleases(run, source) && { installReleased: (on, wanted) => installReleased(on, wanted, locate) }),
  }
}

/** Docker's package works too, so a network that blocks GitHub stops no lab. */
async function installContainerd(run: Run, on: HostWriter): Promise<boolean> {
  const file = await packContainerd(on, run.signal).catch((error: unknown) => {
    if (run.signal.aborted || (error instanceof AndamioError && error.failure.code === 'checksum-mismatch')) throw error
    const cause = error instanceof AndamioError ? error.message : explainRequestError(error).cause
    run.warnOnce(
      `containerd ${versions.containerd.version} cannot be fetched from github.com: ${cause}. New nodes get Docker's ` +
        'earlier package, which lacks its fixes of security, and of AppArmor on Ubuntu 26.04.',
    )
    return undefined
  })
  if (file) await installPacked(on, [file])
  return file !== undefined
}

/** For a run in which a node may need packages. */
export function warnOfReleases(run: Run, source: Source): void {
  if (!takesReleases(run, source)) return
  const text = `${describeReleases(source.kubernetes)}.`
  run.emit({ type: 'notice', level: 'warning', text, data: { check: 'upstream' } })
}

/** Returns a summary. Throws `apt-key-expired` if a release is missing too. */
export async function checkReleases(
  origin: AptOrigin,
  wanted: VersionsByPackage,
  architecture: string,
  signal: AbortSignal,
): Promise<string> {
  checkedKey('kubernetes', origin.key, origin.fingerprint)
  const locate = locatorFor(origin, signal)
  await Promise.all(Object.entries(wanted).map(([name, version]) => locate(name, version, architecture)))
  return describeReleases(origin)
}

const describeReleases = (origin: AptOrigin): string =>
  `${describeExpiry(origin)}. New nodes get Kubernetes from dl.k8s.io and the CNI plugins from GitHub instead, checked against their SHA-256`

const describeExpiry = ({ url, key }: AptOrigin): string =>
  `The signing key of ${url} expired on ${lastExpiry(key)?.toISOString().slice(0, 10)}`

const locatorFor =
  (origin: AptOrigin, signal: AbortSignal) =>
  (name: string, version: string, architecture: string): Promise<Download> =>
    locatePrograms(name, version, architecture, signal).catch((error: unknown) => {
      const { cause, next } = explainRequestError(error)
      throw new AndamioError({
        code: 'apt-key-expired',
        message: `${describeExpiry(origin)}, and the makers' release of ${name} ${version} cannot be read either`,
        cause,
        next: `This machine and the hosts must reach dl.k8s.io and github.com. ${next}`,
      })
    })
