import fileManager from '../../course/systems/file-manager/system.ts'
import type { Fact } from '../../engine/play/roles/fact.ts'
import { type AnyRole, type RoleView, resolveVars } from '../../engine/play/roles/role.ts'
import type { Json } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import { type AnyResource, absent, flatResources } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { secretDigest } from '../../engine/shell/secret.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import probe from '../../systems/probe/system.ts'

/** A lab of five hosts for tests, some perhaps without an address yet, with facts of earlier steps. */
export interface LabFixture {
  readonly host: string
  readonly facts?: Readonly<Record<string, unknown>>
  readonly vars?: Readonly<Record<string, Json>>
  /** Variables of other roles, by name. */
  readonly others?: Readonly<Record<string, Readonly<Record<string, Json>>>>
  /** Hosts that do not exist yet. */
  readonly absentHosts?: readonly string[]
}

const groups: Readonly<Record<string, readonly string[]>> = {
  all: ['cp', 'worker1', 'worker2', 'worker3', 'nfs'],
  cluster: ['cp', 'worker1', 'worker2', 'worker3'],
  'control-plane': ['cp'],
  workers: ['worker1', 'worker2', 'worker3'],
  storage: ['nfs'],
  registry: ['nfs'],
}
const hosts = groups.all ?? []

export function viewOf({ host, facts = {}, absentHosts = [], others = {} }: LabFixture): RoleView {
  const address = (name: string) => (absentHosts.includes(name) ? undefined : `10.55.0.${11 + hosts.indexOf(name)}`)
  const allFacts: Readonly<Record<string, unknown>> = { [systemsFact]: [probe, fileManager], ...facts }
  const view: RoleView = {
    host,
    groups: Object.keys(groups).filter(group => groups[group]?.includes(host)),
    facts: new Late<never>(`facts of ${host}`, () => undefined),
    asked: { limited: false, takeOver: false, pruneData: false },
    lab: {
      name: 'demo',
      source: 'mirror',
      hostsOf: group => groups[group] ?? [],
      firstSelected: group => groups[group]?.[0],
      addressOf: name => new Late(`address of ${name}`, () => address(name)),
      publicAddressOf: name => new Late(`public address of ${name}`, () => address(name)),
      clientAddressOf: name => new Late(`address of ${name} for clients`, () => address(name)),
      varsOf: (_, role) => view.varsOf(role),
      fact: <T>(name: Fact<T>) => new Late(name, () => allFacts[name] as T | undefined),
    },
    varsOf: role => resolveVars(role, others[role.name] ?? {}, view),
  }
  return view
}

export function resourcesOf(role: AnyRole, fixture: LabFixture): readonly AnyResource[] {
  const view = viewOf(fixture)
  const vars = resolveVars(role, fixture.vars ?? {}, view)
  return [...(role.sources?.(vars, view) ?? []), ...flatResources(role.resources(vars, view), role.name)]
}

/** `kind id` of each resource, in order. */
export const names = (resources: readonly AnyResource[]): readonly string[] =>
  resources.map(({ kind, id }) => `${kind} ${id}`)

/** Changes, by attribute, that a resource would make on an empty host. */
export function changesOnEmptyHost(resources: readonly AnyResource[], name: string): Readonly<Record<string, unknown>> {
  const resource = resources.find(({ kind, id }) => `${kind} ${id}` === name)
  if (!resource) throw new Error(`no ${name} among ${names(resources).join(', ')}`)
  const changes = resource.diff(absent, { change: () => false })
  return Object.fromEntries(changes.map(({ attribute, after }) => [attribute, after]))
}

/** Value in reports for a file with this text: its hash. */
export const contentHash = (text: string): string => sha256(text)

/** Like `contentHash`, for a secret text, whose plain hash is never reported. */
export const secretContentHash = (text: string): string => secretDigest(sha256(text))
