import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { Run } from '../../engine/play/run.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { present } from '../../engine/resource/resource.ts'
import { readServer, writeKubeconfig } from '../../kube/kubeconfig.ts'
import { scratchFolder } from '../../mirror/testing/fixtures.ts'
import { updateKubeconfig } from './kubeconfig.ts'

const folder = scratchFolder()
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

test.each([
  ['follows the control plane to its new address', '198.51.100.7', 'https://198.51.100.8:6443'],
  ['stays on the port of forward', '127.0.0.1', 'https://127.0.0.1:6443'],
  ['is not written if none was fetched', undefined, undefined],
])('the kubeconfig %s', async (_, fetchedAt, server) => {
  const run = new Run({
    options: { playbook: 'up', check: false, forks: 1, yes: true },
    lab: labOf(['cp'], { 'control-plane': ['cp'] }),
    provider: strictProvider({}),
    stateFolder: folder.path,
    emit: () => undefined,
    connect: () => Promise.reject(new Error('unexpected connection')),
    signal: new AbortController().signal,
  })
  const reach = { ...run.reach(), readOn: async () => present(adminConf) }
  const path = join(folder.path, 'kubeconfig')
  if (fetchedAt) await writeKubeconfig({ ...reach, addressOf: () => fetchedAt }, path, '')
  vi.spyOn(run, 'reach').mockReturnValue({ ...reach, addressOf: () => '198.51.100.8' })
  await updateKubeconfig().perform(run)
  expect(await readServer(path, 'test')).toBe(server)
})
