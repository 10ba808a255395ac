import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { buildAhead } from './apps.ts'

suiteNeeds('root', 'buildah')

test("under up --app, a failed build does not hide another's error", async () => {
  vi.stubEnv('XDG_CACHE_HOME', writeFolder())
  const images = ['api', 'web'].map(name => {
    const folder = writeFolder({ Dockerfile: `FROM scratch\nCOPY file /\nRUN ["/no-${name}"]\n`, file: name })
    return [name, { name, folder, dockerfile: join(folder, 'Dockerfile') }]
  })
  const run = createRun({
    lab: { ...labOf([]), source: 'mirror', vars: { images: { names: [] } } },
    stateFolder: writeFolder(),
    known: {
      [systemsFact]: [{ name: 'shop', summary: '', vars: {}, use: () => ({ builds: Object.fromEntries(images) }) }],
    },
  })
  const warn = vi.spyOn(run.ending, 'warn')
  const error = await buildAhead()
    .perform(run)
    .catch(error => error)
  expect(JSON.stringify(error.failure)).toContain('/no-api')
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/^Another build has failed too.*\/no-web/s)]])
})
