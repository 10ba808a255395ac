/** What a run says of each app at its start. A lab keeps the last text, so that it is printed only when it is news. */
import { join } from 'node:path'
import { hasHosts } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { redactKeepingControls } from '../../../engine/shell/redact.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../../engine/state/atomic.ts'
import { listLoadedNames } from '../../../kube/images/loaded.ts'
import type { App } from '../read/app.ts'
import { describeTest } from '../read/test-field.ts'
import { type AppImageUse, describeOrigins } from './image-origins.ts'

const fileOf = ({ stateFolder }: Run): string => join(stateFolder, 'app-descriptions.json')

/** By the app's name. */
const readDescriptions = (run: Run): ReadonlyMap<string, unknown> =>
  new Map(Object.entries((hasHosts(run.hosts) && readJsonIfIntact<object>(fileOf(run))) || {}))

/** Whether an earlier run on this lab has come as far as applying the app. */
export const wasDescribed = (run: Run, app: string): boolean => readDescriptions(run).has(app)

function describeApp({ system, notes, entry }: App, images: readonly AppImageUse[], stateFolder: string): string {
  const own = images.filter(({ declared }) => declared.bundle.system === system.name)
  const lines = [...new Set(notes), ...describeOrigins(own, listLoadedNames(stateFolder)), ...describeTest(entry)]
  return redactKeepingControls(`App ${system.name}: ${lines.join('\n')}`)
}

/** Returns two steps. `record` comes when the hosts exist, because a run that is refused must leave no state. */
export function describeApps(apps: readonly App[], images: readonly AppImageUse[]): Record<'print' | 'record', Step> {
  const texts = new Map<string, string>()
  const print = defineStep({
    title: 'Describe the apps',
    async perform(run) {
      const known = readDescriptions(run)
      for (const app of apps) {
        const { name, requires = [] } = app.system
        const text = describeApp(app, images, run.stateFolder)
        texts.set(name, text)
        const data = { app: name, requires: [...requires] }
        run.emit({ type: 'notice', level: 'info', text, data, ...(known.get(name) === text && { routine: true }) })
      }
    },
  })
  const record = defineStep({
    title: 'Record the descriptions of the apps',
    async perform(run) {
      if (run.options.check || !run.options.traits?.buildsLab) return
      const known = [...readDescriptions(run)]
      const kept = known.filter(([name]) => Object.hasOwn(run.lab.apps ?? {}, name))
      const [before, after] = [known, [...kept, ...texts]].map(entries => JSON.stringify(Object.fromEntries(entries)))
      if (after !== before) writeFileAtomically(fileOf(run), `${after}\n`)
    },
  })
  return { print, record }
}
