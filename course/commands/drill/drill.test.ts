import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Run } from '../../../engine/play/run/run.ts'
import { write } from '../../../engine/testing/files.ts'
import { faultTargetOf } from '../../../kube/faults/faults.ts'
import { remindOfDrill } from '../../../lab/steps/hosts/state-folder.ts'
import { FakeLab, haGroups } from '../../../lab/testing/fake-lab.ts'
import { drills } from './catalog.ts'
import { drillCheck } from './check.ts'
import { drill } from './drill.ts'
import { requireHealthyLab } from './lifecycle.ts'

const perform = (lab: FakeLab, what: string, options: Partial<Run['options']> = {}) =>
  drill(what).perform(lab.run(options))
const refusal = (code: string) => ({ failure: { code } })
const record = (lab: FakeLab): string => join(lab.folder, 'state/drill.json')
const single = { 'control-plane': ['cp'], workers: ['cp'], cluster: ['cp'] }

test.each(['cordon', 'service-selector', 'service-port', 'dns-replicas', 'dns-service'])(
  '%s is injected, is not judged as repaired, and is undone without a trace',
  async name => {
    const lab = new FakeLab(single)
    const before = structuredClone(lab.objects)
    await perform(lab, name)
    expect(lab.objects).not.toEqual(before)
    await expect(perform(lab, 'judge')).rejects.toMatchObject(refusal('drill-not-repaired'))
    await expect(perform(lab, 'kubelet')).rejects.toMatchObject(refusal('drill-active'))
    await perform(lab, 'undo')
    expect([lab.objects, existsSync(record(lab))]).toEqual([before, false])
  },
)

test('hints come one by one, and only a right repair ends the drill', async () => {
  const lab = new FakeLab(single)
  await perform(lab, 'service-selector')
  await perform(lab, 'hint')
  await perform(lab, 'hint')
  expect(lab.text.match(/Hint \d/g)).toEqual(['Hint 1', 'Hint 1', 'Hint 2'])

  lab.edit('Service', 'web', { spec: { selector: { app: 'another' } } })
  // The judge would wait three minutes for the lab to recover.
  const impatient = Object.assign(lab.run(), { signal: AbortSignal.abort() })
  await expect(drill('judge').perform(impatient)).rejects.toMatchObject({
    failure: { code: 'drill-not-repaired', cause: expect.stringContaining('app=another matches no pod') },
  })
  lab.edit('Service', 'web', { spec: { selector: { app: 'web' } } })
  await perform(lab, 'judge')
  expect(lab.text).toMatch(
    /Repaired, after .* and 2 hints\. The drill was service-selector: .*\(Service default\/web\)/,
  )
  await expect(perform(lab, 'hint')).rejects.toMatchObject(refusal('no-drill'))
})

test('a random drill tells neither its name nor its place, and check mode changes nothing', async () => {
  const lab = new FakeLab()
  await perform(lab, 'random', { check: true })
  expect(JSON.stringify(lab.events)).not.toMatch(
    new RegExp(['cp\\d', 'worker', 'Service', ...drills.map(({ name }) => name)].join('|')),
  )
  await perform(lab, 'cordon', { check: true })
  expect(JSON.stringify(lab.events)).toContain('Node worker1: spec.unschedulable')
  expect([lab.requests.filter(request => request.startsWith('patch')), existsSync(record(lab))]).toEqual([[], false])
})

test('a drill that was cut off after its first change is undone', async () => {
  const lab = new FakeLab()
  const before = structuredClone(lab.objects)
  const edit = lab.edit.bind(lab)
  lab.edit = (...change) => {
    edit(...change)
    lab.isApiHanging = true
  }
  void perform(lab, 'cordon')
  await expect.poll(() => lab.isApiHanging, { timeout: 60_000 }).toBe(true)
  expect(lab.objects.get('/Node//worker1')?.spec).toEqual({ unschedulable: true })
  expect(lab.objects.get('/Node//worker2')?.spec).toEqual({})
  Object.assign(lab, { edit, isApiHanging: false })
  const up = lab.run()
  await remindOfDrill().perform(up)
  expect(up.ending.reminders).toEqual([expect.stringContaining('A drill is active')])
  await perform(lab, 'undo')
  expect(lab.objects).toEqual(before)
})

test('bad input is refused before anything is changed', async () => {
  const lab = new FakeLab(single)
  expect(() => drill('kublet')).toThrow(
    expect.objectContaining({ failure: expect.objectContaining({ next: 'did you mean kubelet?' }) }),
  )
  expect(() => drill('constructor')).toThrow('There is no drill')
  for (const name of ['api-server', 'etcd-member', 'leader', 'worker', 'forwarding'])
    await expect(perform(lab, name)).rejects.toMatchObject(refusal('drill-impossible'))
  await expect(perform(lab, 'cordon', { yes: false })).rejects.toMatchObject(refusal('cannot-ask'))
  write(lab.path('cp', 'units/kubelet'), 'inactive')
  await expect(perform(lab, 'cordon')).rejects.toMatchObject({
    failure: { code: 'lab-not-ready', cause: expect.stringContaining('kubelet on cp is stopped') },
  })
  expect([lab.requests.filter(request => request.startsWith('patch')), existsSync(record(lab))]).toEqual([[], false])
  for (const text of ['{"name":', '{"faults":[{"kind":"of a later release"}]}']) {
    write(record(lab), text)
    await expect(perform(lab, 'undo')).rejects.toMatchObject(refusal('drill-unreadable'))
  }
})

async function partsOf(lab: FakeLab, name: string): Promise<readonly string[] | undefined> {
  const run = lab.run()
  return (await drills.find(each => each.name === name)?.plan(run, await requireHealthyLab(run)))?.map(faultTargetOf)
}

test('a quorum is lost by as few members as possible, on the hosts that run etcd', async () => {
  expect(await partsOf(new FakeLab(), 'etcd-quorum')).toEqual(['etcd on cp2', 'etcd on cp3'])
  expect(await partsOf(new FakeLab({ ...haGroups, etcd: ['etcd1'] }), 'etcd-quorum')).toEqual(['etcd on etcd1'])
})

test('a worker whose pods keep data in an emptyDir is spared', async () => {
  const lab = new FakeLab()
  expect(await partsOf(lab, 'worker')).toEqual(['host worker2'])
  lab.edit('Pod', 'web-1', { spec: { nodeName: 'worker2', volumes: [{ emptyDir: {} }] } })
  expect(await partsOf(lab, 'worker')).toEqual(['host worker1'])
})

test('the acceptance check reports the cause of each drill, and leaves the lab as it was', async () => {
  const lab = new FakeLab(single)
  const [before, run] = [structuredClone(lab.objects), lab.run()]
  expect(await drillCheck(run, ['cordon', 'leader', 'dns-service']).look(run)).toMatch(
    /^cordon: Node cp is cordoned.*; dns-service: Service kube-system\/kube-dns has no endpoints/,
  )
  expect(lab.objects).toEqual(before)
})
