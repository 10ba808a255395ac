import { AndamioError } from '../errors.ts'
import type { Change, Failure } from '../report/events.ts'
import type { HostShell } from '../resource/host-shell.ts'
import { type Eventual, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type Absent, absent, type Declarer, type Present, type Ref, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import {
  type AptResult,
  aptGet,
  aptMark,
  fetchLists,
  purge,
  removePackages,
  repairDpkg,
  throwIfAptFailed,
  withoutStartingServices,
} from './apt-get.ts'
import { replaceListsWith } from './apt-repository.ts'
import { compare } from './content.ts'
import {
  checkPackage,
  compareVersions,
  dpkgProbe,
  installProbe,
  type PackageState,
  type PackagesState,
  provided,
  purgeProbe,
  replacingProbe,
  withoutArchitecture,
  withVirtual,
} from './dpkg-probe.ts'
import { checkDownload, type Download, fetchAndRun } from './fetch.ts'
import { checkName } from './names.ts'
import { unitRef } from './unit.ts'

export interface AptPackage {
  /** `libc6:i386` names an architecture. Without one, an installed package of any architecture counts. */
  readonly name: string
  /** The complete version, `1.36.3-1.1`, or a prefix and `*`. By default any version. */
  readonly version?: Eventual<string>
  /** Versions that stay if one is already installed: a prefix and `*`, as `1.36.*`. Default: `version` alone. */
  readonly keeps?: string
  /**
   * Packages that this one replaces (its Conflicts and Replaces fields). If the host has such packages, `--check` names
   * those that would be removed, and refuses. Any other installation that would remove something fails at its start.
   */
  readonly replaces?: readonly string[]
  /** Installs this .deb file, with its dependencies from the repositories. `version` must match the file. */
  readonly deb?: Download
}

export interface AptPackagesOptions {
  /** Units that their installation starts, as Debian's packages do. */
  readonly starts?: readonly string[]
  /** With `false`, their installation starts no service, so that the role can configure it first. It still starts at boot. */
  readonly startServices?: boolean
  /** Further resources that their installation alters. */
  readonly alters?: readonly Ref[]
  /** The release to install missing packages from: `bookworm-backports`. */
  readonly release?: string
  /** Replaces a newer version by the declared one. */
  readonly downgrade?: boolean
  /** Default: the names, joined. */
  readonly id?: string
}

/**
 * Packages that are installed together, without recommended ones. Never removes others. A held package changes only to
 * a declared version, and only if the same role has its `aptHold`. A package that was installed as a dependency is
 * marked as manually installed, so that autoremove leaves it. `aptUpgrade` keeps packages at their latest versions.
 */
export function aptPackages(
  packages: readonly (string | AptPackage)[],
  { starts = [], alters = [], id, release, downgrade = false, startServices = true }: AptPackagesOptions = {},
): Resource<PackagesState> {
  const wanted = packages.map(one => (typeof one === 'string' ? { name: one } : one))
  for (const { name, version, keeps, replaces = [], deb } of wanted) {
    if (deb) checkDownload(deb)
    if (deb && version === undefined) throw new TypeError(`the .deb of ${name} needs the option version`)
    for (const one of [name, ...replaces]) checkPackage(one)
    if (typeof version === 'string') checkVersion(version)
    if (keeps !== undefined) checkVersion(keeps)
  }
  const flags = [
    ...(release === undefined ? [] : ['--target-release', checkName('release', release, /^\w[\w./-]*$/)]),
    ...(downgrade ? ['--allow-downgrades'] : []),
  ]
  const names = wanted.map(({ name }) => name)
  const replacing = wanted.flatMap(({ name, replaces }) => (replaces ? [{ name, replaces }] : []))
  const unversioned = wanted.flatMap(({ name, version }) => (version === undefined ? name : []))
  // Only users' roles (with a `site`) check apt's auto marks, so labs of earlier releases need no change.
  const automatic = (current: Present<PackagesState> | Absent) =>
    names.filter(name => resource.site && current.is === 'present' && current.state[name]?.automatic)
  const probe = replacing.length > 0 ? replacingProbe(names, replacing) : installProbe(names, unversioned)
  const resource: Resource<PackagesState> = {
    kind: 'apt-packages',
    id: id ?? names.join(' '),
    alters: [...starts.map(unitRef), ...alters],
    probe,
    probeFor: declarer => withOwnHolds(probe, wanted, declarer),
    ...((flags.length > 0 || !startServices) && { wish: { flags, startServices } }),
    diff: current => [
      ...wanted.flatMap(one => packageChange(one, current.is === 'present' ? current.state[one.name] : undefined)),
      ...automatic(current).map(name => ({ attribute: `${name} mark`, before: 'auto', after: 'manual' })),
    ],
    refuse: current =>
      current.is === 'present'
        ? (findConflict(replacing.map(({ name }) => name).join(', '), current.state) ??
          wanted.map(one => findBlocker(one, current.state[one.name], downgrade)).find(Boolean))
        : undefined,
    apply: async (on, current) => {
      // Not --allow-change-held-packages, which would let apt change every held dependency too.
      const released = names.filter(name => current.is === 'present' && current.state[name]?.heldByRole)
      if (released.length > 0) await aptMark(on, 'unhold', released)
      try {
        const installWith = (apt: HostShell) => install(apt, wanted, current, flags)
        await (startServices ? installWith(on) : withoutStartingServices(on, installWith))
      } catch (error) {
        // What stopped apt may stop apt-mark too. The role's `aptHold` then restores the hold in the next run.
        if (released.length > 0) await aptMark(on, 'hold', released).catch(() => undefined)
        throw error
      }
      if (released.length > 0) await aptMark(on, 'hold', released)
      if (automatic(current).length > 0) await aptMark(on, 'manual', automatic(current))
    },
  }
  return resource
}

/** Marks the held packages that need another version, if the declaring role has their hold, also in an `around`. */
function withOwnHolds(
  probe: HostProbe<PackagesState>,
  wanted: readonly AptPackage[],
  { role, listAll }: Declarer,
): HostProbe<PackagesState> {
  const isHeldByRole = (name: string): boolean =>
    listAll()
      .filter(one => one.role === role)
      .flatMap(({ resource }) => [resource, ...(resource.around ?? []).flatMap(({ afterwards }) => afterwards)])
      .filter(({ kind }) => kind === 'apt-hold')
      .some(({ diff }) => diff(absent, { change: () => false }).some(({ attribute }) => attribute === name))
  return {
    ...probe,
    parse: output => {
      const answer = probe.parse(output)
      if (answer.is !== 'present') return answer
      const marked = wanted.flatMap(one => {
        const found = answer.state[one.name]
        const isOwn = found?.held && !isAcceptable(found.version, one) && isHeldByRole(one.name)
        return isOwn ? [[one.name, { ...found, heldByRole: true }] as const] : []
      })
      return { ...answer, state: { ...answer.state, ...Object.fromEntries(marked) } }
    },
  }
}

const checkVersion = (version: string): string => checkName('package version', version, /^[A-Za-z0-9.+:~-]+\*?$/)

function packageChange(desired: AptPackage, found: PackageState | undefined): readonly Change[] {
  if (found?.status === 'installed' && isAcceptable(found.version, desired)) return []
  const { name, version } = desired
  const before = found ? (found.status === 'installed' ? found.version : `${found.version}, ${found.status}`) : null
  const known = version instanceof Late ? version.value : (version ?? 'installed')
  const after = known === undefined ? { late: (version as Late<string>).what } : withoutWildcard(known)
  return [{ attribute: name, before, after }]
}

/** Whether the installed version may stay. */
function isAcceptable(found: string, { version, keeps }: AptPackage): boolean {
  if (keeps !== undefined && matchesVersion(found, keeps)) return true
  const wanted = version instanceof Late ? version.value : version
  return version === undefined || (wanted !== undefined && matchesVersion(found, wanted))
}

const matchesVersion = (found: string, desired: string): boolean =>
  found === desired || (desired.endsWith('*') && found.startsWith(desired.slice(0, -1)))

/** Returns a version without its wildcard, for messages. */
const withoutWildcard = (version: string): string => version.replace(/[-+~.]?\*$/, '')

/** Returns why apt will not replace the installed version, which someone has chosen, with the desired one. */
function findBlocker(desired: AptPackage, found: PackageState | undefined, downgrade: boolean): Failure | undefined {
  const { name, version, keeps } = desired
  if (version === undefined || found?.status !== 'installed' || isAcceptable(found.version, desired)) return undefined
  const wanted = withoutWildcard((version instanceof Late ? version.value : version) ?? keeps ?? '')
  if (!downgrade && compareVersions(found.version, wanted) > 0) {
    return {
      code: 'package-newer',
      message: `${name} is installed in version ${found.version}, which is newer than ${wanted}`,
      next: `andamio downgrades only with the option downgrade of aptPackages. To get ${wanted}, remove the newer one by hand: apt-get remove ${name}.`,
    }
  }
  if (!found.held || found.heldByRole) return undefined
  return {
    code: 'package-held',
    message: `${name} is held at version ${found.version}, but ${wanted} is needed`,
    next: `andamio changes a held package only if your own role has its aptHold. To get ${wanted}, release it by hand: apt-mark unhold ${name}.`,
  }
}

function findConflict(name: string, state: PackagesState): Failure | undefined {
  const others = Object.entries(state).filter(([, { status }]) => status === 'in the way')
  if (others.length === 0) return undefined
  return wouldRemove(
    name,
    others.map(([other, { version }]) => `${other} ${version}`),
  )
}

const wouldRemove = (installed: string, others: readonly string[]): Failure => ({
  code: 'package-conflict',
  message: `Installing ${installed} would remove ${others.join(', ')}`,
  next: `andamio does not remove them. Use another host; or, if nothing needs them there, remove them by hand: apt-get remove ${others.map(other => other.replace(/ .*/, '')).join(' ')}`,
})

/** Installs packages that another resource needs, in any version, with the same waits and errors. */
export const installPackages = (on: HostShell, names: readonly string[]): Promise<void> =>
  install(
    on,
    names.map(name => ({ name })),
    { is: 'absent' },
  )

async function install(
  on: HostShell,
  wanted: readonly AptPackage[],
  current: Present<PackagesState> | Absent,
  flags: readonly string[] = [],
): Promise<void> {
  const missing = wanted.filter(
    one => packageChange(one, current.is === 'present' ? current.state[one.name] : undefined).length > 0,
  )
  if (missing.length === 0) return
  await repairDpkg(on)
  const packageArgs: string[] = []
  for (const one of missing) packageArgs.push(await argumentFor(on, one))
  const command = `apt-get install ${packageArgs.join(' ')}`
  const attempt = () =>
    aptGet(on, ['install', '--no-install-recommends', '--no-remove', ...flags, '--', ...packageArgs], command)
  // An unrelated repository may be unreachable, so a failed update counts only if the installation fails.
  let updateResult = (await areListsStale(on)) ? await fetchLists(on) : undefined
  let result = await attempt()
  if (result.code !== 0 && !updateResult && staleListErrors.test(result.output)) {
    updateResult = await fetchLists(on)
    result = await attempt()
  }
  const names = missing.map(({ name }) => name)
  if (result.code !== 0 && missingBuildErrors.test(result.output) && (await replaceListsWith(on, names)))
    result = await attempt()
  if (missing.some(({ deb }) => deb)) await on.run(sh`rm -r ${debFolder}`, { what: 'remove downloaded packages' })
  if (result.code === 0) return
  const removed = removedBy(result)
  if (removed.length > 0) throw new AndamioError({ place: on.host, ...wouldRemove(names.join(', '), removed) })
  if (updateResult && staleListErrors.test(result.output)) throwIfAptFailed(on, updateResult, 'apt-get update')
  throwIfAptFailed(on, result, command)
}

const debFolder = '/var/cache/andamio/debs'

/** Returns a package's argument for `apt-get install`. Downloads a .deb, and checks that it is the declared one. */
async function argumentFor(on: HostShell, { name, version, deb }: AptPackage): Promise<string> {
  const desired = version instanceof Late ? checkVersion(version.now()) : version
  if (desired === undefined) return name
  if (!deb) return `${name}=${desired}`
  const path = `${debFolder}/${name.replace(':', '_')}.deb`
  const saveScript = sh`dpkg-deb --show "$file"; install -D -m 0644 "$file" ${path}`
  const [foundName, foundVersion = ''] = (await fetchAndRun(on, deb, debFolder, saveScript)).split('\t')
  if (foundName === withoutArchitecture(name) && matchesVersion(foundVersion, desired)) return path
  throw new AndamioError({
    code: 'package-mismatch',
    message: `The .deb of ${name} ${desired} contains ${foundName} ${foundVersion}`,
    next: 'It was not installed. Correct the name, the version or the URL.',
  })
}

/** Returns the packages that apt would have removed without `--no-remove`. */
function removedBy({ output }: AptResult): readonly string[] {
  if (!output.includes('remove is disabled')) return []
  const [, names = ''] = /^The following packages will be REMOVED:\n((?: .*\n)+)/m.exec(output) ?? []
  return names.split(/\s+/).filter(Boolean)
}

/** apt's errors if it does not know a package, or if its version is no longer in the repository. */
const staleListErrors =
  /Unable to locate package|no installation candidate|was not found|not installable|unmet dependencies|Failed to fetch|Hash Sum mismatch|invalid for APT::Default-Release/

/** The lists lack the version that is wanted, or have one that the repository lacks. */
const missingBuildErrors = /^E: (Version .* was not found|Failed to fetch \S+\.deb +404 )/m

/** Whether a repository was added or changed after the last update of the lists. */
async function areListsStale(on: HostShell): Promise<boolean> {
  const script = sh`
lists=/var/lib/apt/lists
for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
  if [ -e "$file" ] && [ "$file" -nt "$lists" ]; then echo older; break; fi
done`
  return (await on.run(script, { what: 'compare package lists with their sources' })) === 'older'
}

export interface AptPackagesAbsentOptions {
  /** Also deletes their configuration, and often their data, so that they can be installed afresh. */
  readonly purge?: boolean
  /** Default: the names, joined. */
  readonly id?: string
}

/** Removes packages. By default their configuration and data stay. Removes none if other packages need one of them. */
export function aptPackagesAbsent(
  names: readonly string[],
  { id, purge: purges = false }: AptPackagesAbsentOptions = {},
): Resource<PackagesState> {
  names.forEach(checkPackage)
  const lossOf = (name: string) => ({ what: `the configuration and data of ${name}`, consent: 'given' }) as const
  const probe = purges ? purgeProbe(names) : dpkgProbe(names)
  const resource: Resource<PackagesState> = {
    kind: 'apt-packages',
    id: id ?? names.join(' '),
    probe,
    probeFor: () => (resource.site ? withVirtual(probe, names) : probe),
    ...(purges && { wish: { purge: true } }),
    diff: current =>
      listFound(current, 'real').map(([name, { version }]) => ({
        attribute: name,
        before: version,
        after: null,
        ...(purges && { loses: [lossOf(name)] }),
      })),
    // Its provider may be the very package that replaces it, so it is neither removed nor refused.
    warnings: current =>
      listFound(current, 'virtual').map(
        ([name]) =>
          `${name} is a virtual package, so nothing is removed for it. Name its provider: see \`apt-cache showpkg ${name}\`.`,
      ),
    apply: async (on, current) => {
      const installed = listFound(current, 'real').map(([name]) => name)
      // Remove before the repair, because a package whose configuration fails can only be removed.
      await (purges ? purge : removePackages)(on, installed)
      await repairDpkg(on)
    },
  }
  return resource
}

const listFound = (current: Present<PackagesState> | Absent, kind: 'real' | 'virtual') =>
  Object.entries(current.is === 'present' ? current.state : {}).filter(
    ([, { version }]) => kind === (version === provided.version ? 'virtual' : 'real'),
  )

/** Installed packages that no upgrade may change. */
export const aptHold = (names: readonly string[]): Resource<PackagesState> => hold(names, true)

/** Packages that upgrades may change again. */
export const aptHoldAbsent = (names: readonly string[]): Resource<PackagesState> => hold(names, false)

function hold(names: readonly string[], held: boolean): Resource<PackagesState> {
  names.forEach(checkPackage)
  const desired = Object.fromEntries(names.map(name => [name, held]))
  return {
    kind: 'apt-hold',
    id: names.join(' '),
    probe: dpkgProbe(names),
    diff: current => {
      const found = names.map(name => [name, current.is === 'present' && (current.state[name]?.held ?? false)])
      return compare(desired, Object.fromEntries(found))
    },
    apply: on => aptMark(on, held ? 'hold' : 'unhold', names),
  }
}
