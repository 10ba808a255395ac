import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { toFileSystemError } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { inventoryView } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Failure, UnsentNotice } from '../../../engine/report/events.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { type Note, toParseFailure } from '../../../kube/manifest/read/parsed.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { desiredVersion } from '../../../kube/source.ts'
import { buildFor, systemImages } from '../../../kube/systems/images.ts'
import { type AnySystem, systemsFact, systemsOf } from '../../../kube/systems/system.ts'
import { platformOf } from '../../../roles/images/role.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { systems } from '../../inventory/lab-systems.ts'
import { recordedView } from '../../inventory/recorded-view.ts'
import * as roles from '../../inventory/roles.ts'
import type { App } from '../read/app.ts'
import type { BuildOf } from '../read/dockerfile.ts'
import { checkBuildSettings } from './build-settings.ts'
import { describeApps } from './descriptions.ts'
import type { Finding } from './finding.ts'
import { findForeignCpus } from './foreign-cpus.ts'
import { findIdleSettings } from './idle-settings.ts'
import { listImageUses } from './image-origins.ts'
import { lint } from './object-checks.ts'
import { describeConflict, describeNetwork, findConflicts, listAddressUses } from './old-addresses.ts'
import { reportFindings, reportLate, throwFileErrors } from './reporter.ts'
import { findClusterObjects } from './reserved-objects.ts'
import { planNodes } from './resource-requests.ts'
import { findWithheldIngresses } from './services.ts'

interface Files {
  readonly lab: LabHosts
  readonly apps: readonly App[]
  /** All systems, including the apps. */
  readonly known: readonly AnySystem[]
  /** The app of `up --app`, which need not hash the sources of other apps. */
  readonly app: string | undefined
}

/**
 * Validates the manifests and Dockerfiles before any prompt or connection, and throws one error with all mistakes and
 * warnings. Otherwise returns the steps that report the findings: at the start of the run, and before it applies them.
 */
export function checkFiles(
  files: Files,
  onlyRoles?: readonly string[],
): Record<'first' | 'beforeApply', readonly Step[]> {
  const { lab, apps } = files
  const [controlPlane = ''] = lab.groups.get(controlPlaneGroup) ?? []
  const isLeftOut = onlyRoles?.includes(roles.manifests.name) === false || !lab.selected.includes(controlPlane)
  const { catalog, mistakes = [] } = isLeftOut ? {} : checkSystems(files)
  const findings = catalog ? lintOwnObjects(catalog, files) : []
  const selected = apps.filter(({ system }) => !files.app || system.name === files.app)
  const idle = selected.flatMap(app => findIdleSettings(app, lab.file, apps))
  const all = [...apps.flatMap(app => app.mistakes), ...idle, ...mistakes]
  const warnings = listWarnings(selected, lab, catalog?.notes ?? [])
  const unbuilt = new Map(
    selected.flatMap(({ system, unbuilt }) =>
      [...unbuilt].map(
        ([image, { warning, fix }]) => [image, { advice: toAdvice(`${system.name}: ${warning}`), fix }] as const,
      ),
    ),
  )
  if (all.length > 0)
    throwFileErrors(all, findings, [...[...unbuilt.values()].map(({ advice }) => advice), ...warnings])
  const declared = catalog?.objects ?? []
  const appObjects = declared.filter(({ bundle }) => selected.some(({ system }) => system.name === bundle.system))
  const images = listImageUses(appObjects, buildsOf(apps), lab)
  const objects = declared.map(({ object }) => object)
  const { first, beforeApply } = reportFindings(findings, objects, images, unbuilt, run =>
    findForeignCpus(run, appObjects, buildsOf(apps)),
  )
  const descriptions = describeApps(selected, images)
  return {
    first: [descriptions.print, reportWarnings(warnings), first],
    beforeApply: [beforeApply, ...checkTraefik(appObjects, apps), descriptions.record],
  }
}

/** The findings on the apps' objects, without the time that it takes to hash their build contexts. */
export function lintApps(lab: LabHosts, apps: readonly App[]): readonly Finding[] {
  const known = [...systems, ...apps.map(({ system }) => system)]
  return lintOwnObjects(labObjects(inventoryView(lab, 'lab', { [systemsFact]: known })), {
    lab,
    apps,
    known,
    app: undefined,
  })
}

/** The shipped systems are skipped to save time: their tests lint them. */
function lintOwnObjects(catalog: Catalog, { lab, apps, known, app }: Files): readonly Finding[] {
  const names = app ? [app] : known.filter(system => !systems.includes(system)).map(({ name }) => name)
  const own = catalog.objects.filter(({ bundle }) => names.includes(bundle.system ?? ''))
  const kubernetesVersion = desiredVersion(recordedView(lab))
  const appNames = Object.keys(lab.apps ?? {})
  const findings = lint(catalog, own, {
    kubernetesVersion,
    nodes: planNodes(lab.hosts),
    apps: appNames,
    ...describeNetwork(lab),
    buildOf: buildsOf(apps),
    knownTexts: apps.flatMap(({ system }) => system.knownTexts ?? []),
    outsideNetworks: lab.hosts.flatMap(({ vars }) => stringsAt(vars, `${roles.serviceNetwork.name}.except`)),
  })
  const withheld = findWithheldIngresses(own.filter(declared => isWithheldOnAnyLab(declared, apps)))
  return [...findings, ...withheld, ...findClusterObjects(catalog, own, appNames)]
}

const isWithheldOnAnyLab = ({ place, ref }: Declared, apps: readonly App[]): boolean =>
  apps.some(({ documents }) =>
    documents.some(
      each => each.place === place && each.object.metadata.name === ref.name && findWithheldReason(each.object),
    ),
  )

/** Which Traefik a lab gets is known only once its parts are chosen. Until then, the catalog assumes the old one. */
function checkTraefik(objects: readonly Declared[], apps: readonly App[]): readonly Step[] {
  const ids = objects
    .filter(declared => findWithheldReason(declared.object) && !isWithheldOnAnyLab(declared, apps))
    .map(({ id }) => id)
  const find = (run: Run) =>
    findWithheldIngresses(labObjects(run.view(sharedTarget)).objects.filter(({ id }) => ids.includes(id)))
  return ids.length > 0 ? [reportLate("Check the Ingress objects against the lab's Traefik", find)] : []
}

const buildsOf =
  (apps: readonly App[]): BuildOf =>
  ({ bundle }, image) => {
    const { builds = {} } = apps.find(({ system }) => system.name === bundle.system) ?? {}
    return buildFor(image, builds)
  }

function checkSystems({ lab, known, app }: Files): {
  readonly catalog?: Catalog
  readonly mistakes?: readonly Failure[]
} {
  const view = inventoryView(lab, 'lab', { [systemsFact]: known })
  const used = systemsOf(view)
  const imageMistakes = used.flatMap(({ system }) => {
    try {
      if (app ? system.name === app : !systems.includes(system)) systemImages(used, platformOf(view), system.name)
      return []
    } catch (error) {
      return toParseFailure(toFileSystemError(error) ?? error).mistakes
    }
  })
  const catalog = labObjects(view)
  return { catalog, mistakes: [...catalog.mistakes, ...imageMistakes] }
}

function checkEntry(app: App, lab: LabHosts): readonly string[] {
  const { documents, entry } = app
  // The objects have got the commands and variables of their images in which `replace` finds a key.
  const uses = entry.replace ? listAddressUses(documents, () => undefined, describeNetwork(lab)) : []
  return [
    ...checkBuildSettings(app),
    ...app.warnings,
    ...findConflicts(uses, entry.replace ?? {}).map(describeConflict),
  ]
}

const listWarnings = (apps: readonly App[], lab: LabHosts, notes: readonly Note[]): readonly UnsentNotice[] =>
  [
    ...apps.flatMap(app => [...new Set(checkEntry(app, lab))].map(text => `${app.system.name}: ${text}`)),
    ...notes.map(({ place, message }) => `${place}: ${message}`),
  ].map(toAdvice)

const toAdvice = (text: string): UnsentNotice => ({ type: 'notice', level: 'warning', finding: 'advice', text })

const reportWarnings = (warnings: readonly UnsentNotice[]): Step =>
  defineStep({
    title: "Check the apps' entries",
    async perform(run) {
      for (const warning of warnings) run.emit(warning)
    },
  })
