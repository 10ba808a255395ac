import { expect, test } from 'vitest'
import { inventoryView } from '../../engine/play/role.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { chooseTools } from './tools.ts'

test.each([
  ['cp', 'local', 'auto', false, 'vim settings crictl etcdctl kubeconfig'],
  ['cp', 'local', 'auto', true, 'vim settings'],
  ['cp', 'local', 'never', false, ''],
  ['nfs', 'ec2', 'auto', false, 'vim'],
  ['worker', 'static', 'auto', false, ''],
  ['worker', 'static', 'always', false, 'vim settings crictl'],
] as const)('%s on %s with tools: %s and manualCluster: %s', (host, provider, tools, isManual, names) => {
  const hosts = labOf(['cp', 'worker', 'nfs'], { 'control-plane': ['cp'], cluster: ['cp', 'worker'] })
  const lab = { ...hosts, provider, vars: { base: { tools } }, ...(isManual && { manualCluster: true as const }) }
  const chosen = chooseTools({ lab, found: new Map(), stateFolder: '' }, inventoryView(lab, host))
  expect(chosen.map(({ name }) => name.split(',')[0]).join(' ')).toBe(names)
})
