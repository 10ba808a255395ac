// Decides which builds of the mirror's steps a lab gets.
import { currentVersions, type LabVersions } from '../kube/lab-versions.ts'
import { apt } from './apt.ts'
import { type PartSet, unrecordedSets } from './earlier-parts.ts'
import { kubernetesPrograms } from './go-modules.ts'
import { stepsForVersion } from './kubernetes-versions.ts'
import { registry, withUpgradeSteps } from './registry.ts'
import { existingPart, type MirrorStep, replaceSteps } from './step.ts'
import { everyStep } from './steps.ts'

export interface Choice {
  readonly versions: LabVersions
  /** The existing builds that the lab uses, by step. All other steps are the current ones, built on top of these. */
  readonly parts: PartSet['parts']
}

const servers = [apt, registry]

/** The steps that contain a product of `LabVersions`. They all come from one set, or from none. */
const versioned: ReadonlySet<string> = new Set(
  [
    ...servers,
    ...servers.flatMap(({ needs }) => needs).filter(({ usesGo }) => usesGo),
    ...everyStep.filter(({ needs }) => needs.includes(apt)),
  ].map(({ name }) => name),
)

/** Takes each part from the first set that has it. Without a version of `kubernetes`, that of a set is accepted. */
export function chooseParts(
  sets: readonly PartSet[],
  kubernetes: string | undefined,
  exists: (part: string) => boolean,
): Choice {
  const has = ({ parts }: PartSet, { name }: MirrorStep): boolean => parts[name] !== undefined && exists(parts[name])
  const served = sets
    .filter(set => kubernetes === undefined || set.versions.kubernetes === kubernetes)
    .find(set => servers.every(step => has(set, step)))
  const versions = served?.versions ?? { ...currentVersions, ...(kubernetes && { kubernetes }) }
  const fromSets = sets
    .toReversed()
    .flatMap(set => Object.entries(set.parts).filter(([name]) => set === served || !versioned.has(name)))
  const parts = [...findCompiledKubernetes(versions.kubernetes), ...fromSets].filter(([, part]) => exists(part))
  return { versions, parts: Object.fromEntries(parts) }
}

/** A lab that stays on an earlier version need not compile it again for an update of its other parts. */
const findCompiledKubernetes = (version: string): readonly [string, string][] =>
  unrecordedSets
    .filter(({ versions }) => versions.kubernetes === version && version !== currentVersions.kubernetes)
    .flatMap(({ parts }) => Object.entries(parts).filter(([name]) => name === kubernetesPrograms.name))

/** Turns steps for the default versions into those of a choice. */
export const applyChoice = ({ versions, parts }: Choice, steps: readonly MirrorStep[]): readonly MirrorStep[] =>
  withUpgradeSteps(
    replaceSteps(stepsForVersion(versions.kubernetes, steps), ({ name }) =>
      parts[name] === undefined ? undefined : existingPart(name, parts[name]),
    ),
  )
