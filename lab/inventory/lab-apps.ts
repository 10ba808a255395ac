import { usageError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { inventoryView } from '../../engine/play/roles/role.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import type { Output } from '../../engine/report/failures.ts'
import { didYouMean } from '../../engine/suggest.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { desiredVersion } from '../../kube/source.ts'
import type { AnySystem } from '../../kube/systems/system.ts'
import { labObjects } from '../../roles/manifests/role.ts'
import type { App } from '../apps/read/app.ts'
import { validateTests } from '../apps/read/test-forms.ts'
import { systems } from './lab-systems.ts'
import { recordedView } from './recorded-view.ts'
import * as roles from './roles.ts'
import { ingress } from './systems.ts'

/** Apps share one namespace with systems, the keys under `vars:`, and template values. */
export const isReservedName = (name: string): boolean =>
  [...systems, ...Object.values(roles)].some(known => known.name === name) ||
  ['upstream', 'workers', 'storage', 'image'].includes(name)

/** Together with the lab's name, an app's name must fit into a Kubernetes label. */
const appName = /^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$/

/** Checks of `apps` beyond its schema. */
export function validateApps({ apps = {} }: LabHosts, refuse: ReportInventoryProblem): void {
  validateTests(apps, refuse)
  for (const [name, entry] of Object.entries(apps)) {
    const path = ['apps', name]
    if (!appName.test(name))
      refuse(path, 'is not a valid name', 'use up to 40 lower-case letters, digits and dashes, with a letter first')
    if (isReservedName(name)) refuse(path, 'is a name reserved by andamio', `call the app ${name}-app`)
    if (!entry.folder && !entry.manifests && !entry.chart)
      refuse(path, 'names nothing to deploy', 'give `folder`, `manifests` or `chart`')
  }
}

export const appliesManifests = (steps: readonly Step[]): boolean =>
  steps.some(step => step.roles.some(({ name }) => name === roles.manifests.name))

/** Reads the inventory's apps, if the playbook needs them. Input errors are collected in each app's `mistakes`. */
export async function loadApps(
  lab: LabHosts,
  playbook: { readonly ignoresApps?: boolean; readonly steps: readonly Step[] },
  known: readonly AnySystem[],
  stderr: Output,
  gatewayApi?: string,
): Promise<readonly App[]> {
  if (!lab.apps || (playbook.ignoresApps && !appliesManifests(playbook.steps))) return []
  const { readApps } = await import('../apps/read/app.ts')
  const kubernetesVersion = desiredVersion(recordedView(lab))
  gatewayApi ??= inventoryView(lab, sharedTarget).varsOf(ingress).gatewayApi
  const [storage = ''] = lab.groups.get('storage') ?? []
  const exportPath = inventoryView(lab, storage).varsOf(roles.nfsServer).path
  const apps = await readApps({ ...lab, kubernetesVersion, gatewayApi, exportPath }, message =>
    stderr.write(`${message}\n`),
  )
  const names = [...known.map(({ name }) => name), ...Object.keys(lab.apps)]
  return apps.map(app => {
    const { name, requires = [] } = app.system
    const refuse = (message: string, next: string) =>
      app.mistakes.push({ code: 'app-invalid', message, place: app.place, next })
    if (known.some(system => system.name === name)) refuse(`There is a system ${name} already`, 'Rename the app.')
    for (const unknown of requires.filter(required => !names.includes(required)))
      refuse(`The app requires ${unknown}, which does not exist`, didYouMean(unknown, names, 'there are'))
    return { ...app, system: { ...app.system, requires: requires.filter(required => names.includes(required)) } }
  })
}

export function findApp(name: string, apps: readonly App[], inventory: string): App {
  const names = apps.map(({ system }) => system.name)
  const app = apps[names.indexOf(name)]
  if (app) return app
  throw usageError({
    code: 'system-unknown',
    message: `The inventory has no app ${name}`,
    place: inventory,
    next: names.length > 0 ? didYouMean(name, names, 'there are') : 'Add it under `apps:` (docs/guides/apps.md).',
  })
}

/** The objects of one app or system, with their namespaces. */
export const objectsOf = (run: Run, system: string): readonly AnyObject[] =>
  labObjects(run.view(sharedTarget)).objects.flatMap(({ object, bundle }) => (bundle.system === system ? [object] : []))
