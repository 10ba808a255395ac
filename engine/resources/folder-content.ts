/** The paths below the top of a `folder`, as one resource. */

import type { HostProbe } from '../resource/probe.ts'
import { type AnyResource, present, type Ref, type Resource } from '../resource/resource.ts'
import { type PathState, readPath } from './path-state.ts'

export type Copy = Resource<PathState>

export type Adapt = (copy: Copy) => Copy

/** A path of the source. A file's resource is made only if it is needed, because a folder may have 100,000. */
export interface Entry {
  readonly ref: Ref
  make(): Copy
  /** True only if its resource would find no difference. */
  matches?(found: PathState | null): boolean
}

/** So few paths are quick to read one by one, and `--verbose` lists them. */
const fewPaths = 200

interface Content {
  readonly path: string
  /** Reads all that the probe of a file does, apart from its path. */
  readonly probe: HostProbe<PathState>
  readonly timeoutSeconds: number
}

export function makeCopy({ path, timeoutSeconds }: Content, entry: Entry): Copy {
  const copy = entry.make()
  // One fragment hashes all files of a play, with the longest timeout of its probes.
  Object.assign(copy.probe, { timeoutSeconds })
  return { ...copy, folder: path }
}

export function contentOf(
  content: Content,
  entries: readonly Entry[],
  adapt: Adapt = copy => copy,
): readonly AnyResource[] {
  const make = (entry: Entry): Copy => adapt(makeCopy(content, entry))
  if (entries.length <= fewPaths) return entries.map(make)
  const { path, probe, timeoutSeconds } = content
  const byPath = new Map(entries.map(entry => [entry.ref.id, entry]))
  const whole: AnyResource = {
    kind: 'folder',
    id: path,
    folder: path,
    parts: {
      refs: new Map(entries.map(({ ref }) => [ref.id, ref])),
      make: id => make(byPath.get(id) as Entry),
    },
    probe: {
      ...probe,
      keys: [...byPath.keys(), ...probe.keys],
      timeoutSeconds,
      parse: (output: string) => present(Object.fromEntries(findDifferences(entries, output))),
    },
    diff: () => [],
    unsure: () => undefined,
    apply: async () => undefined,
  }
  return [whole]
}

const findDifferences = (entries: readonly Entry[], output: string) =>
  entries
    .filter(entry => !entry.matches?.(readPath(output, entry.ref.id)))
    .flatMap(entry => {
      const copy = entry.make()
      const found = (copy.probe as HostProbe<PathState>).parse(output)
      const isInOrder = found.is !== 'unknown' && copy.diff(found, { change: () => false }).length === 0
      return isInOrder ? [] : [[entry.ref.id, found] as const]
    })
