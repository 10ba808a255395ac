import { expect, test } from 'vitest'
import { AndamioError } from '../../../engine/errors.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import { strictProvider } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import type { BilledDisk, BilledHost, Provider } from '../../../engine/provider/provider.ts'
import type { Event } from '../../../engine/report/events.ts'
import { billByLab, cost, estimate, expired, isExpired } from './bill.ts'

const now = Date.parse('2026-11-21T12:00:00Z')
const host = (name: string, more: Partial<BilledHost> = {}): BilledHost => ({
  lab: 'lab',
  id: 'aa',
  host: name,
  state: 'running',
  type: 't3.small',
  since: '2026-11-21T10:00:00.000Z',
  usdPerHour: 0.5,
  ...more,
})

test('sums up the hosts of a lab, and separates labs with the same name', () => {
  const { usdPerHour: _, ...unpriced } = host('cp', { id: 'bb', type: 'x9.huge' })
  const hosts = [
    host('worker1', { expires: '2026-11-21T18:00:00.000Z' }),
    host('cp', { since: '2026-11-21T08:00:00.000Z', expires: '2026-11-21T11:00:00.000Z', usdPerHour: 1 }),
    ...[unpriced, host('nfs', { id: 'bb' })],
  ]
  const labs = billByLab({ hosts, disks: [] }, now)
  expect(labs).toEqual([
    {
      lab: 'lab',
      id: 'aa',
      hosts: ['cp', 'worker1'],
      stopped: [],
      leftDisks: [],
      since: '2026-11-21T08:00:00.000Z',
      expires: '2026-11-21T11:00:00.000Z',
      usdPerHour: 1.5,
      usdSoFar: 5,
      usdPerHourKnown: 1.5,
      unpriced: [],
    },
    {
      lab: 'lab',
      id: 'bb',
      hosts: ['cp', 'nfs'],
      stopped: [],
      leftDisks: [],
      since: '2026-11-21T10:00:00.000Z',
      expires: null,
      usdPerHour: null,
      usdSoFar: null,
      usdPerHourKnown: 0.5,
      unpriced: ['x9.huge'],
    },
  ])
  expect(labs.map(lab => isExpired(lab, now))).toEqual([true, false])
})

const eventsOf = async (step: ReturnType<typeof cost>, bill?: Provider['bill'], more?: Partial<Provider>) => {
  const { events } = await performSteps([step], {
    options: { playbook: 'cost' },
    provider: async () => ({ ...strictProvider({}), ...(bill ? { bill } : {}), ...more }),
    connect: () => () => Promise.reject(new RunStopped(70)),
  })
  return events
}

const billed =
  (...hosts: BilledHost[]) =>
  async () => ({ hosts, disks: [] })

test('the search for expired labs fails only if there is one', async () => {
  const over = await eventsOf(expired(), billed(host('cp', { expires: '2020-01-01T00:00:00.000Z' })))
  expect(over.at(-1)).toMatchObject({
    exit: 70,
    failure: { code: 'labs-expired', cause: expect.stringContaining('lab (aa): 1 host since') },
  })
  const none = await eventsOf(expired(), billed(host('cp', { expires: '2999-01-01T00:00:00.000Z' }), host('nfs')))
  expect(none.slice(-2)).toMatchObject([{ text: 'No lab at static has expired.' }, { exit: 0 }])
})

test('reports the known prices of a lab with a host of unknown price', async () => {
  const { usdPerHour: _, ...unpriced } = host('nfs', { type: 'x9.huge' })
  expect(await eventsOf(cost(), billed(host('cp'), unpriced))).toContainEqual(
    expect.objectContaining({
      text: expect.stringContaining('about 0.50 USD an hour excluding x9.huge, whose price is not known, never ends'),
    }),
  )
})

test('reports each lab as text and data; a provider without costs says so', async () => {
  const events = await eventsOf(cost(), billed(host('cp')))
  expect(events).toContainEqual(
    expect.objectContaining({ type: 'notice', data: expect.objectContaining({ lab: 'lab', usdPerHour: 0.5 }) }),
  )
  expect((await eventsOf(cost())).at(-2)).toMatchObject({ text: 'Provider `static` has no running costs.' })
})

test('a detached disk belongs to its lab, and makes a lab of its own if nothing else is left', async () => {
  const disk = (more: Partial<BilledDisk> = {}): BilledDisk => ({
    lab: 'lab',
    id: 'aa',
    disk: 'vol-1',
    gibibytes: 500,
    since: '2026-11-21T11:00:00.000Z',
    usdPerHour: 0.25,
    ...more,
  })
  const bill = { hosts: [host('cp')], disks: [disk(), disk({ id: 'bb', disk: 'vol-2' })] }
  const labs = billByLab(bill, now)
  expect(labs.map(({ id, hosts, usdPerHour, usdSoFar }) => [id, hosts.length, usdPerHour, usdSoFar])).toEqual([
    ['aa', 1, 0.75, 1.25],
    ['bb', 0, 0.25, 0.25],
  ])
  expect(labs[1]).toMatchObject({ leftDisks: [{ disk: 'vol-2', gibibytes: 500 }], expires: null })
  const texts = (await eventsOf(cost(), async () => bill)).flatMap(event => (event.type === 'notice' ? event.text : []))
  expect(texts).toContainEqual(
    expect.stringMatching(/^lab \(bb\): 0 hosts, vol-2 of 500 GiB not attached to a host, since /),
  )
})

test('reports an expiry only if a login has set it, and none for stopped hosts and leftover disks', async () => {
  const later = { expires: '2999-01-01T00:00:00.000Z' }
  const stopped = { state: 'stopped', usdPerHour: 0.01 }
  const disk: BilledDisk = { lab: 'lab', id: 'dd', disk: 'vol-1', gibibytes: 500, usdPerHour: 0.25 }
  const bill = {
    hosts: [
      ...[host('cp', later), host('nfs', { ...later, ...stopped })],
      ...[host('nfs', { id: 'bb', ...stopped }), host('nfs', { id: 'cc', ...later, ...stopped })],
    ],
    disks: [disk],
  }
  const textsOf = (events: readonly Event[]) => events.flatMap(event => (event.type === 'notice' ? event.text : []))
  const texts = textsOf(await eventsOf(cost(), async () => bill))
  const totals = texts.map(text => /USD since the last start|[\d.]+ USD a month/.exec(text)?.[0])
  expect(totals).toEqual(['USD since the last start', '7.30 USD a month', '7.30 USD a month', '182.50 USD a month'])
  const ends = texts.map(text => text.split(/(?:last start|a month), /)[1])
  const over = 'expires at 2999-01-01 00:00 UTC'
  expect(ends).toEqual([
    `${over}, then ends by itself; nfs is stopped but not deleted`,
    'never ends by itself; nfs is stopped but not deleted',
    `${over}, but never ends by itself; nfs is stopped but not deleted`,
    'never ends by itself',
  ])
  const looked = await eventsOf(expired(), async () => bill)
  expect(textsOf(looked).map(text => text.slice(0, 8))).toEqual(['lab (bb)', 'lab (cc)', 'lab (dd)', 'No lab a'])
  expect(looked.at(-1)).toMatchObject({ exit: 0 })
})

test("reports labs even if another user's lab has this lab's name", async () => {
  const findNameConflict = async () => ({ code: 'lab-name-taken', message: 'It is taken' })
  for (const step of [cost(), expired()])
    expect((await eventsOf(step, billed(host('cp')), { findNameConflict })).at(-1)).toMatchObject({ exit: 0 })
  const { anyLab: _, ...own } = cost()
  expect((await eventsOf(own, billed(host('cp')), { findNameConflict })).at(-1)).toMatchObject({
    failure: { code: 'lab-name-taken' },
  })
})

test('estimates the cost of a lab without credentials', async () => {
  const find = () => Promise.reject(new AndamioError({ code: 'ec2-no-credentials', message: 'There are none' }))
  const events = await eventsOf(estimate(), undefined, { find, estimate: () => 'It costs 1 USD.' })
  expect(events.slice(-2)).toMatchObject([
    { type: 'notice', text: 'It costs 1 USD.' },
    { exit: 70, failure: { code: 'ec2-no-credentials' } },
  ])
  expect((await eventsOf(estimate())).map(({ type }) => type)).toEqual(['run.start', 'run.end'])
})
