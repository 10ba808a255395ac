/** After `kubeconfig --merge`, the real kubectl and Helm reach an API server without flags. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { present } from '../../engine/resource/resource.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { noClients } from '../../lab/steps/access/credentials.ts'
import { kubeconfig } from '../../lab/steps/access/login.ts'
import { startControlPlane } from '../support/real-control-plane.ts'

suiteNeeds('helm')

test("they work until down, which leaves the user's other contexts", async () => {
  const { folder, adminConf, program, stop } = await startControlPlane('test')
  onTestFinished(stop)
  vi.stubEnv('HOME', folder).stubEnv('KUBECONFIG', undefined)
  const call = async (file: string, args: string) => (await promisify(execFile)(file, args.split(' '))).stdout
  const kubectl = (args: string) => call(program('kubectl'), args)
  const run = createRun({
    options: { playbook: 'kubeconfig', forks: 1, yes: true },
    lab: labOf(['cp'], { 'control-plane': ['cp'] }),
    stateFolder: `${folder}/state`,
  })
  const reach = { ...run.reach(), readOn: async () => present(adminConf), addressOf: () => '127.0.0.1' }
  vi.spyOn(run, 'reach').mockReturnValue(reach)
  vi.spyOn(run.ports, 'isDirect').mockResolvedValue(true)

  await kubectl('config set-context work --cluster work')
  const before = await kubectl('config view --raw')
  await kubeconfig(undefined, { merge: true }).perform(run)
  await expect.poll(() => kubectl('get namespaces'), { timeout: 120_000, interval: 2000 }).toContain('default')
  expect(await call('helm', 'list')).toMatch(/^NAME\s+NAMESPACE/)
  await noClients().perform(run)
  expect(await kubectl('config view --raw')).toBe(before.replace('context: ""', 'context: andamio-test'))
  await expect(kubectl('get namespaces')).rejects.toThrow('andamio-test')
  await expect(call('helm', 'list')).rejects.toThrow('andamio-test')
})
