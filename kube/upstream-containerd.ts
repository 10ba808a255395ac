// Docker packages only the latest minor of containerd, so its last package of the LTS minor lacks later fixes.
import type { RoleView } from '../engine/play/roles/role.ts'
import type { AnyResource } from '../engine/resource/resource.ts'
import { type AptPackage, aptPackages } from '../engine/resources/apt-packages.ts'
import { compareVersions } from '../engine/resources/dpkg-probe.ts'
import { packageOf, packagesFact, sourceOf } from './source.ts'
import { minorOf, versions } from './versions.ts'

const { version: fixed } = versions.containerd

/** The package containerd.io: Docker's, or else one that the node makes from the makers' release of a later patch. */
export function containerdPackages(view: RoleView): AnyResource {
  // For `replaces`, see debian/control of docker/containerd-packaging.
  const offered = { ...packageOf(view, 'containerd', 'containerd.io'), replaces: ['containerd', 'runc'] }
  const declare = (one: AptPackage) => aptPackages([one], { starts: ['containerd'] })
  const install = sourceOf(view).value?.installContainerd
  if (!install || !isOutdated(view.lab.fact(packagesFact(view.host)).value?.containerd)) return declare(offered)
  return {
    ...declare({ ...offered, version: `${fixed}-*` }),
    async apply(on, current) {
      if (!(await install(on))) await declare(offered).apply(on, current)
    },
  }
}

/** A minor alone means that the repository's list could not be read. */
const isOutdated = (offered: unknown): boolean =>
  typeof offered === 'string' && offered !== minorOf(fixed) && compareVersions(offered, fixed) < 0
