import { expect, it } from 'vitest'
import type { Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import type { Event } from '../../../engine/report/events.ts'
import { present } from '../../../engine/resource/resource.ts'
import { staticProvider } from '../../../providers/static/static.ts'
import { askToRetire, retire } from './retire.ts'

/** Runs a check of a lab whose cluster has these nodes, and whose inventory has one host, `cp`. */
function look(nodes: readonly string[], make: () => readonly Step[] = () => [retire()]): Promise<readonly Event[]> {
  const reader = {
    list: async ({ kind }: { kind: string }) => (kind === 'Node' ? nodes : []).map(name => ({ metadata: { name } })),
  }
  const answering: Step = {
    title: 'a cluster that answers',
    roles: [],
    groups: [],
    async perform(run: Run) {
      run.hosts.api = async () =>
        present({ reader, writerFor: () => undefined, roundTrips: () => 0, close: async () => undefined } as never)
    },
  }
  return eventsOf([answering, ...make()], { check: true })
}

/** Returns the events of a run in a lab with one listed host; the provider's other hosts are `retired`. */
async function eventsOf(
  steps: readonly Step[],
  { check, retired = [] }: { readonly check: boolean; readonly retired?: readonly string[] },
): Promise<readonly Event[]> {
  const { events } = await performSteps(steps, {
    lab: {
      ...labOf(['cp'], { cluster: ['cp'] }),
      name: 'own',
      file: 'own.yaml',
      hosts: [{ name: 'cp', groups: ['all', 'cluster'], size: { address: '192.0.2.1' }, vars: {} }],
    },
    options: { check },
    provider: async context => {
      const provider = staticProvider(context)
      const hosts = new Map(retired.map(name => [name, []]))
      return { ...provider, destroy: () => ({ ...provider.destroy(), hosts }) }
    },
  })
  return events
}

const notices = (events: readonly Event[]) => events.flatMap(event => (event.type === 'notice' ? [event.text] : []))

it('reports last that a static host is no longer a node and was left unchanged', async () => {
  const events = await look(['cp', 'worker3'])
  expect(events.at(-1)).toMatchObject({ type: 'run.end', exit: 2 })
  expect(events.at(-2)).toMatchObject({
    type: 'notice',
    text: expect.stringMatching(
      /^worker3 would be removed from the cluster, .* run kubeadm reset there to prevent that\. .* the cluster's keys/,
    ),
  })
  expect(notices(events).slice(0, -1)).toEqual(['Would destroy on worker3: its Node, with the access to its volumes'])
})

it('reports nothing if every node is listed', async () => {
  expect(notices(await look(['cp']))).toEqual([])
})

it('asks for confirmation before anything is done if hosts have left the inventory', async () => {
  const done: string[] = []
  const work: Step = { title: 'work', roles: [], groups: [], perform: async () => void done.push('work') }
  const unasked = await eventsOf([askToRetire(), work], { check: false, retired: ['worker3'] })
  expect(unasked.at(-1)).toMatchObject({
    type: 'run.end',
    exit: 64,
    failure: { code: 'cannot-ask', cause: expect.stringContaining('worker3') },
  })
  expect(done).toEqual([])
  await eventsOf([askToRetire(), work], { check: true, retired: ['worker3'] })
  await eventsOf([askToRetire(), work], { check: false })
  expect(done).toEqual(['work', 'work'])
})

it('keeps serving leaving nodes until they are removed, and only if there are any', async () => {
  const seen: string[] = []
  const step = (title: string): Step => ({
    title,
    roles: [],
    groups: [],
    perform: async run => {
      seen.push(`${title}: ${run.view('cp').lab.fact('nodes that leave').value ?? 'none leave'}`)
    },
  })
  const plays = () => [askToRetire(), step('export'), retire(step('narrow'))]
  await look(['cp', 'worker3'], plays)
  expect(seen.splice(0)).toEqual(['export: kept', 'narrow: kept'])
  await look(['cp'], plays)
  expect(seen.splice(0)).toEqual(['export: none leave'])
  await eventsOf(plays(), { check: true, retired: ['worker3'] })
  expect(seen).toEqual(['export: kept', 'narrow: kept'])
})
