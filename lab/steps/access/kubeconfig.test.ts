import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { readServer, writeKubeconfig } from '../../../kube/kubeconfig.ts'
import { MergedContext } from '../../../kube/kubeconfig-merge.ts'
import { noClients } from './credentials.ts'
import { mergedContexts, updateKubeconfig } from './kubeconfig.ts'

const folder = useEmptyFolder()
const adminConf = `clusters:
- cluster:
    certificate-authority-data: Y2E=
    server: https://10.0.0.10:6443
  name: lab
contexts:
- context: { cluster: lab, user: admin }
  name: admin@lab
current-context: admin@lab
users:
- name: admin
  user:
    client-certificate-data: Y2VydA==
    client-key-data: a2V5
`

function startRun(check = false) {
  const run = createRun({
    options: { check, forks: 1, yes: true },
    lab: labOf(['cp'], { 'control-plane': ['cp'] }),
    stateFolder: folder,
  })
  const reach = { ...run.reach(), readOn: async () => present(adminConf) }
  vi.spyOn(run, 'reach').mockReturnValue({ ...reach, addressOf: () => '198.51.100.8' })
  return { run, reach }
}

test.each([
  ['follows the control plane to its new address', '198.51.100.7', 'https://198.51.100.8:6443'],
  ['stays on the port of forward', '127.0.0.1', 'https://127.0.0.1:6443'],
  ['is not written if none was fetched', undefined, undefined],
])('the kubeconfig %s', async (_, fetchedAt, server) => {
  const { run, reach } = startRun()
  const path = join(folder, 'kubeconfig')
  if (fetchedAt) await writeKubeconfig({ ...reach, addressOf: () => fetchedAt }, path, '')
  await updateKubeconfig().perform(run)
  expect(await readServer(path, 'test')).toBe(server)
})

test('up keeps a merged context current and down removes it, both as --check predicts', async () => {
  const file = join(folder, 'config')
  vi.stubEnv('KUBECONFIG', file)
  await writeKubeconfig({ ...startRun().reach, addressOf: () => '198.51.100.7' }, join(folder, 'kubeconfig'), '')
  await new MergedContext('test', folder).add()
  const countChanges = async (step: ReturnType<typeof noClients>) => {
    const runs = [true, false, false].map(check => startRun(check).run)
    for (const run of runs) await step.perform(run)
    return runs.map(({ results }) => results.counts.get('lab')?.changed ?? 0)
  }
  expect(await countChanges(updateKubeconfig())).toEqual([2, 2, 0])
  expect(readFileSync(file, 'utf8')).toContain('server: https://198.51.100.8:6443')
  writeFileSync(`${file}.lock`, '')
  expect(await countChanges(noClients()), 'a lock does not stop down').toEqual([0, 0, 0])
  rmSync(`${file}.lock`)
  expect(await countChanges(noClients())).toEqual([1, 1, 0])
  expect(readFileSync(file, 'utf8')).not.toContain('name: andamio')

  writeFileSync(file, 'users: [')
  const { run } = startRun()
  expect(mergedContexts(run)).toEqual([])
  expect(run.ending.reminders).toEqual([expect.stringContaining('delete the entries named andamio-test')])
})
