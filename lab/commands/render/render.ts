import { AndamioError, exitCode, usageError } from '../../../engine/errors.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { counted, printable } from '../../../engine/report/text.ts'
import { Late } from '../../../engine/resource/late.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { type AnyObject, type ObjectRef, refOf, showRef } from '../../../kube/api/objects.ts'
import { qualifyName } from '../../../kube/images/loaded.ts'
import { assertNoMistakes } from '../../../kube/manifest/read/parsed.ts'
import { buildFor, imageUsesIn } from '../../../kube/systems/images.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { findIdleSettings } from '../../apps/check/idle-settings.ts'
import type { App } from '../../apps/read/app.ts'
import { findApp, loadApps } from '../../inventory/lab-apps.ts'
import { formatFiles, joinFiles } from './files.ts'
import { notesFile, writeRenderedFolder } from './folder.ts'
import { formatNotes } from './notes.ts'
import { draftRendering, type Rendering } from './rendering.ts'

/** Prints the objects of one app or of all, or writes them into the folder `out`. */
export function render(app: string | undefined, out: string | undefined): readonly Step[] {
  let draft: ReturnType<typeof draftRendering>
  return [
    defineStep({
      title: 'Render the apps',
      offline: true,
      async perform(run) {
        draft = draftRendering(await readChosenApps(run, app), run.view(sharedTarget).lab)
        const rendering = draft.complete([])
        if (rendering instanceof Late) return
        await deliver(run, rendering, out)
        // The provider is not asked for its hosts, so it may lack its daemon or its credentials.
        throw new RunStopped(exitCode.done)
      },
    }),
    defineStep({
      title: "Render the apps with the lab's addresses",
      async perform(run) {
        const rendering = draft.complete(await readServices(run, draft.services))
        if (rendering instanceof Late) throw unknownAddressError(run, rendering)
        await deliver(run, rendering, out)
      },
    }),
  ]
}

async function readChosenApps(run: Run, name: string | undefined): Promise<readonly App[]> {
  const systems = run.view(sharedTarget).lab.fact(systemsFact).now()
  const all = await loadApps(run.lab, { steps: [] }, systems, process.stderr)
  const apps = name === undefined ? all : [findApp(name, all, run.lab.file)]
  if (apps.length === 0)
    throw usageError({
      code: 'system-unknown',
      message: 'The inventory has no app to render',
      place: run.lab.file,
      next: 'Run `init` in your project, or add it under `apps:` (docs/guides/apps.md).',
    })
  assertNoMistakes(apps.flatMap(app => [...app.mistakes, ...findIdleSettings(app, run.lab.file, all)]))
  for (const app of apps) assertValidImageNames(app)
  return apps
}

/** `up` runs a built image under any name, even a placeholder, but no other cluster could. */
function assertValidImageNames({ documents, builds, system }: App): void {
  for (const { object, place } of documents)
    for (const { image } of imageUsesIn(object))
      if (buildFor(image, builds) && !qualifyName(image))
        throw usageError({
          code: 'image-name',
          message: `${showRef(refOf(object))} has the invalid image name ${image}, which no other cluster can pull`,
          place,
          next: `Correct it in the manifest, or under values for a chart. Write the same name under apps.${system.name}.images.`,
        })
}

async function readServices(run: Run, refs: readonly ObjectRef[]): Promise<readonly AnyObject[]> {
  if (refs.length === 0) return []
  const session = await run.hosts.api(cluster)
  if (session.is !== 'present') return []
  const services = await Promise.all(refs.map(ref => session.state.reader.find(ref)))
  return services.filter(service => service !== undefined)
}

const unknownAddressError = (run: Run, { what }: Late<unknown>) =>
  new AndamioError(
    {
      code: 'no-cluster',
      message: `The manifests need the ${what}, which only the running lab has`,
      place: run.lab.file,
      cause: "the app's `replace` puts it in place of an earlier address",
      next: adviseUp(run, 'Start the lab with the app'),
    },
    exitCode.unreachable,
  )

async function deliver(run: Run, rendering: Rendering, out: string | undefined): Promise<void> {
  const files = formatFiles(rendering)
  const notes = formatNotes(rendering, run.lab).split('\n').map(printable).join('\n')
  if (out === undefined) {
    await print(process.stdout, joinFiles(files))
    return print(process.stderr, notes)
  }
  const removed = writeRenderedFolder(out, notes ? new Map([...files, [notesFile, notes]]) : files)
  const lines = [
    ...removed.map(name => `Removed ${name}, which is no longer rendered`),
    `Wrote ${counted(rendering.objects.length, 'object')}. To apply them: kubectl apply -f ${quote(out)}`,
  ]
  await print(process.stderr, notes && `${notes}\n`)
  await print(process.stdout, `${lines.join('\n')}\n`)
}

const print = (stream: NodeJS.WriteStream, text: string): Promise<void> =>
  new Promise(resolve => stream.write(text, () => resolve()))
