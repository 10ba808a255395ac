/** Asks before `up` takes over the objects of an app that were applied with kubectl. */
import { AndamioError } from '../../../engine/errors.ts'
import { decide, requireConsent } from '../../../engine/play/consent/consent.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { counted } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { ApiUnreachable } from '../../../kube/api/errors.ts'
import { adoptedFact, findOwner, findUnlabelled, type Unlabelled } from '../../../kube/manifest/adoption.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { labObjects } from '../../../roles/manifests/role.ts'

export const askToAdopt = (): Step =>
  defineStep({
    title: 'Ask before objects from kubectl are adopted',
    async perform(run: Run): Promise<void> {
      const found = await findObjects(run)
      const foreign = found.filter(({ live }) => findOwner(live) !== undefined)
      // A plan lists each of them as a refused change.
      if (foreign.length > 0 && !run.options.check) throw foreignObjectsError(foreign)
      const ids = found.filter(each => !foreign.includes(each)).map(({ declared }) => declared.id)
      if (ids.length === 0) return
      await confirmAdoption(run, ids)
      run.facts.set(adoptedFact, ids)
    },
  })

/** The play of the manifests reports an API that does not answer. */
async function findObjects(run: Run): Promise<readonly Unlabelled[]> {
  const view = run.view(cluster.name)
  const apps = Object.keys(run.lab.apps ?? {}).filter(name => (selectedApp(view) ?? name) === name)
  if (apps.length === 0 || run.hosts.isPartial) return []
  try {
    const session = await run.hosts.api(cluster)
    return session.is === 'present' ? await findUnlabelled(session.state.reader, labObjects(view), apps) : []
  } catch (error) {
    if (error instanceof ApiUnreachable) return []
    throw error
  }
}

async function confirmAdoption(run: Run, ids: readonly string[]): Promise<void> {
  const list = ids.map(id => `  ${id}`).join('\n')
  const subject = `${counted(ids.length, 'object')} of your files that kubectl has created`
  if (run.gate.isConfirmed || decide(run.options, 'loss') === 'yes') {
    const text = `${run.options.check ? 'Would adopt' : 'Adopting'} ${subject}:\n${list}`
    return run.emit({ type: 'notice', level: 'info', text, data: { adopts: ids } })
  }
  await requireConsent(
    run,
    {
      about: 'loss',
      text: `The cluster has ${subject}:\n${list}\nIf up adopts them, they get the settings of your files, and volumes keep their data.`,
      prompt: 'Adopt them?',
      adviceForScripts: 'To adopt them, give --yes.',
    },
    {
      message: 'Not confirmed, so no manifest was applied',
      next: 'Run again and type yes, or give the objects in your files other names.',
    },
  )
}

const foreignObjectsError = (objects: readonly Unlabelled[]): AndamioError =>
  new AndamioError({
    code: 'manifest-not-ours',
    message: `The cluster has ${counted(objects.length, 'object')} of your files under another owner`,
    cause: objects.map(({ declared, live }) => `${declared.id} belongs to ${findOwner(live)}.`).join('\n'),
    next: "Remove each from its owner, or rename it in your files, or list it under the app's `omit`.",
  })
