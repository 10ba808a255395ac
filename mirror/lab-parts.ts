// `parts.json` in a lab's state folder: the parts of the mirror, the versions and the images that the lab runs on.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { AndamioError } from '../engine/errors.ts'
import type { Failure } from '../engine/report/events.ts'
import { writeFileAtomically } from '../engine/state/atomic.ts'
import { labSoftwareSchema } from '../kube/lab-versions.ts'
import { keepOnlyParts } from './lab-links.ts'
import type { MirrorStep } from './step.ts'
import { partOf, partPattern, pathOfPart } from './step-key.ts'

export const thisRelease: string = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')).version

const labPartsSchema = labSoftwareSchema.extend({
  /** The release of andamio that wrote the record. */
  release: z.string().optional(),
  source: z.enum(['mirror', 'upstream']),
  /** By the name of their step. */
  parts: z.record(z.string(), z.string().regex(partPattern)),
})
export type LabParts = z.infer<typeof labPartsSchema>

export const partsFile = (stateFolder: string): string => join(stateFolder, 'parts.json')

/** Undefined if the lab has no record. Throws `parts-damaged`. */
export function readLabParts(stateFolder: string): LabParts | undefined {
  const file = partsFile(stateFolder)
  if (!existsSync(file)) return undefined
  const text = readFileSync(file, 'utf8')
  try {
    return labPartsSchema.parse(JSON.parse(text))
  } catch (error) {
    throw new AndamioError({
      code: 'parts-damaged',
      message: "The record of the lab's versions is damaged",
      place: file,
      cause: error instanceof z.ZodError ? z.prettifyError(error) : (error as Error).message,
      next: 'Correct the file. Or delete it, pin the version of Kubernetes that the nodes run, and run up --update.',
    })
  }
}

/** The failure of `readLabParts`, if any. */
export function findPartsDamage(stateFolder: string): Failure | undefined {
  try {
    readLabParts(stateFolder)
    return undefined
  } catch (error) {
    if (error instanceof AndamioError) return error.failure
    throw error
  }
}

export async function writeLabParts(cacheFolder: string, stateFolder: string, record: LabParts): Promise<void> {
  const [file, text] = [partsFile(stateFolder), `${JSON.stringify(record, undefined, 2)}\n`]
  if (!existsSync(file) || readFileSync(file, 'utf8') !== text) writeFileAtomically(file, text)
  await keepOnlyParts(cacheFolder, stateFolder, Object.values(record.parts))
}

type Selection = Partial<Pick<LabParts, 'parts' | 'versions'>>

/** Holds the choice of a run. */
interface Chooser {
  readonly inUse: Selection | undefined
  readonly stored: LabParts | undefined
}

/** Providers and the mirror's servers know a lab only by its state folder. */
const choosers = new Map<string, Chooser>()

/** From now on, this process asks `chooser` and not the record, which an update writes only once it has succeeded. */
export function followChoice(stateFolder: string, chooser: Chooser): void {
  choosers.set(stateFolder, chooser)
}

export function selectedParts(stateFolder: string): Selection | undefined {
  const chooser = choosers.get(stateFolder)
  return chooser ? chooser.inUse : readLabParts(stateFolder)
}

/** What the lab had before this run. */
export const storedParts = (stateFolder: string): LabParts | undefined =>
  choosers.get(stateFolder)?.stored ?? readLabParts(stateFolder)

/** The folder of the lab's build of a step, or else of the current one. It may not exist. */
export async function partFolder(cacheFolder: string, stateFolder: string, step: MirrorStep): Promise<string> {
  const parts = selectedParts(stateFolder)?.parts
  return pathOfPart(cacheFolder, parts?.[step.name] ?? (await partOf(cacheFolder, step)))
}
