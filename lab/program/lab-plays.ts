// The plays that build a lab: those of playbooks/up.mjs, with the changes that a user's playbook asks for.
import { PlaybookError } from '../../engine/play/ending/playbook-error.ts'
import { inOrder, type PlayOptions, type parallel, play, readingAhead } from '../../engine/play/plays/play.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { AnyRole } from '../../engine/play/roles/role.ts'
import { askToSpend, offerSetup } from '../../engine/play/steps/confirm.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { didYouMean } from '../../engine/suggest.ts'
import type { cluster } from '../../kube/api/cluster.ts'
import type { registry } from '../../kube/registry/target.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import * as shippedRoles from '../inventory/roles.ts'
import type { thisMachine } from '../steps/access/credentials.ts'
import { prepareForKubeadm } from '../steps/cluster/manual-cluster.ts'
import { storeProtection } from '../steps/hosts/protect.ts'
import { askToRetire, retire } from '../steps/hosts/retire.ts'
import { mirror } from '../steps/sources/mirror.ts'
import { createStages, flatten, isForApp, type StageContext, type Stages, type StepList, takesAll } from './stages.ts'

type Roles = typeof shippedRoles

/** The words that up.mjs uses. */
interface PlayWords {
  readonly play: typeof play
  readonly parallel: typeof parallel
  readonly inOrder: typeof inOrder
  readonly readingAhead: typeof readingAhead
  readonly roles: Roles
  readonly cluster: typeof cluster
  readonly registry: typeof registry
  readonly thisMachine: typeof thisMachine
}

export type Plays = (words: PlayWords & { readonly stages: Stages }) => StepList

/** What a playbook changes in the plays of `up`. */
export interface Changes {
  /** Steps that come before a shipped play, by the title of that play. */
  readonly before?: Readonly<Record<string, Step | StepList>>
  /** Steps that come after a shipped play, by the title of that play. */
  readonly after?: Readonly<Record<string, Step | StepList>>
  /** Roles that are played in place of the shipped ones, by their keys in `words.roles`. */
  readonly roles?: Readonly<Partial<Record<keyof Roles, AnyRole>>>
}

export type LabPlaysContext = Omit<StageContext, 'mayOverlap'>

export const shippedPlaybook = new URL('../../playbooks/up.mjs', import.meta.url)

/** With this query, up.mjs does not run as a program. A user may edit it, so it is no part of the bundle. */
export const importShippedPlays = async (): Promise<Plays> => (await import(`${shippedPlaybook}?plays`)).default

/** The word `play` for a job. `up --app` plays only the roles that build and apply the app. */
export const playFor =
  ({ job, deployment }: LabPlaysContext): typeof play =>
  (title, options) => {
    const step = play(title, options)
    const has = ({ name }: AnyRole): boolean => step.roles.some(role => role.name === name)
    const selected = isForApp(job) ? selectAppRoles(title, options) : step
    if (has(shippedRoles.manifests)) return deployment.applying(selected)
    return has(shippedRoles.images) ? deployment.building(selected) : selected
  }

function selectAppRoles(title: string, options: PlayOptions): Step {
  const names = [shippedRoles.images.name, shippedRoles.manifests.name]
  const roles = options.roles.filter(({ name }) => names.includes(name))
  return roles.length > 0 ? play(title, { ...options, roles } as PlayOptions) : inOrder()
}

export function listLabPlays(
  shipped: Plays,
  context: LabPlaysContext,
  words: PlayWords,
  changes: Changes = {},
): readonly Step[] {
  const { job, ownRoles } = context
  const { before = {}, after = {}, roles: replaced = {}, ...others } = changes
  refuseUnknown('option', Object.keys(others), ['before', 'after', 'roles'])
  refuseUnknown('role', Object.keys(replaced), Object.keys(shippedRoles))
  for (const [key, { name }] of Object.entries(shippedRoles))
    if (key in replaced) requireName(name, key, replaced[key as keyof Roles])

  const anchors = [...Object.keys(before), ...Object.keys(after)]
  const titles: string[] = []
  const changed: Parameters<Plays>[0] = {
    ...words,
    roles: Object.keys(replaced).length > 0 ? ({ ...words.roles, ...replaced } as Roles) : words.roles,
    stages: createStages({ ...context, mayOverlap: anchors.length === 0 }),
    // One app needs only two plays, and the second depends on the first.
    readingAhead: isForApp(job) ? (...steps) => steps.flat() : readingAhead,
    play(title, options) {
      titles.push(title)
      const step = words.play(title, options)
      return anchors.includes(title) ? inOrder(flatten([before[title], step, after[title]])) : step
    },
  }
  // The inventory's validation refuses `--app` and a restore if `up` builds no cluster.
  function list(): StepList {
    if (takesAll(job) && ownRoles.isClusterManual) return prepareForKubeadm(ownRoles, changed)
    return takesAll(job) && !ownRoles.hasCluster ? configureHosts(ownRoles) : shipped(changed)
  }
  const steps = flatten(list())
  refuseUnknown('play', anchors, titles)
  return steps
}

/** For an inventory with `roles:` and no cluster. */
const configureHosts = (ownRoles: OwnRoles): StepList => [
  storeProtection(),
  askToRetire(),
  askToSpend(),
  offerSetup(),
  mirror(),
  hosts(),
  ownRoles.plays('Apply your roles', 'before-cluster', 'after-cluster'),
  retire(),
]

function refuseUnknown(what: string, given: readonly string[], known: readonly string[]): void {
  const unknown = given.find(name => !known.includes(name))
  if (unknown === undefined) return
  const next = known.length > 0 ? didYouMean(unknown, known, 'there are') : 'A lab without a cluster has none.'
  throw new PlaybookError(`labPlays has no ${what} ${JSON.stringify(unknown)}`, next)
}

/** Other roles, `--only` and the inventory's variables refer to a role by its name. */
function requireName(name: string, key: string, role: AnyRole | undefined): void {
  if (role?.name !== name)
    throw new PlaybookError(
      `the role in place of ${key} must have its name, ${name}`,
      `Write defineRole({ ...roles.${key}, resources }).`,
    )
}
