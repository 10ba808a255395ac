/** Conflicts between resources of one host that show only during a run: across plays, or once a `read` has expanded. */
import type { AnyResource } from '../../resource/resource.ts'
import { pathsOf } from '../../resources/folder-pruned.ts'
import { PlaybookError } from '../ending/playbook-error.ts'
import type { Run } from '../run/run.ts'
import { ContradictionCheck } from './contradictions.ts'
import type { RoleResource } from './role-evaluation.ts'

interface Placed {
  readonly resource: AnyResource
  /** The `read` that it is within. */
  readonly parent: AnyResource | undefined
}

const byRun = new WeakMap<Run, Map<string, Declarations>>()

export function declarationsOn(run: Run, host: string): Declarations {
  const byHost = byRun.get(run) ?? new Map<string, Declarations>()
  const declarations = byHost.get(host) ?? new Declarations(run, host)
  byRun.set(run, byHost.set(host, declarations))
  return declarations
}

class Declarations {
  readonly contradictions: ContradictionCheck
  readonly #run: Run
  /** Of commands with `freshAfter`, by role and id. */
  readonly #definitions = new Map<string, string>()
  readonly #pruning: Placed[] = []
  readonly #withinReads: Placed[] = []

  constructor(run: Run, host: string) {
    this.contradictions = new ContradictionCheck(run, host)
    this.#run = run
  }

  add({ role, resource }: RoleResource, parent: AnyResource | undefined): void {
    if (resource.kind === 'command' && resource.watches && !resource.attempt) this.#reportSharedRecord(role, resource)
    const placed = { resource, parent }
    if (resource.prunes) {
      for (const other of this.#withinReads) refusePruned(placed, other)
      this.#pruning.push(placed)
    } else if (parent) {
      for (const folder of this.#pruning) refusePruned(folder, placed)
      this.#withinReads.push(placed)
    }
  }

  /** Only warns: a playbook may mean to install one version and then another. */
  #reportSharedRecord(role: string, { id, wish }: AnyResource): void {
    const [key, definition] = [`${role}\0${id}`, JSON.stringify(wish)]
    const text = `The role ${role} has two commands with the id "${id}", so both run every time. Give each its own id.`
    const differs = (this.#definitions.get(key) ?? definition) !== definition
    if (differs) this.#run.ending.remind(text)
    this.#definitions.set(key, definition)
  }
}

/** A pruned folder cannot see into another `read`, and would delete its paths in every run. */
function refusePruned(folder: Placed, { resource, parent }: Placed): void {
  const [path = ''] = pathsOf(resource)
  if (parent === folder.parent || !folder.resource.prunes?.(path)) return
  throw new PlaybookError(
    `${path} is declared within a read, so the prune of ${folder.resource.id} would remove it`,
    "List it in that folder's option keep.",
    resource,
  )
}
