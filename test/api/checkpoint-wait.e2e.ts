/** After a revert, the run waits for what worked at the save. The test reports in place of the kubelet. */
import { afterAll, expect, test, vi } from 'vitest'
import { labOf, runningOnLocalhost } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { present } from '../../engine/resource/resource.ts'
import { bootScript } from '../../kube/nodes/node-reported.ts'
import { awaitWorkingParts, listWorkingParts } from '../../lab/commands/checkpoint/working-parts.ts'
import { begin, controlPlane, end, session } from '../support/api/stage.ts'

afterAll(end)

const ready = (status: string) => ({ conditions: [{ type: 'Ready', status }] })
const report = (kind: string, name: string, status: object) =>
  session.writer.patch(
    { apiVersion: 'v1', kind, name, ...(kind === 'Pod' && { namespace: 'default' }) },
    { status },
    'status',
  )

test('it waits for a stale node and its pod, but neither for a broken pod nor with expired certificates', async () => {
  await begin()
  await session.writer.apply({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'cp' } })
  const spec = { nodeName: 'cp', containers: [{ name: 'main', image: 'none' }] }
  for (const name of ['web', 'broken'])
    await session.writer.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: 'default' }, spec })
  let bootID = 'first'
  await report('Node', 'cp', { ...ready('True'), nodeInfo: { bootID } })
  await report('Pod', 'web', ready('True'))

  const run = createRun({ lab: { ...labOf(['cp'], { 'control-plane': ['cp'] }), manualCluster: true } })
  run.hosts.found = new Map([['cp', runningOnLocalhost]])
  const waiting = vi.fn()
  const readOn = async (_: string, script: string) =>
    present(script === bootScript ? `boot ${bootID}` : controlPlane.adminConf)
  const reach = { ...run.reach(), readOn, waiting, addressOf: () => '127.0.0.1' }
  vi.spyOn(run, 'reach').mockReturnValue(reach)
  vi.spyOn(run.ports, 'isDirect').mockResolvedValue(true)
  const working = await listWorkingParts(run)
  expect(working).toEqual(['Node cp', 'Pod default/web'])

  bootID = 'second'
  const expectWait = (text: string) =>
    expect.poll(() => waiting.mock.lastCall?.at(-1), { timeout: 60_000 }).toContain(text)
  const done = awaitWorkingParts(run, working)
  await expectWait('Node cp: its kubelet has not reported')
  await report('Pod', 'web', ready('False'))
  await report('Node', 'cp', { nodeInfo: { bootID } })
  await expectWait('Pod default/web')
  await report('Pod', 'web', ready('True'))
  await done
  expect(run.ending.reminders).toEqual([])

  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 20 * 365 * 86_400_000)
  await awaitWorkingParts(run, working)
  expect(run.ending.reminders).toEqual([expect.stringContaining('certificates have expired')])
  await run.close()
})
