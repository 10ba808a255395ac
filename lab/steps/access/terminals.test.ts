import { existsSync, statSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import type { Run } from '../../../engine/play/run/run.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { stateFolder } from '../../../engine/state/folders.ts'
import { useStateHome } from '../../../engine/testing/scratch.ts'
import { needsForward, updateKubeconfig } from './kubeconfig.ts'
import { createTerminal, locateTerminal, updateTerminals } from './terminals.ts'

useStateHome()
const adminConf = JSON.stringify({
  clusters: [{ name: 'lab', cluster: { server: 'https://cp:6443', 'certificate-authority-data': 'YQ==' } }],
  users: [{ user: { 'client-certificate-data': 'YQ==', 'client-key-data': 'YQ==' } }],
})

/** Only SSH reaches its API. */
function startRun(check = false): Run {
  vi.stubEnv('PATH', '')
  const lab = labOf(['cp'], { 'control-plane': ['cp'] })
  const run = createRun({ options: { check, forks: 1, yes: true }, lab, stateFolder: stateFolder(lab.name) })
  const reach = { ...run.reach(), readOn: async () => present(adminConf), addressOf: () => '127.0.0.1' }
  vi.spyOn(run, 'reach').mockReturnValue(reach)
  vi.spyOn(run.ports, 'isDirect').mockResolvedValue(false)
  return run
}

test('a lab without env costs no round trip', async () => {
  const run = startRun()
  await updateKubeconfig().perform(run)
  expect(run.reach).not.toHaveBeenCalled()
})

test('a terminal from before the lab gets credentials from up, not from a check, and loses them at stop', async () => {
  const run = startRun()
  const terminal = await locateTerminal(run)
  await createTerminal(run, terminal)
  const credentials = `${terminal.link}/kubectl/credentials`
  await updateKubeconfig().perform(startRun(true))
  expect(existsSync(credentials)).toBe(false)
  await updateKubeconfig().perform(run)
  expect(statSync(credentials).mode & 0o777).toBe(0o400)
  expect(await needsForward(run)).toBe(true)
  run.hosts.found = new Map([['cp', { is: 'stopped' }]])
  await updateTerminals().perform(run)
  expect(existsSync(credentials)).toBe(false)
})
