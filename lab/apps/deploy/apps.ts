import { usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { refOf } from '../../../kube/api/objects.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import { withBuiltImage } from '../../../kube/images/build.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { allImages, buildsInLab } from '../../../roles/images/role.ts'
import { objectsOf } from '../../inventory/lab-apps.ts'
import { chosenSystems } from '../../inventory/lab-systems.ts'
import { needCluster } from '../../steps/access/login.ts'
import { buildEnvironmentOf } from '../../steps/sources/mirror.ts'

/** For `up --app`, which installs nothing else: throws unless the cluster and the app's required systems exist. */
export const needPlatform = (): Step =>
  defineStep({
    title: 'Look for the systems that the app requires',
    async perform(run) {
      const view = run.view(sharedTarget)
      const app = selectedApp(view)
      const required = chosenSystems(run, app).flatMap(({ system }) => system.requires ?? [])
      await needCluster().perform(run)
      const reader = await clusterOf(run)
      for (const name of required) {
        const objects = objectsOf(run, name)
        const workloads = objects.filter(({ apiVersion }) => apiVersion === 'apps/v1')
        // A new IngressClass or GatewayClass also needs new arguments for its controller.
        const needed = [
          ...workloads.slice(0, 1),
          ...objects.filter(({ kind }) => /^(Ingress|Gateway)Class$/.test(kind)),
        ]
        if ((await Promise.all(needed.map(object => reader.find(refOf(object))))).every(Boolean)) continue
        throw usageError({
          code: 'needs-left-out',
          message: `${app} requires ${name}, which is not installed yet, or only in part`,
          place: '--app',
          next: `Run it once without --app: ${commandFor(run.lab, 'up')}`,
        })
      }
    },
  })

/** Throws unless all hosts are running. Unlike `needPlatform`, it needs no login to pass. */
export const needRunningHosts = (): Step =>
  defineStep({
    title: 'Look for the hosts',
    async perform(run) {
      if (run.lab.hosts.some(({ name }) => run.hosts.found.get(name)?.is !== 'running'))
        await needPlatform().perform(run)
    },
  })

/**
 * Builds new images into the cache if this machine builds them. That does not need the lab, so other steps run
 * meanwhile, as does the lease request for the push.
 */
export const buildAhead = (): Step =>
  defineStep({
    title: 'Build images',
    async perform(run) {
      const view = run.view(sharedTarget)
      if (run.options.check || run.hosts.isPartial || buildsInLab(view)) return
      const environment = buildEnvironmentOf(run)
      const missing = allImages(view).filter(image => !environment.cache?.has(image))
      // Request the lease early. The push requests it again, and reports a refusal.
      if (missing.length > 0) run.lease?.permit().catch(() => undefined)
      const builds = await Promise.allSettled(
        missing.map(one => withBuiltImage(one, async () => undefined, environment)),
      )
      const errors = [...new Set(builds.flatMap(build => (build.status === 'rejected' ? [build.reason] : [])))]
      if (errors.length === 0) return
      if (!run.signal.aborted) for (const error of errors.slice(1)) run.ending.warn(describeOtherFailure(error))
      throw errors[0]
    },
  })

/** A step ends with one error. */
function describeOtherFailure(error: unknown): string {
  const { place, message, cause, stderr = [] } = failureOf(error)
  return [['Another build has failed too', place, message, cause].filter(Boolean).join(': '), ...stderr].join('\n')
}
