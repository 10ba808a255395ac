// Keeps a lab true to its sources although `--watch` writes into containers. If the sources differ from an image, `up`
// builds another and replaces its containers. If they do not, as after an edit that was undone, it restores their files.
import { playInBatches } from '../../../engine/play/plays/play.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { ImageContext } from '../../../kube/images/context.ts'
import { filesOfImages, listJournalsScript } from '../../../kube/nodes/container-files.ts'
import { systemImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { platformOf, referenceOf } from '../../../roles/images/role.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import { readSecretRules } from '../../steps/sources/secret-rules.ts'
import type { App } from '../read/app.ts'
import { withoutIdleGrace } from './ignored-sigterm.ts'
import { SyncPlan } from './sync-plan.ts'

/** What a round of `--watch` knows of live updates. */
export interface SyncRound {
  /** An earlier round has rolled the app out, and nothing has been synced since. */
  readonly hasOnlyImageFiles: boolean
  /** The app's pods run the images of this round, so that later edits can be synced. */
  onRolledOut(plan: SyncPlan): void
}

/** Returns the step that applies the manifests, with those around it. `round` is set under `--watch`, which has one app. */
export function withSyncedFiles(step: Step, apps: readonly App[], round?: SyncRound): readonly Step[] {
  // The field `sync` may have been undone together with the edit.
  const built = apps.filter(({ builds }) => Object.keys(builds).length > 0)
  const before = built.length > 0 && !round?.hasOnlyImageFiles ? [restoreFiles(built)] : []
  const [app] = apps
  if (!app || !round) return [...before, step]
  return [...before, withoutIdleGrace(step, app.system.name), planSync(app, round.onRolledOut)]
}

function imagesOf(run: Run, { system }: App): ReadonlyMap<string, ImageContext> {
  const view = run.view(sharedTarget)
  return new Map(systemImages(systemsOf(view), platformOf(view), system.name).map(({ key, context }) => [key, context]))
}

const title = 'Undo live updates'

/** It comes before the wait for the pods, which a synced file may keep from becoming ready. */
const restoreFiles = (apps: readonly App[]): Step =>
  defineStep({
    title,
    async perform(run) {
      if (run.options.onlyRoles?.includes(manifests.name) === false) return
      // A lost node must not stop `up --app`. The verdict reports its pods.
      const answers = run.hosts.inGroup('cluster').map(async node => {
        const answer = await run.hosts.readOn(node, listJournalsScript()).catch(() => undefined)
        return answer?.is === 'present' && answer.state !== '' ? node : []
      })
      const nodes = (await Promise.all(answers)).flat()
      if (nodes.length === 0) return
      const wanted = apps.map(app => {
        const tags = [...imagesOf(run, app).values()].map(({ tag }) => tag)
        return { role: '', resource: filesOfImages(app.system.name, tags) }
      })
      const batches = { serial: undefined, forks: nodes.length, on: [], roles: [] }
      await playInBatches(run, title, nodes, batches, node => playList(run, title, node, true, async () => wanted))
    },
  })

const planSync = (app: App, onRolledOut: (plan: SyncPlan) => void): Step =>
  defineStep({
    title: 'Prepare live updates',
    async perform(run) {
      if (run.options.check || run.hosts.isPartial || run.ending.reportedFailures.length > 0) return
      const secretRules = readSecretRules(run.lab)
      const sources = { app, inventory: run.lab.file, images: imagesOf(run, app), secretRules }
      onRolledOut(new SyncPlan({ ...sources, referenceOf: image => referenceOf(run.view(sharedTarget), image) }))
    },
  })
