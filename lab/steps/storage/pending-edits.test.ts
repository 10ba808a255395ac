import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { listSource, versionOf } from '../../../roles/local-storage/source-files.ts'
import { needEditsSent } from './pending-edits.ts'

test.each([
  ['--limit cp', true, { selected: ['cp'] }, {}, 'needs-left-out'],
  ['--only manifests', true, {}, { onlyRoles: ['manifests'] }, 'needs-left-out'],
  ['--limit cp', false, { selected: ['cp'] }, {}, undefined],
  ['--limit nfs', true, { selected: ['nfs'] }, {}, undefined],
  ['a whole run', true, {}, {}, undefined],
])('%s, after an edit: %s', async (_, isEdited, limit, options, code) => {
  const from = writeFolder({ 'settings.ini': 'new' })
  const node = writeFolder({ '.shop.sent': `${isEdited ? 'old' : versionOf(listSource(from))}\n[]\n` })
  const filledFolders = [{ host: 'worker', path: `${node}/shop`, from, isSynced: true }]
  const run = createRun({
    lab: { ...labOf(['cp', 'worker', 'nfs'], { 'control-plane': ['cp'], workers: ['worker'] }), ...limit },
    options,
    provider: strictProvider({}),
    known: { [systemsFact]: [{ name: 'shop', summary: '', vars: {}, use: () => ({}), filledFolders }] },
  })
  run.hosts.readOn = async (_, script) => present(execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trim())
  expect(
    await needEditsSent()
      .perform(run)
      .catch(error => error.failure?.code ?? error),
  ).toBe(code)
})
