import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { connectLocal } from '../../../engine/connection/local.ts'
import { play } from '../../../engine/play/play.ts'
import { type AnyRole, defineRole, inventoryView, resolveVars } from '../../../engine/play/role.ts'
import { labOf, runningHere, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Outage } from '../../../engine/resource/health.ts'
import { flatResources, onOperator, present } from '../../../engine/resource/resource.ts'
import { operatorFile } from '../../../engine/resources/operator-file.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import * as roles from '../../inventory/roles.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { findOutages } from './outages.ts'
import { status } from './status.ts'

const roleWith = (...outages: readonly Outage[]) =>
  defineRole({
    name: 'web',
    summary: '',
    vars: {},
    resources: () =>
      outages.map(outage => ({
        ...operatorFile(`/nowhere/${outage.part}`, ''),
        health: { probe: onOperator(async () => present(true)), findOutage: () => outage },
      })),
  })

async function causesOf(...played: readonly AnyRole[]) {
  const provider = strictProvider({ a: runningHere })
  const run = createRun({ lab: labOf(['a']), provider, connect: async host => connectLocal(host) })
  await run.find()
  const causes = await findOutages(run, () => [play('Test', { on: 'all', roles: played })]).onHosts
  await run.close()
  return causes.map(({ text, isWarning }) => `${isWarning ? 'warning' : 'fault'}: ${text}`)
}

test('any role that a play has is covered, faults first and without consequences', async () => {
  const role = roleWith(
    { part: 'clock', state: 'is late', isHarmless: true },
    { part: 'export', state: 'is gone', within: 'server' },
    { part: 'server', state: 'is stopped' },
  )
  expect(await causesOf(role)).toEqual(['fault: server is stopped', 'warning: clock is late'])
})

test('a role with a mistake is a warning, and hides no other role', async () => {
  const broken = defineRole({ name: 'broken', summary: '', vars: {}, resources: () => [JSON.parse('{')] })
  expect(await causesOf(broken, roleWith({ part: 'server', state: 'is stopped' }))).toEqual([
    'fault: server is stopped',
    expect.stringMatching(/^warning: The inventory could not be checked: /),
  ])
})

test('every unit of the storage host is an outage when it is stopped', () => {
  const view = inventoryView(labOf(['nfs'], { cluster: [] }), 'nfs')
  const stopped = present({ active: 'inactive' })
  const parts = ([roles.nfsServer, roles.registry] as AnyRole[])
    .flatMap(role => flatResources(role.resources(resolveVars(role, {}, view), view), role.name))
    .flatMap(({ kind, health }) => (kind === 'systemd-unit' ? [health?.findOutage(stopped, 'nfs')?.part] : []))
  expect(parts).toEqual(
    ['rpcbind', 'nfs-server', 'nfs-mountd', 'docker-registry', 'docker-registry-pull'].map(unit => `${unit} on nfs`),
  )
})

const exitOf = (lab: FakeLab, stateFolder = writeFolder()) =>
  status()
    .perform(Object.assign(lab.run(), { stateFolder }))
    .then(
      () => 0,
      error => error.exit ?? Promise.reject(error),
    )

test('a pod that is ending is no fault, until it is overdue', async () => {
  const lab = new FakeLab()
  lab.edit('Pod', 'web-1', { metadata: { deletionTimestamp: new Date().toISOString() } })
  expect(await exitOf(lab)).toBe(0)
  lab.edit('Pod', 'web-1', { metadata: { deletionTimestamp: new Date(Date.now() - 600_000).toISOString() } })
  expect([await exitOf(lab), lab.text]).toEqual([70, expect.stringContaining('describe pod web-1')])
})

test('a claim that is being deleted is named while a backup can save its files', async () => {
  const lab = new FakeLab()
  const metadata = { namespace: 'default', name: 'db', deletionTimestamp: new Date().toISOString() }
  lab.objects.set('claim', { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata })
  lab.edit('Pod', 'web-1', { spec: { volumes: [{ persistentVolumeClaim: { claimName: 'db' } }] } })
  expect(await exitOf(lab)).toBe(70)
  expect(lab.text).toMatch(/default\/db is being deleted.*\nNEXT +Save them first: .*backup.*\n.*delete pod web-1\n/)
})

test('an unfinished restore is a fault, and an unfinished up a warning', async () => {
  const [lab, folder] = [new FakeLab(), writeFolder({ 'unfinished-run': 'andamio up --limit a\n' })]
  expect([await exitOf(lab, folder), lab.text]).toEqual([0, expect.stringContaining('NEXT   andamio up --limit a')])
  writeFileSync(join(folder, 'unfinished-restore'), 'andamio restore monday\n')
  expect([await exitOf(lab, folder), lab.text]).toEqual([70, expect.stringContaining('NEXT   andamio restore monday')])
})
