/** Ends the servers of an app before their broker restarts, or after it has restarted by itself. */
import type { Change, Loss } from '../../engine/report/events.ts'
import { type AnyResource, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { type AnyObject, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { brokerAnnotation, type Calls, findCalls } from './callers.ts'
import type { Catalog, Declared } from './catalog.ts'
import { readPods } from './diagnosis.ts'
import { hasForgottenServers } from './forgotten-servers.ts'
import { readTime } from './judge/pod-failures/evidence.ts'
import { findTerminatingClaimLosses, podDataLosses } from './losses.ts'
import { manifest } from './manifest.ts'
import { fieldAt } from './read/parsed.ts'

const limitSeconds = 300

/** The Deployments that run, and whose broker is about to get new pods, or has forgotten them. */
type Running = readonly { readonly id: string; readonly loses: readonly Loss[] }[]

const listLive = async (
  reader: Pick<ClusterReader, 'find'>,
  workloads: readonly Declared[],
): Promise<readonly AnyObject[]> =>
  (await Promise.all(workloads.map(({ ref }) => reader.find(ref)))).flatMap(object => object ?? [])

async function readIfForgotten(reader: ClusterReader, { called, callers }: Calls): Promise<boolean> {
  async function listPods(workloads: readonly Declared[]): Promise<readonly Pod[]> {
    const live = await listLive(reader, workloads)
    return (await Promise.all(live.map(object => readPods(reader, object)))).flatMap(({ current }) => current)
  }
  return hasForgottenServers(...(await Promise.all([listPods(called), listPods(callers), readTime(reader)])))
}

const replacesPods = ({ attribute, before }: Change): boolean =>
  /^(object$|spec\.template\.)/.test(attribute) || (attribute === 'spec.replicas' && before === 0)

/**
 * A server registers only at its start, and goes on sending heartbeats to a new broker, which a course's broker does
 * not survive. So the servers' Deployments are deleted before their broker's pods are replaced, and applied afterwards.
 */
function serversEnded(
  app: string,
  { callers, called }: Calls,
  catalog: Catalog,
  isRestart = false,
): Resource<Running, ClusterWriter> {
  const compare = async (reader: ClusterReader, declared: Declared) => {
    const { probe } = manifest(declared, catalog)
    const found = probe.of === 'api' ? await probe.read(reader) : absent
    return found.is === 'present' ? found.state : undefined
  }
  async function read(reader: ClusterReader): Promise<Running> {
    const compareAll = async (all: readonly Declared[]) =>
      isRestart ? [] : Promise.all(all.map(declared => compare(reader, declared)))
    const brokers = await compareAll(called)
    const getsNewPods = isRestart || brokers.some(broker => !broker || broker.differs.some(replacesPods))
    if (!getsNewPods && !(await readIfForgotten(reader, { callers, called }))) return []
    const [servers, live] = await Promise.all([
      compareAll(callers),
      Promise.all(callers.map(({ ref }) => reader.find(ref))),
    ])
    // The run will end at that refusal, with the old pods in place.
    if ([...brokers, ...servers].some(comparison => comparison?.refusal)) return []
    const running = callers.map(async ({ id }, index) => {
      const [object, { differs = [] } = {}] = [live[index], servers[index]]
      if (!object) return []
      const ofUpdate = differs.flatMap(({ loses = [] }) => loses)
      const ofPods = podDataLosses(object)
      return { id, loses: [...ofUpdate, ...ofPods, ...(await findTerminatingClaimLosses(reader, [object]))] }
    })
    const found = (await Promise.all(running)).flat()
    // A guess is not worth any data. The verdict then advises a restart.
    return getsNewPods || found.every(({ loses }) => loses.length === 0) ? found : []
  }
  return {
    kind: 'servers-ended',
    id: app,
    asksEarly: true,
    probe: { of: 'api', target: cluster, read: async (reader: ClusterReader) => present(await read(reader)) },
    diff: current =>
      (current.is === 'present' ? current.state : []).map(({ id, loses }) => ({
        attribute: id,
        before: 'running',
        after: 'ended',
        ...(loses.length > 0 && { loses }),
      })),
    async apply(on) {
      for (const object of await listLive(on, callers))
        await on.delete(refOf(object), object.metadata.uid, 'Foreground')
      await on.until('the old servers to end, so that new ones register with their broker', limitSeconds, async () => {
        const remaining = await listLive(on, callers)
        return remaining.length === 0 || remaining.map(({ metadata }) => metadata.name).join(', ')
      })
    },
  }
}

function findCallsOfBrokers(catalog: Catalog, app: string): Calls {
  const objects = catalog.objects.filter(({ bundle }) => bundle.name === app)
  return findCalls(objects, catalog, ({ object }) => fieldAt(object, brokerAnnotation) !== undefined)
}

const isDeployment = ({ ref }: Declared): boolean => ref.kind === 'Deployment'

/** The brokers of an app, with the Deployments that call them. */
export function findBrokers(catalog: Catalog, app: string): Calls {
  const calls = findCallsOfBrokers(catalog, app)
  return { ...calls, callers: calls.callers.filter(isDeployment) }
}

const brokersOf = (app: string): string => `brokers of ${app}`

/**
 * For a restart of the app, after which its manifests are applied. `deletePods` gets the workloads whose pods it leaves
 * out. No new broker may start beside an old server, so their grace periods overlap only if its Deployment goes too.
 */
export function endApp(
  catalog: Catalog,
  app: string,
  deletePods: (ended: readonly Declared[]) => AnyResource,
): readonly AnyResource[] {
  const calls = findBrokers(catalog, app)
  if (calls.callers.length === 0) return [deletePods([])]
  const servers = serversEnded(app, calls, catalog, true)
  const all = [...calls.called, ...findCallsOfBrokers(catalog, app).callers]
  if (!all.every(isDeployment)) return [servers, deletePods([])]
  const brokers = serversEnded(brokersOf(app), { callers: calls.called, called: [] }, catalog, true)
  return [servers, brokers, { ...deletePods(all), asksEarly: true as const }].map(one => ({ ...one, batch: 'restart' }))
}

/** Adds the end of each app's servers before its brokers, and plans the servers' manifests as new objects after it. */
export function withServersEnded(resources: readonly AnyResource[], catalog: Catalog): readonly AnyResource[] {
  return catalog.bundles.reduce((list, bundle) => {
    const calls = findBrokers(catalog, bundle.name)
    const { callers } = calls
    const isOf = (some: readonly Declared[]) => (resource: AnyResource) =>
      resource.kind === 'manifest' && some.some(({ id }) => id === resource.id)
    const firstBroker = list.findIndex(isOf(calls.called))
    if (callers.length === 0 || firstBroker < 0 || list.findIndex(isOf(callers)) < firstBroker) return list
    const ended = { ...serversEnded(bundle.name, calls, catalog), system: bundle.system }
    const asNewAfter = (id: string, resource: AnyResource): AnyResource => ({
      ...resource,
      after: [...(resource.after ?? []), { kind: ended.kind, id }],
      diff: (current, will) => resource.diff(will.change({ kind: ended.kind, id }) ? absent : current, will),
    })
    return list
      .map(resource => (isOf(callers)(resource) ? asNewAfter(ended.id, resource) : resource))
      .map(resource => (isOf(calls.called)(resource) ? asNewAfter(brokersOf(bundle.name), resource) : resource))
      .toSpliced(firstBroker, 0, ended)
  }, resources)
}
