/** Upgrades and automatic removals: apt simulates them for the probe, and the run does what was simulated. */
import type { Change } from '../report/events.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type Absent,
  type AnyResource,
  type Present,
  present,
  type Resource,
  unknown,
  type WillChange,
} from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { aptGet, aptMark, aptUpdate, listsMarker, repairDpkg, throwIfAptFailed } from './apt-get.ts'
import { compare } from './content.ts'
import { checkPackage, noCacheOptions } from './dpkg-probe.ts'
import { mayAlterPackages, whyUnpredictable } from './prerequisites.ts'

export interface AptUpgradeOptions {
  /** Keeps only these installed packages at their latest versions. Default: all. */
  readonly only?: readonly string[]
  /**
   * The package lists are fetched first if they are older than this; until then `--check` cannot know the upgrades.
   * Default 24.
   */
  readonly maxAgeHours?: number
}

/** Versions by package name; null means not installed. */
export type SimulationState = {
  readonly [name: string]: { readonly before: string | null; readonly after: string | null }
}

/**
 * Upgrades packages, as `apt upgrade` does: it installs new dependencies, but removes nothing and leaves held packages.
 * List it after the repositories. Returns two resources: the package lists and the upgrade.
 */
export function aptUpgrade({ only, maxAgeHours = 24 }: AptUpgradeOptions = {}): AnyResource[] {
  only?.forEach(checkPackage)
  if (!(maxAgeHours >= 0)) throw new TypeError(`not a number of hours: ${maxAgeHours}`)
  const upgrade: Resource<SimulationState> = {
    kind: 'apt-upgrade',
    id: only?.join(' ') ?? 'all packages',
    probe: {
      ...simulationProbe,
      merge: 'apt-upgrade',
      script: () => `${ageScript}\n${simulate('upgrade', '--with-new-pkgs')}`,
      parse: output =>
        isFresh(output, maxAgeHours)
          ? present(readSimulation(output, only))
          : unknown('until the package lists are fetched'),
    },
    diff: changesOf,
    unsure,
    apply: async (on, current) => {
      const upgrades = changesOf(current).filter(({ before }) => before !== null)
      if (upgrades.length === 0) return
      await repairDpkg(on)
      // apt marks every package that is named as manually installed, which would hide it from autoremove.
      const automatic = await on.run(sh`apt-mark showauto ${upgrades.map(({ attribute }) => attribute)}`, {
        what: "read apt's marks",
      })
      const versions = upgrades.map(({ attribute, after }) => `${attribute}=${after}`)
      const args = [
        'install',
        ...noCacheOptions,
        '--only-upgrade',
        '--no-install-recommends',
        '--no-remove',
        '--',
        ...versions,
      ]
      const result = await aptGet(on, args, `upgrade ${versions.length} packages`)
      if (automatic) await aptMark(on, 'auto', automatic.split('\n'))
      throwIfAptFailed(on, result, 'apt-get upgrade')
    },
  }
  return [packageLists(maxAgeHours), upgrade]
}

/** Removes the packages that were installed as dependencies and are no longer needed. Their configuration stays. */
export function aptAutoremove(): Resource<SimulationState> {
  return {
    kind: 'apt-autoremove',
    id: 'unused packages',
    probe: {
      ...simulationProbe,
      script: () => simulate('autoremove'),
      parse: output => present(readSimulation(output)),
    },
    diff: changesOf,
    unsure,
    apply: async (on, current) => {
      const names = changesOf(current).map(({ attribute }) => attribute)
      await repairDpkg(on)
      throwIfAptFailed(
        on,
        await aptGet(on, ['remove', ...noCacheOptions, '--', ...names], `remove ${names.join(' ')}`),
        'apt-get remove',
      )
    },
  }
}

const unsure = (_: unknown, will: WillChange): string | undefined => whyUnpredictable(will, mayAlterPackages)

const changesOf = (current: Present<SimulationState> | Absent): readonly Change[] =>
  current.is === 'present'
    ? Object.entries(current.state).map(([attribute, versions]) => ({ attribute, ...versions }))
    : []

const simulationProbe = { of: 'host', keys: [], timeoutSeconds: 120 } satisfies Partial<HostProbe<SimulationState>>

/** The real run skips apt's caches too, so both see the same packages. */
const simulate = (...args: readonly string[]): string =>
  sh`apt-get --simulate --no-install-recommends ${noCacheOptions} -o Dir::Log::Planner= ${args}`

/** Reads `Inst name [old] (new ...)` and `Remv name [old]`. */
function readSimulation(output: string, only?: readonly string[]): SimulationState {
  const steps = [...output.matchAll(/^(?:Inst|Remv) (\S+)(?: \[(\S+)\])?(?: \((\S+))?/gm)]
    .map(([, name = '', before = null, after = null]) => [name, { before, after }] as const)
    .filter(([name, { before }]) => !only || (only.includes(name) && before))
  return Object.fromEntries(steps)
}

const ageScript = sh`set -- /var/lib/apt/lists/*Packages*
if [ -e "$1" ] && [ -e ${listsMarker} ]; then echo "age $(($(date +%s) - $(stat -c %Y ${raw(listsMarker)})))"; fi`

/** Uses the lists' age at the start of the run, so they cannot expire during it. */
const isFresh = (output: string, maxAgeHours: number): boolean =>
  Number(/^age (-?\d+)/.exec(output)?.[1]) - Math.ceil(process.uptime()) <= maxAgeHours * 3600

const packageLists = (maxAgeHours: number): Resource<boolean> => ({
  kind: 'apt-lists',
  id: `at most ${maxAgeHours} hours old`,
  probe: { of: 'host', keys: [], script: () => ageScript, parse: output => present(isFresh(output, maxAgeHours)) },
  diff: current => compare({ fresh: true }, { fresh: current.is === 'present' && current.state }),
  apply: async on => {
    await aptUpdate(on)
    await on.run(sh`install -D -m 0644 /dev/null ${listsMarker}`, { what: 'record the age of the package lists' })
  },
})
