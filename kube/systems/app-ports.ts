/** What apps have beyond other systems. A system cannot find it with `systemsOf`, which would call its own `use`. */
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { PublicName } from '../images/published.ts'
import type { Replacements } from '../manifest/replacements.ts'
import { type AnySystem, systemsFact } from './system.ts'

export type AppSystem = AnySystem & {
  readonly nodePorts?: readonly number[]
  readonly replacements?: Replacements
  /** The keys of its entry's `replace`, which need no advice. */
  readonly knownTexts?: readonly string[]
  /** The keys of the builds to publish, each with a name. */
  readonly publications?: readonly (readonly [key: string, name: PublicName])[]
  /** The folders of the export that its volumes name. */
  readonly nfsFolders?: readonly string[]
  readonly filledFolders?: readonly FilledFolder[]
}

/** The folder of a volume on a node, which starts as a copy of a folder or a file on this machine. */
export interface FilledFolder {
  readonly host: string
  readonly path: string
  readonly from: string
  /** Whether it gets later edits too. A database's files cannot be merged. */
  readonly isSynced: boolean
}

/** `port`, or the next higher one that neither an app nor `reserved` has. */
export function yieldNodePort(view: RoleView, port: number, reserved: readonly number[] = []): number {
  const systems: readonly AppSystem[] = view.lab.fact(systemsFact).value ?? []
  const wanted = systems.flatMap(({ nodePorts = [] }) => nodePorts)
  if (!wanted.includes(port)) return port
  let free = port
  while (wanted.includes(free) || reserved.includes(free)) free++
  return free
}
