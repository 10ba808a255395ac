import { expect, test } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { platformOf } from '../../roles/images/role.ts'
import { findPlatform } from './platform.ts'

/** The platform of a lab with the nodes `cp` and `worker`, and the warnings about it. */
async function find(
  architectures: Record<string, string>,
  vars: LabHosts['vars'] = {},
  is: 'absent' | 'stopped' = 'absent',
) {
  const names = Object.keys(architectures)
  const warnings: string[] = []
  const run = createRun({
    lab: { ...labOf(names, { cluster: ['cp', 'worker'], 'control-plane': ['cp'] }), provider: 'ec2', vars },
    provider: { ...strictProvider({}), architecture: async host => architectures[host] },
    emit: event => event.type === 'notice' && warnings.push(event.text),
  })
  run.hosts.found = new Map(names.map(name => [name, { is }]))
  await findPlatform(run)
  return [platformOf(run.view('cp')), ...warnings]
}

const mixed = { cp: 'x86_64', worker: 'aarch64' }
const cause = 'cp: linux/amd64; worker: linux/arm64'

test('the nodes decide, before they exist', async () => {
  expect(await find({ cp: 'aarch64', worker: 'arm64', nfs: 'x86_64' })).toEqual(['linux/arm64'])
})

test('refuses mixed and unsupported architectures', async () => {
  await expect(find(mixed)).rejects.toMatchObject({ failure: { code: 'architectures-mixed', cause } })
  await expect(find({ cp: 'armv7l', worker: 'armv7l' })).rejects.toMatchObject({
    failure: { code: 'architecture-unsupported' },
  })
})

test.each(['images', 'manifests'])('%s.platform overrides the nodes', async role => {
  expect(await find(mixed, { [role]: { platform: 'linux/arm64' } })).toEqual([
    'linux/arm64',
    expect.stringContaining(cause),
  ])
})

test('a mixed lab that exists only gets a warning', async () => {
  expect(await find(mixed, {}, 'stopped')).toEqual(['linux/amd64', expect.stringContaining(cause)])
})
