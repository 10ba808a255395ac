import { fileURLToPath } from 'node:url'
import { usageError } from '../../engine/errors.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { Resolved, RoleView, Var } from '../../engine/play/roles/role.ts'
import type { Run } from '../../engine/play/run/run.ts'
import type { Check } from '../../engine/play/steps/checks.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import type { TemplateData } from '../../engine/resources/template.ts'
import { didYouMean } from '../../engine/suggest.ts'
import type { AppImage } from '../../kube/images/context.ts'
import type { ParsedObject } from '../../kube/manifest/read/parsed.ts'

type Vars = Readonly<Record<string, Var>>

/** What a system needs from a lab, given its variables. Everything is optional. */
export interface Use {
  /** Folders in images/ to build and push. */
  readonly images?: readonly string[]
  /** Folders in manifests/, applied in this order. */
  readonly manifests?: readonly string[]
  /** Apps only: the images to build, keyed by their names in the manifests. */
  readonly builds?: Readonly<Record<string, AppImage>>
  /** Apps only: the parsed objects, which are not templates. */
  readonly documents?: readonly ParsedObject[]
  /** Apps only: the default namespace of the objects. */
  readonly namespace?: string
  /** Data for templates of manifests, as `it.NAME.…`; dashed names are in camel case: `it.fileManager`. */
  readonly data?: TemplateData
  /** Created once, kept in the lab's state folder, and available to templates as `it.NAME.credentials.…`. */
  readonly credentials?: CredentialsSpec
  readonly storage?: Storage
  /** Ports that the system listens on at each worker, besides NodePorts, keyed by purpose: `{ HTTPS: 443 }`. */
  readonly opens?: Readonly<Record<string, number>>
  /** Like `opens`, for ports on each control plane; only the nodes use them. */
  readonly opensOnControlPlanes?: Readonly<Record<string, number>>
  /** Why the system cannot work with a provider. `up` builds no new lab there, and warns about an existing one. */
  readonly unsupportedOn?: { readonly ec2?: Failure }
  readonly needs?: {
    /** Number of hosts in the group `workers`. */
    readonly workers?: number
    /** A host in the group `storage`; implied by `storage: { shared }`. */
    readonly storage?: boolean
  }
  /** Effect of `verify --disturb` on users, printed before the prompt. Without it there are no disruptive checks. */
  readonly disturbs?: string
  /** Effect of `demo` on users, printed before the prompt. Without it the system has no demo. */
  readonly shows?: string
  /** For a sample that users replace by their own app: the variables that turn it off, which a conflict advises. */
  readonly turnedOffBy?: string
  /** A warning about the chosen variables: printed at the end of every `up`. */
  readonly warning?: string
  /** How to start using the system, from a node's address or with a command for this lab: printed at the end of `up`. */
  next?(node: string, commandFor: (playbook: string, ...args: string[]) => string): string | undefined
}

export interface CredentialsSpec {
  /** DNS names of one certificate, signed by the lab's CA; none for a system that needs tokens only. */
  readonly certificate: readonly string[]
  /** Names of random tokens. Clients on this machine get the one called `client`, with the CA certificate. */
  readonly tokens: readonly string[]
}

/** Storage of the system's data: a folder of the NFS export, or one on the disk of the first or of each worker. */
export type Storage = { readonly shared: string } | { readonly firstWorker: string } | { readonly eachWorker: string }

/** A role's view, plus the systems of this lab that require this one. */
export interface SystemView extends RoleView {
  readonly requiredBy: readonly string[]
}

/** Context of a system's checks. */
export interface CheckedLab<V extends Vars = Vars> {
  readonly run: Run
  readonly vars: Resolved<V>
  /** Keeps what was created on the lab: `demo --keep`. */
  readonly keep: boolean
  /** Ids of the only checks that will run: `verify --id`. */
  readonly ids?: readonly string[] | undefined
  /** Called after the last check, whatever the results. */
  atEnd(work: () => Promise<void>): void
}

export interface Access {
  /** For a lab that has the system. */
  grant(view: RoleView): readonly AnyResource[]
  /** Revokes the access after the system or its lab is removed. */
  revoke(lab: string): readonly AnyResource[]
}

/** A check of a system may have no id: it then gets `NAME-1`, `NAME-2`, in order. */
export type SystemCheck = Omit<Check, 'id'> & { readonly id?: string }
type Checks<V extends Vars> = (lab: CheckedLab<V>) => readonly SystemCheck[] | Promise<readonly SystemCheck[]>

/** Something that runs on a lab. */
export interface System<V extends Vars = Vars> {
  /** `[a-z][a-z0-9-]*`: its key under `vars:`, and its name in the lab's folders. */
  readonly name: string
  readonly summary: string
  /** Defaults, which also define the types, as in a role. */
  readonly vars: V
  /** Names of systems that are installed before it. */
  readonly requires?: readonly string[]
  /** The system's data folders on the nodes. They outlive it, so a backup saves them even while it is disabled. */
  readonly dataFolders?: readonly string[]
  /**
   * Returns the system's needs; undefined if the lab does not have it. Throws a usage error for an invalid variable.
   */
  use(vars: Resolved<V>, view: SystemView): Use | undefined
  /** A cheap health request that `up` and `status` send through each node. Stores nothing, and throws if it fails. */
  readonly request?: (run: Run, node: string) => Promise<void>
  /** Checks of `verify`. */
  readonly checks?: Checks<V>
  /** Disruptive checks that `verify --disturb` adds. */
  readonly disruptiveChecks?: Checks<V>
  /** Scenes of `demo`. */
  readonly demo?: Checks<V>
  /** What the system's users need on this machine, besides the file with the token `client`. */
  readonly access?: Access
  /** Folder with its images/ and manifests/; defaults to andamio's. */
  readonly folder?: URL
}

// biome-ignore lint/suspicious/noExplicitAny: one list has systems with different variables.
export type AnySystem = System<any>

export const defineSystem = <const V extends Vars>(system: System<V>): System<V> => system

/** The types require every field, so that a new one cannot be forgotten here. */
const systemFields: Record<keyof System, true> = {
  name: true,
  summary: true,
  vars: true,
  requires: true,
  use: true,
  folder: true,
  request: true,
  checks: true,
  disruptiveChecks: true,
  demo: true,
  access: true,
  dataFolders: true,
}
const useFields: Record<keyof Use, true> = {
  images: true,
  manifests: true,
  data: true,
  credentials: true,
  storage: true,
  opens: true,
  needs: true,
  disturbs: true,
  shows: true,
  next: true,
  builds: true,
  documents: true,
  namespace: true,
  opensOnControlPlanes: true,
  unsupportedOn: true,
  warning: true,
  turnedOffBy: true,
}
const needsFields: Record<keyof NonNullable<Use['needs']>, true> = { workers: true, storage: true }

/** Throws `system-invalid` for a field that does not exist: a misspelled one would be ignored silently. */
export const assertKnownFields = (system: AnySystem): void => validateFields(system.name, '', system, systemFields)

function validateFields(name: string, where: string, given: object, fields: object): void {
  const unknown = Object.keys(given).find(field => !Object.hasOwn(fields, field))
  if (unknown === undefined) return
  throw usageError({
    code: 'system-invalid',
    message: `The system ${name} has an unknown field ${unknown}${where}`,
    place: `system ${name}`,
    next: didYouMean(unknown, Object.keys(fields), 'there are'),
  })
}

/** The systems that a lab may have. */
export const systemsFact = defineFact<readonly AnySystem[]>('systems')

/** The value of `up --app`. */
export const selectedAppFact = defineFact<string>('selected app')

/** The only system whose images and objects this run builds, applies and prunes; undefined without `up --app`. */
export const selectedApp = (view: RoleView): string | undefined => view.lab.fact(selectedAppFact).value

export interface UsedSystem {
  readonly system: AnySystem
  readonly use: Use
}

/** Systems that this lab has, each after those that it requires. */
export const systemsOf = (view: RoleView): readonly UsedSystem[] =>
  usedSystems(view.lab.fact(systemsFact).value ?? [], view)

/** The images that a system builds, by their names in its manifests. */
export const buildsOf = (view: RoleView, name: string): NonNullable<Use['builds']> =>
  systemsOf(view).find(({ system }) => system.name === name)?.use.builds ?? {}

/**
 * Throws `system-invalid` if a required system is unknown or disabled in vars, or the requirements form a cycle.
 */
export function usedSystems(known: readonly AnySystem[], view: RoleView): readonly UsedSystem[] {
  const byName = new Map(known.map(system => [system.name, system]))
  const requiredBy = new Map<string, string[]>()
  const useOf = (system: AnySystem): Use | undefined => {
    const use = system.use(view.varsOf(system), { ...view, requiredBy: requiredBy.get(system.name) ?? [] })
    validateFields(system.name, ' in what `use` returns', use ?? {}, useFields)
    validateFields(system.name, ' in `needs`', use?.needs ?? {}, needsFields)
    return use
  }
  const enabled = known.filter(system => useOf(system) !== undefined)
  const ordered: AnySystem[] = []
  const add = (system: AnySystem, ancestors: readonly string[]): void => {
    const path = [...ancestors, system.name]
    if (ancestors.includes(system.name)) throw invalid(`Systems require each other: ${path.join(' -> ')}`)
    if (ordered.includes(system)) return
    for (const name of system.requires ?? []) {
      const required = byName.get(name)
      if (!required) throw invalid(`The system ${system.name} requires ${name}, which does not exist`)
      requiredBy.set(name, [...new Set([...(requiredBy.get(name) ?? []), system.name])])
      add(required, path)
    }
    ordered.push(system)
  }
  for (const system of enabled) add(system, [])
  return ordered.map(system => {
    const use = useOf(system)
    if (use) return { system, use }
    const dependents = requiredBy.get(system.name)?.join(' and ')
    throw invalid(`${dependents} requires the system ${system.name}, which is disabled in vars`, system.name)
  })
}

const invalid = (message: string, name?: string) =>
  usageError({
    code: 'system-invalid',
    message,
    place: name === undefined ? 'systems' : `vars: { ${name}: { ... } }`,
    next: 'Correct `requires` of the system, or the variables of the required system.',
  })

/** `it.fileManager` for the system file-manager. */
export const dataName = (name: string): string => name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())

/** Folder of the system's own images or manifests; undefined for a built-in system. */
export const ownFolder = ({ folder }: AnySystem, kind: 'images' | 'manifests', name: string): string | undefined =>
  folder && fileURLToPath(new URL(`${kind}/${name}`, folder))
