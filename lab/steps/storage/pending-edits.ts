// An edit of a filled folder replaces the pods that mount it. If they started before the edit has reached their volume,
// they would keep the old files, and write to one that is then replaced.
import { usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, findExcludedApiHost, type Step } from '../../../engine/play/plays/step.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import type { AppSystem } from '../../../kube/systems/app-ports.ts'
import { pendingEditsScript } from '../../../roles/local-storage/filled-folder.ts'
import { localStorage } from '../../../roles/local-storage/role.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'

/** Refuses a run that applies the manifests, but whose `--limit`, `--only` or `--skip` leaves out such an edit. */
export const needEditsSent = (): Step =>
  defineStep({
    title: 'Look for edits that this run would not send',
    async perform(run) {
      const plays = ({ name }: { readonly name: string }) => run.options.onlyRoles?.includes(name) ?? true
      if (!plays(manifests) || findExcludedApiHost(run, cluster) !== undefined) return
      const leftOut = systemsIn(run)
        .flatMap(({ system }: { readonly system: AppSystem }) => system.filledFolders ?? [])
        .filter(({ host, isSynced }) => isSynced && !(plays(localStorage) && run.hosts.takesPart(host)))
      for (const folder of leftOut) {
        const answer = await run.hosts.readOn(folder.host, pendingEditsScript(folder))
        if (answer.is === 'present' && answer.state !== '')
          throw usageError({
            code: 'needs-left-out',
            message: `${showPath(folder.from)} was edited, and this run would restart its pods without sending the edits`,
            cause: `it leaves out the role ${localStorage.name} on ${folder.host}`,
            next: `Run it once for the whole lab: ${commandFor(run.lab, 'up')}`,
          })
      }
    },
  })
