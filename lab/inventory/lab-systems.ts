import { execFile } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { usageError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { assertNotMisnamed } from '../../engine/inventory/near-names.ts'
import type { Run } from '../../engine/play/run/run.ts'
import type { Check } from '../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { resources } from '../../engine/resources/catalogue.ts'
import { expandHome } from '../../engine/state/home.ts'
import { didYouMean } from '../../engine/suggest.ts'
import {
  type AnySystem,
  assertKnownFields,
  type CheckedLab,
  defineSystem,
  type SystemCheck,
  systemsOf,
  type UsedSystem,
} from '../../kube/systems/system.ts'
import { course } from '../course.ts'
import { stateEntries } from '../state/entries.ts'
import { findPlatform } from './platform.ts'
import * as addOns from './systems.ts'

export const systemsByKey: Readonly<Record<string, AnySystem>> = { ...addOns, ...course.systems }

/** The systems of this project. Those that do not require each other are applied in this order. */
export const systems: readonly AnySystem[] = Object.entries(systemsByKey)
  .toSorted(([one], [other]) => (one < other ? -1 : 1))
  .map(([, system]) => system)

/**
 * Loads systems from the inventory's folders (absolute, in `~` or relative to its file). Each has a `system.mjs` that
 * exports `({ defineSystem, resources }) => defineSystem({ ... })`. Their code runs with the rights of the user.
 */
export async function loadSystems({ systems: folders = [], file, provider }: LabHosts): Promise<readonly AnySystem[]> {
  const loaded = folders.map(async (written): Promise<AnySystem> => {
    const folder = resolve(dirname(file), expandHome(written))
    const invalid = (message: string, cause?: string) =>
      usageError({
        code: 'system-invalid',
        message,
        place: `${file}: systems: ${written}`,
        ...(cause && { cause }),
        next: `Name a folder with a system.mjs that exports ({ defineSystem }) => defineSystem({ ... }): docs/systems/overview.md.`,
      })
    assertNotMisnamed(folder, ['system.mjs'])
    const program = join(folder, 'system.mjs')
    const { default: make } = await import(pathToFileURL(program).href).catch(async (error: Error) => {
      throw invalid(`The system ${written} cannot be loaded`, await explainLoadError(error, program))
    })
    const system: AnySystem | undefined = typeof make === 'function' ? await make({ defineSystem, resources }) : make
    if (typeof system?.name !== 'string' || typeof system.use !== 'function')
      throw invalid(`${program} exports no system with a name and a use() function`)
    assertKnownFields(system)
    if (systems.some(({ name }) => name === system.name)) throw invalid(`There is a system ${system.name} already`)
    const guard = isStateFile(`${system.name}.json`, provider) && { use: refuseCredentials(system, program) }
    return { ...system, ...guard, vars: system.vars ?? {}, folder: pathToFileURL(`${folder}/`) }
  })
  return Promise.all(loaded)
}

const isStateFile = (file: string, provider: string): boolean =>
  file === 'network.json'
    ? ['local', 'docker', 'vagrant'].includes(provider)
    : [file, `${file}*`].some(entry => entry in stateEntries)

/** Its tokens would be stored in a file that the lab needs. A system of that name without credentials works. */
const refuseCredentials =
  (system: AnySystem, place: string): AnySystem['use'] =>
  (...args) => {
    const use = system.use(...args)
    if (!use?.credentials) return use
    throw usageError({
      code: 'system-invalid',
      message: `A system with credentials cannot be called ${system.name}`,
      place,
      cause: `its tokens would be stored in ${system.name}.json, which the lab's state folder uses for something else`,
      next: 'Give the system another name.',
    })
  }

/** Node reports the line of a syntax error only if the file is its entry point. */
async function explainLoadError({ message }: Error, program: string): Promise<string> {
  const output = await promisify(execFile)(process.execPath, ['--check', program]).then(
    () => '',
    ({ stderr }: { readonly stderr: string }) => stderr,
  )
  const [, place, error] = /^(?:file:\/\/)?(\S+:\d+)\n[\s\S]*^SyntaxError: (.*)$/m.exec(output) ?? []
  return place === undefined ? message : `${place}: ${error}`
}

/** Systems that this lab uses, each after those that it requires. */
export const systemsIn = (run: Run): readonly UsedSystem[] => systemsOf(run.view(sharedTarget))

/** The system of this name, or all if no name is given. Throws `system-unknown` if the lab does not run it. */
export function chosenSystems(run: Run, name: string | undefined): readonly UsedSystem[] {
  const systems = systemsIn(run)
  if (name === undefined) return systems
  const chosen = systems.filter(({ system }) => system.name === name)
  if (chosen.length > 0) return chosen
  throw usageError({
    code: 'system-unknown',
    message: `This lab runs no system ${name}`,
    place: run.lab.file,
    next: didYouMean(
      name,
      systems.map(({ system }) => system.name),
      'there are',
    ),
  })
}

/** Calls `work` with the context of a system's checks, and always cleans up what the checks started. */
export async function withCheckContext<T>(
  run: Run,
  keep: boolean,
  work: (labFor: (system: AnySystem) => CheckedLab) => Promise<T>,
): Promise<T> {
  await findPlatform(run)
  const cleanups: (() => Promise<void>)[] = []
  const view = run.view(sharedTarget)
  try {
    return await work(system => ({
      run,
      keep,
      vars: view.varsOf(system),
      atEnd: cleanup => void cleanups.unshift(cleanup),
    }))
  } finally {
    for (const cleanup of cleanups) await cleanup()
  }
}

/** Adds the ids that checks leave out: `kv-1`, `kv-2`. */
export const withDefaultIds = ({ name }: AnySystem, list: readonly SystemCheck[]): readonly Check[] =>
  list.map((check, index) => ({ ...check, id: check.id ?? `${name}-${index + 1}` }))
