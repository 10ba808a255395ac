/** What the plan says about objects that are applied as they are, but may not be what their author expects. */
import { isExample } from '../../../engine/archive/secret-files.ts'
import { refOf, showRef } from '../../../kube/api/objects.ts'
import { type ParsedObject, showPath } from '../../../kube/manifest/read/parsed.ts'
import type { Findings } from './project.ts'

/** On a workload: the path at which Compose mounts Docker's socket, which no node has. */
export const socketAnnotation = 'andamio.dev/docker-socket'

export function addRemarks(documents: readonly ParsedObject[], { notes, warnings }: Findings): void {
  for (const { object, file, place } of documents) {
    const socket = object.metadata.annotations?.[socketAnnotation]
    if (socket)
      warnings.push(
        `${place}: ${showRef(refOf(object))} lacks Docker's socket at ${socket}, unlike in Compose. If its program needs none, remove the annotation ${socketAnnotation}`,
      )
    if (object.kind === 'Secret' && isExample(file))
      notes.push(`applies ${showRef(refOf(object))} from the example ${showPath(file)}, with any placeholders in it`)
  }
}
