import { expect, it } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Emit } from '../../../engine/report/events.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { systems } from '../../inventory/lab-systems.ts'
import { whatNow } from './what-now.ts'

const endpoint = { address: '192.0.2.10', port: 22, user: 'root', identityFiles: [], agent: false, jump: [] } as const
const cp = { is: 'running', address: '10.0.0.10', endpoint: { ...endpoint, knownHostsFile: 'none' } } as const

async function noticesOf(variant: string, changed: number, check = false): Promise<readonly string[]> {
  const events: Parameters<Emit>[0][] = []
  const lab = labOf(['cp'], { 'control-plane': ['cp'] })
  const run = createRun({
    lab: { ...lab, vars: { 'file-manager': { variant } }, asked: { inventory: 'my lab.yaml' } },
    provider: strictProvider({ cp }),
    options: { check, forks: 1, yes: true },
    known: { [systemsFact]: systems },
    emit: event => events.push(event),
  })
  await run.hosts.find()
  for (let i = 0; i < changed; i++) run.results.count('cp', 'changed')
  await whatNow().perform(run)
  return events.flatMap(event => (event.type === 'notice' ? [event.text] : []))
}

it("suggests commands with the lab's inventory and the address of a node", async () => {
  expect(await noticesOf('advanced2', 1)).toEqual([
    'cp',
    expect.stringMatching(/^Kubernetes 1\.[\d.]+ with containerd [\d.]+ and Flannel [\d.]+$/),
    expect.stringContaining('file-manager'),
    "`npx andamio status --inventory 'my lab.yaml'` for the state of hosts and pods",
    expect.stringMatching(/^`eval "\$\(npx andamio env --inventory 'my lab.yaml'\)"` for kubectl/),
    '`npx clienteFileManager 192.0.2.10`, or any other node, for the file manager',
  ])
})

it('does not mention the file manager if the lab has none', async () => {
  expect((await noticesOf('none', 1)).join()).toMatch(/kubectl and Helm in this terminal$/)
})

it('suggests nothing if nothing has changed, or in check mode', async () => {
  expect(await noticesOf('advanced2', 0)).toEqual([])
  expect((await noticesOf('advanced2', 1, true)).join()).not.toContain('`')
})
