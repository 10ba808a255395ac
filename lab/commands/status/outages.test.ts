import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { connectLocal } from '../../../engine/connection/testing/local.ts'
import { play } from '../../../engine/play/plays/play.ts'
import { evaluateRoles } from '../../../engine/play/plays/role-evaluation.ts'
import { defineStep } from '../../../engine/play/plays/step.ts'
import { type AnyRole, defineRole } from '../../../engine/play/roles/role.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Outage } from '../../../engine/resource/health.ts'
import { type AnyResource, onOperator, present } from '../../../engine/resource/resource.ts'
import { operatorFile } from '../../../engine/resources/operator-file.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { declaredObjects } from '../../../kube/manifest/pipeline.ts'
import { labPlays } from '../../program/library.ts'
import { eventsOf } from '../../testing/events-of.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { writeUniqueInventory } from '../../testing/own-inventory.ts'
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
  const provider = strictProvider({ a: runningOnLocalhost })
  const run = createRun({ lab: labOf(['a']), provider, connect: async host => connectLocal(host) })
  await run.hosts.find()
  const causes = await findOutages(run, () => [play('Test', { on: 'all', roles: played })]).onHosts
  await run.close()
  return causes.map(({ message, severity }) => `${severity === 'warning' ? 'warning' : 'fault'}: ${message}`)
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

/** Evaluates the roles of `up` for the shipped inventory as `status` does, without any host. */
async function listResourcesOfStatus(file: string, env: Record<string, string>) {
  const found: (readonly [string, AnyResource])[] = []
  await runInProcess('status', ['--inventory', file], env, (words, options) => [
    defineStep({
      title: 'List',
      async perform(run) {
        const steps = await labPlays(words, options)
        await findOutages(run, () => steps).inCluster
        for (const host of run.hosts.inGroup('all')) {
          const played = steps.flatMap(step => step.rolesOn?.(run, host) ?? [])
          for (const { resource } of await evaluateRoles(run, host, played)) found.push([host, resource])
        }
      },
    }),
  ])
  return found
}

test('every unit in the plan of the default lab is a fault when it is stopped', async () => {
  const [{ file }, folder] = [await writeUniqueInventory(), writeFolder()]
  const env = { XDG_STATE_HOME: folder, XDG_CONFIG_HOME: folder }
  const { stdout } = await runInProcess('up', ['--inventory', file, '--check', '--json'], env)
  // kubeadm starts the kubelet, which causes.test.ts stops.
  const planned = eventsOf(stdout)
    .flatMap(event => (event.type === 'resource.end' && event.kind === 'systemd-unit' ? [event] : []))
    .filter(({ changes }) => changes.some(({ attribute, after }) => attribute === 'running' && after === true))
    .map(({ id, host }) => `${id} on ${host}`)
  const noticed = (await listResourcesOfStatus(file, env)).flatMap(([host, { kind, id, health }]) => {
    const outage = kind === 'systemd-unit' && health?.findOutage(present({ active: 'inactive' }), host)
    return outage && !outage.isHarmless ? [`${id} on ${host}`] : []
  })
  expect(planned).toContain('nfs-server.service on nfs')
  expect(planned.filter(unit => !noticed.includes(unit))).toEqual([])
})

test('a manifest that cannot be read is a warning', async () => {
  const mistakes = [{ code: 'manifest-invalid', place: 'shop/web.yaml:3', message: 'Not valid YAML' }]
  const catalog = new Catalog('lab', [{ name: 'shop', documents: [], mistakes }])
  const role = defineRole({ name: 'shop', summary: '', vars: {}, resources: () => declaredObjects(catalog) })
  expect(await causesOf(role)).toEqual(['warning: shop/web.yaml:3 could not be checked: Not valid YAML'])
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

test('ends with its verdict, which points to the warnings', async () => {
  const lab = new FakeLab()
  lab.edit('Node', 'worker1', {
    status: {
      conditions: [
        { type: 'Ready', status: 'True' },
        { type: 'MemoryPressure', status: 'True' },
      ],
    },
  })
  expect([await exitOf(lab), lab.text]).toEqual([0, expect.stringMatching(/the lab works, with 1 warning above$/)])
})

test('a claim that is being deleted is named while its files can be saved', async () => {
  const lab = new FakeLab()
  const metadata = { namespace: 'default', name: 'db', deletionTimestamp: new Date().toISOString() }
  lab.objects.set('claim', {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata,
    spec: { volumeName: 'pvc-1' },
    status: { phase: 'Bound' },
  })
  lab.edit('Pod', 'web-1', { spec: { volumes: [{ persistentVolumeClaim: { claimName: 'db' } }] } })
  expect(await exitOf(lab)).toBe(70)
  expect(lab.text).toMatch(
    /default\/db is being deleted.*\nNEXT +1\. Keep its files.* patch pv pvc-1 .*\n.*delete pod web-1\n/,
  )
})

test('an unfinished restore is a fault, and an unfinished up a warning', async () => {
  const [lab, folder] = [new FakeLab(), writeFolder({ 'unfinished-run': 'andamio up --limit a\n' })]
  expect([await exitOf(lab, folder), lab.text]).toEqual([0, expect.stringContaining('NEXT   andamio up --limit a')])
  writeFileSync(join(folder, 'unfinished-restore'), 'andamio restore monday\n')
  expect([await exitOf(lab, folder), lab.text]).toEqual([70, expect.stringContaining('NEXT   andamio restore monday')])
})

test('a backup comes first if the volume of a deleted claim is being deleted too', async () => {
  const lab = new FakeLab()
  const deletionTimestamp = new Date().toISOString()
  const metadata = { namespace: 'default', name: 'db', deletionTimestamp }
  const bound = { spec: { volumeName: 'pvc-1' }, status: { phase: 'Bound' } }
  lab.objects.set('claim', { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, ...bound })
  lab.objects.set('volume', {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'pvc-1', deletionTimestamp },
  })
  lab.edit('Pod', 'web-1', { spec: { volumes: [{ persistentVolumeClaim: { claimName: 'db' } }] } })
  expect([await exitOf(lab), lab.text]).toEqual([70, expect.stringMatching(/NEXT .* may start empty.*backup/)])
})
