import { AndamioError, usageError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { loadInventory } from '../../engine/inventory/load.ts'
import { parseOverride, refuseUnknownRoles } from '../../engine/inventory/overrides.ts'
import type { VarsOptions } from '../../engine/inventory/variables.ts'
import type { Options, OptionsFor } from '../../engine/play/arguments/options.ts'
import type { RunTraits } from '../../engine/play/context.ts'
import { PlaybookError, playbookFailure } from '../../engine/play/ending/playbook-error.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { AnyRole } from '../../engine/play/roles/role.ts'
import { etcdGroup } from '../../kube/control-plane/etcd.ts'
import { assertNoMistakes } from '../../kube/manifest/read/parsed.ts'
import type { AnySystem } from '../../kube/systems/system.ts'
import { upstreamVars } from '../../kube/upstream.ts'
import { maskPasswords } from '../../kube/upstream-access.ts'
import { versions } from '../../kube/versions.ts'
import { images } from '../../roles/images/role.ts'
import { checkFiles } from '../apps/check/plan-checks.ts'
import { Deployment } from '../apps/deploy/deployment.ts'
import { keepOwnGatewayApi } from '../apps/deploy/own-gateway-api.ts'
import { prebuildSteps } from '../apps/deploy/prebuild.ts'
import { withSyncedFiles } from '../apps/deploy/synced-files.ts'
import type { LabContext, Mode, ProgramEnvironment } from '../commands/command.ts'
import { builtinFolder } from '../identity/builtin-inventories.ts'
import { createsHosts } from '../identity/locate.ts'
import { appliesManifests, findApp, loadApps } from '../inventory/lab-apps.ts'
import { loadSystems, systems } from '../inventory/lab-systems.ts'
import { inventoryValidator, supportWarnings } from '../inventory/lab-validation.ts'
import { builtInNames, loadOwnRoles } from '../inventory/own-roles.ts'
import { providers } from '../inventory/providers.ts'
import * as shippedRoles from '../inventory/roles.ts'
import { decryptVars } from '../inventory/secret-vars.ts'
import { listSteps, selectSteps } from './lab-playbook.ts'
import { flatten, isForApp, type StepList } from './stages.ts'
import type { Steps } from './steps.ts'
import { refuseUnknownGroups, refuseUnknownTakeOver, selectRoles, splitNames } from './validation.ts'
import * as vocabulary from './vocabulary.ts'

/** Groups that the lab's roles use. */
const labGroups = ['control-plane', 'workers', 'cluster', 'storage', 'registry', 'builder']

/** Only the version of Kubernetes is a variable. */
const setElsewhere = {
  containerd: { version: `it is fixed: ${versions.containerd.version}, in kube/versions.ts` },
}

export interface LoadedLab {
  readonly lab: LabHosts
  readonly steps: readonly Step[]
  /** What a run that only reads must find out before it uses the apps. */
  readonly prelude: readonly Step[]
  readonly traits: RunTraits
  /** The shipped systems, the inventory's own systems, and its apps. */
  readonly systems: readonly AnySystem[]
  readonly hasCluster: boolean
  /** The value of `--app`. */
  readonly app: string | undefined
  /** Under `--watch`: no object has been removed from the app since it was last pruned. */
  readonly isPruned: boolean | undefined
  /** Undefined if the lab's own roles are all played. */
  readonly onlyRoles: readonly string[] | undefined
  readonly warnings: readonly string[]
}

/** One run of a command or playbook. */
export interface Invocation {
  readonly name: string
  readonly about: OptionsFor
  readonly mode: Mode
  readonly options: Options
  readonly io: ProgramEnvironment
}

export type StepsOfRun = (
  lab: LabContext & { stepsOfPlaybook(steps: Steps): Promise<readonly Step[]> },
) => readonly Step[] | Promise<readonly Step[]>

/** `planFile` is the file of `--plan`, which names the inventory. */
export async function loadLab(
  { name, mode, options, io: { stderr } }: Invocation,
  steps: StepsOfRun,
  planFile?: string,
): Promise<LoadedLab> {
  const { app, round, readOnly = false } = mode
  const skipped = splitNames(options.skip)
  const ownRoles = await loadOwnRoles(options.inventory, { cwd: process.cwd(), builtinFolder }, skipped)
  const deployment = new Deployment()
  const context = { name, options, ownRoles, deployment }
  let hasOwnSteps = ownRoles.playbook !== undefined || ownRoles.roles.length > 0
  /** Whether the inventory may be written for plays that this run does not see. */
  let hasUnseenPlays = ownRoles.playbook !== undefined
  /** `status` probes these without performing them. */
  let listed: readonly Step[] = []
  const list = await steps({
    options,
    deployment,
    async stepsFor(job) {
      hasUnseenPlays &&= isForApp(job) || job === 'health'
      listed = await stepsOf(name, () => selectSteps(context, job))
      return listed
    },
    stepsOfPlaybook(own) {
      hasOwnSteps = true
      hasUnseenPlays = false
      return stepsOf(name, () => listSteps(context, own))
    },
  })
  const traits = {
    buildsLab: mode.buildsLab || (createsHosts(list) && !readOnly),
    checksAll: mode.report === 'findings',
  }
  const roles = list.flatMap(step => step.roles)
  const overrides = options.var?.map(parseOverride) ?? []
  const unplayed = Object.values(shippedRoles)
    .map(({ name }) => name)
    .filter(name => !roles.some(role => role.name === name))
  const varsOptions = (known: readonly AnySystem[]) => ({
    ...varsOptionsOf(known, ownRoles.roles, [...listed.flatMap(step => step.roles), ...roles]),
    ...(hasUnseenPlays && { replaceableRoles: unplayed }),
  })
  const inventoryWarnings: string[] = []
  const load = (known: readonly AnySystem[]) => {
    inventoryWarnings.length = 0
    return loadInventory(options.inventory, {
      warn: text => inventoryWarnings.push(text),
      cwd: process.cwd(),
      builtinFolder,
      namedBy: options.isFromVariable ? 'ANDAMIO_INVENTORY' : planFile && `--plan ${planFile}`,
      ...varsOptions(known),
      overrides,
      // Every playbook accepts the lab's groups: `down` has no plays, but reads the same inventories.
      knownGroups: labGroups,
      // Not among the known groups, which would hide a host named etcd.
      playTargets: [...list.flatMap(step => step.groups), etcdGroup],
      anyGroup: hasUnseenPlays || list.every(step => step.groups.length === 0),
      providers,
      needs: inventoryValidator(list, known),
      ...(options.limit === undefined ? {} : { limit: options.limit }),
    })
  }
  const initialLab = await load(systems)
  const declared = [...systems, ...(await loadSystems(initialLab))]
  const apps = await loadApps(initialLab, { ...mode, steps: list }, declared, stderr)
  const known = [...declared, ...apps.map(({ system }) => system)]
  const watched = round && app !== undefined ? findApp(app, apps, initialLab.file) : undefined
  if (watched) round?.watch(() => [initialLab.file, ...watched.listFiles()])
  const isPruned = watched && round?.isPruned(`${initialLab.name} ${watched.objectNames}`)
  // Again, with the variables of systems that the inventory adds.
  const loaded = known.length > systems.length ? await load(known) : initialLab
  const variables = varsOptions(known)
  refuseUnknownRoles(overrides, variables.roleVars)
  const only = selectRoles(options, roles, ownRoles.roles)
  const played = (only ?? roles.map(({ name }) => name)).filter(name => !skipped?.includes(name))
  const lab = await decryptVars(loaded, variables, played)
  maskPasswords(lab)
  refuseUnknownGroups(name, list, lab, labGroups)
  refuseUnknownTakeOver(options.takeOver, lab)
  const deployed = app === undefined ? apps : apps.filter(({ system }) => system.name === app)
  async function readAsWritten(): Promise<readonly AnySystem[]> {
    const written = await loadApps(initialLab, { ...mode, steps: list }, declared, stderr, 'never')
    if (!readOnly) assertNoMistakes(written.flatMap(({ mistakes }) => mistakes))
    return [...declared, ...written.map(({ system }) => system)]
  }
  const gatewayApi = apps.some(app => app.assumesGatewayApi) ? [keepOwnGatewayApi(readOnly, readAsWritten)] : []
  const buildsImages = roles.some(({ name }) => name === images.name)
  const prebuild = buildsImages
    ? prebuildSteps({ lab, apps: deployed, onlyRoles: only, hasOwnSteps, around: round?.whileWriting })
    : []
  if (appliesManifests(list)) {
    const checks = checkFiles({ lab: { ...lab, source: options.source ?? lab.source }, apps, known, app }, only)
    deployment.steps = {
      prepare: [...gatewayApi, ...checks.first, ...prebuild],
      surround: apply => [...checks.beforeApply, ...gatewayApi, ...withSyncedFiles(apply, deployed, round)],
    }
  } else deployment.steps = { ...deployment.steps, prepare: prebuild }
  const readsApps = readOnly && !appliesManifests(list) && list.some(step => !step.offline && !step.anyLab)
  const warnings = [...new Set(inventoryWarnings), ...supportWarnings(lab)]
  return {
    lab,
    steps: list,
    prelude: readsApps ? gatewayApi : [],
    traits,
    systems: known,
    hasCluster: ownRoles.hasCluster,
    app,
    isPruned,
    onlyRoles: only,
    warnings,
  }
}

/** Every playbook knows the variables of all roles: `verify` must accept a variable that only `up` reads. */
function varsOptionsOf(known: readonly AnySystem[], own: readonly AnyRole[], played: readonly AnyRole[]): VarsOptions {
  const all = [...Object.values(vocabulary.roles), ...known, ...own, ...played]
  const isBuiltIn = (name: string) => builtInNames.includes(name) || known.some(system => system.name === name)
  return {
    roleVars: { upstream: upstreamVars, ...Object.fromEntries(all.map(({ name, vars }) => [name, vars])) },
    setElsewhere,
    entryRoles: own.length === 0 ? undefined : own.map(({ name }) => name),
    secretRoles: [...new Set(all.map(({ name }) => name))].filter(name => !isBuiltIn(name)),
  }
}

/** Steps that a playbook performs. A mistake in the playbook is an error (exit 64) that names its line. */
async function stepsOf(name: string, make: () => Promise<StepList>): Promise<readonly Step[]> {
  try {
    const given = await make()
    if (given === undefined)
      throw new PlaybookError(`the playbook ${name} returns no steps`, 'Return a list: [play(...)].')
    const list = flatten([given])
    const invalidIndex = list.findIndex(
      ({ perform, roles, groups }) => !perform || !Array.isArray(roles) || !Array.isArray(groups),
    )
    if (invalidIndex >= 0)
      throw new PlaybookError(`the playbook ${name}: item ${invalidIndex + 1} of its list is not a step`)
    return list
  } catch (error) {
    const mistake = error instanceof AndamioError ? undefined : playbookFailure(error)
    throw mistake ? usageError(mistake) : error
  }
}
