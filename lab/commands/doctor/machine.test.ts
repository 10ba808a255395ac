import { expect, it } from 'vitest'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Provider } from '../../../engine/provider/provider.ts'
import { stubUser } from '../../../engine/testing/user.ts'
import { machineChecks } from './machine.ts'

function look(id: string, lab: LabHosts, provider: Provider): Promise<string> {
  const run = createRun({ options: { playbook: 'doctor', check: true }, lab, provider })
  return machineChecks.find(check => check.id === id)?.look(run) ?? Promise.reject(new Error(`no check ${id}`))
}

it('lists every problem with its fix, without repeating a fix', async () => {
  const against = [
    { code: 'a', message: 'No subnet', cause: 'it is elsewhere', next: 'Name another.' },
    { code: 'b', message: 'No image', next: 'Leave it out.' },
    { code: 'b', message: 'No type', next: 'Leave it out.' },
  ]
  await expect(
    look('provider', labOf([]), { ...strictProvider({}), findBlockers: async () => against }),
  ).rejects.toMatchObject({
    message: 'No subnet: it is elsewhere; No image; No type',
    next: 'Name another. Leave it out.',
  })
})

it('reports a kernel limit that up will raise, and fails if hosts already run below it', async () => {
  const lab = labOf(['cp'])
  // No machine has that much by itself.
  const local: LabHosts = {
    ...lab,
    provider: 'local',
    hosts: lab.hosts.map(host => ({ ...host, size: { memory: '4096G' } })),
  }
  const stopped = strictProvider({ cp: { is: 'stopped' } })
  stubUser('ordinary')
  expect(await look('limits', local, stopped)).toContain('the sudo setup command raises it to 1073741824')
  stubUser('root')
  expect(await look('limits', local, stopped)).toMatch(/^vm.max_map_count is \d+; up raises it to 1073741824/)
  const running = strictProvider({
    cp: { is: 'running', address: '10.0.0.1', endpoint: { host: 'cp', address: '10.0.0.1' } as never },
  })
  await expect(look('limits', local, running)).rejects.toMatchObject({
    message: expect.stringContaining('programs on the hosts may hang'),
    next: 'Run up: it raises the limit to 1073741824.',
  })
})
