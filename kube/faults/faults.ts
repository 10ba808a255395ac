// Faults as data: each says what it changes and what was there before, so that another run can undo it.
import { isDeepStrictEqual } from 'node:util'
import type { Run } from '../../engine/play/run/run.ts'
import type { Change, Json } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { controlPlaneGroup } from '../api/cluster.ts'
import { type AnyObject, type ManagedFields, type ObjectRef, type Pod, refOf, showRef } from '../api/objects.ts'
import { clusterOf, until, writerOf } from '../checks/cluster-reader.ts'
import { startHosts, waitUntilLabReady } from '../checks/hosts.ts'
import { etcdHostsOf } from '../control-plane/etcd.ts'
import { type Component, components, type NodePaths, nodePaths } from '../kubeadm/config.ts'
import { isOurApply } from '../manifest/ownership.ts'
import { type FieldPath, fieldAt } from '../manifest/read/parsed.ts'
import { statusOf } from '../manifest/status.ts'
import { expectPresent } from '../nodes/target.ts'
import { type HostComponent, isUnit, startComponents, stopComponents, untilHealthy } from './components.ts'

interface FieldFault {
  readonly kind: 'field'
  readonly ref: ObjectRef
  readonly path: FieldPath
  readonly value: Json
  /** Null if the field was not set. */
  readonly original: Json
  /** Restored by `undo`: a patch takes ownership of a field, and the next apply could no longer remove it. */
  readonly managedFields?: readonly ManagedFields[]
}

export type Fault =
  | FieldFault
  | ({ readonly kind: 'stopped' } & HostComponent)
  | { readonly kind: 'misspelled-flag'; readonly host: string; readonly name: Component }
  | { readonly kind: 'powered-off'; readonly host: string }
  | { readonly kind: 'no-forwarding'; readonly host: string }

export type HostFault = Exclude<Fault, FieldFault>

/** Whether the fault is in a running host's memory only. */
export const endsAtBoot = (fault: Fault): fault is HostFault =>
  fault.kind === 'no-forwarding' || (fault.kind === 'stopped' && isUnit(fault.name))

interface Handler<F> {
  /** What is broken, by the name that `status` gives it. */
  part(fault: F): string
  change(fault: F): Change
  /** Its output must not reveal the fault. */
  inject(run: Run, fault: F): Promise<unknown>
  /** False if it was repaired, in whatever way. */
  remains(run: Run, fault: F): Promise<boolean>
  /** Also works if the fault was injected in part, or not at all. */
  undo(run: Run, fault: F): Promise<unknown>
  /** Waits until what was broken works again. */
  recover?(run: Run, fault: F, limitSeconds: number): Promise<unknown>
}

const runOnHost = async (run: Run, host: string, what: string, script: string) =>
  (await run.hosts.writer(host)).run(script, { what })

async function testOnHost(run: Run, host: string, condition: string): Promise<boolean> {
  const answer = await run.reach().readOn(host, `if ${condition}; then echo yes; fi`)
  return expectPresent(answer, `The state of ${host}`).trim() === 'yes'
}

const manifestOf = (name: Component, paths = nodePaths()): string => `${paths.manifests}/${name}.yaml`

export const flags = { right: '--kubeconfig=', wrong: '--kubeconfg=' }

/** The new file is written outside the kubelet's folder, where it would be a second manifest. */
export const replaceFlagScript = (name: Component, from: string, to: string, paths: NodePaths = nodePaths()): string =>
  sh`manifest=${manifestOf(name, paths)} new=${`${paths.kubernetes}/.${name}.new`}
if grep -qse ${from} "$manifest"; then
  umask 077
  sed ${`s/${from}/${to}/`} "$manifest" >"$new"
  mv -f "$new" "$manifest"
fi`

export function fieldFault(object: AnyObject, path: FieldPath, value: Json): Fault {
  const { managedFields } = object.metadata
  const original = fieldAt(object, path) ?? null
  return {
    kind: 'field',
    ref: refOf(object),
    path,
    value,
    original,
    ...(managedFields?.some(isOurApply) && { managedFields }),
  }
}

/** A merge patch that sets one field. It cannot address an item of a list, so it repeats the whole list. */
export function patchFor(live: unknown, [key, ...rest]: FieldPath, value: Json, isInList = false): Json {
  if (key === undefined) return value
  const inner = patchFor(fieldAt(live, [key]), rest, value, isInList || Array.isArray(live))
  if (Array.isArray(live)) return live.map((item, index) => (index === key ? inner : item))
  return { ...(isInList && (live as object)), [key]: inner }
}

/** False if the object is gone. */
async function setField(run: Run, { ref, path }: FieldFault, value: Json): Promise<boolean> {
  const api = await writerOf(run)
  const live = await api.get(ref)
  if (live) await api.patch(ref, patchFor(live, path, value))
  return live !== undefined
}

/** A kubelet cannot report while the API is down, so mirror pods may still list containers that are gone. */
async function findStaleMirrorPods(run: Run): Promise<string | undefined> {
  const where = { namespace: 'kube-system', labelSelector: 'tier=control-plane' }
  const pods = await (await clusterOf(run)).list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where)
  const stale = run.hosts.inGroup(controlPlaneGroup).map(async host => {
    const answer = await run.reach().readOn(host, 'ls /run/containerd/io.containerd.runtime.v2.task/k8s.io')
    const running = expectPresent(answer, `The containers of ${host}`).split('\n')
    const isCurrent = ({ status }: Pod): boolean =>
      running.some(id => status.containerStatuses?.[0]?.containerID === `containerd://${id}`)
    return components
      .filter(name => name !== 'etcd' || etcdHostsOf(run.reach()).includes(host))
      .map(name => `${name}-${host}`)
      .filter(name => !pods.some(pod => pod.metadata.name === name && isCurrent(pod)))
  })
  const names = (await Promise.all(stale)).flat()
  return names.length === 0 ? undefined : `missing or stale pod status for ${names.join(', ')}`
}

async function untilComponentWorks(run: Run, part: HostComponent, limitSeconds: number): Promise<void> {
  // API servers take a while to reconnect to etcd.
  const hosts = part.name === 'etcd' ? run.hosts.inGroup(controlPlaneGroup) : []
  await untilHealthy(run, [part, ...hosts.map(host => ({ host, name: 'kube-apiserver' as const }))], limitSeconds)
  if (!isUnit(part.name))
    await until(
      run,
      'the pods of the control plane',
      limitSeconds,
      async () => (await findStaleMirrorPods(run)) ?? true,
    )
}

const forwarding = 'net.ipv4.ip_forward'
const powerOffLimitSeconds = 120

const handlers: { readonly [K in Fault['kind']]: Handler<Extract<Fault, { kind: K }>> } = {
  field: {
    part: ({ ref }) => showRef(ref),
    change: ({ path, original, value }) => ({ attribute: path.join('.'), before: original, after: value }),
    inject: (run, fault) => setField(run, fault, fault.value),
    async remains(run, { ref, path, value }) {
      const live = await (await clusterOf(run)).get(ref)
      return live === undefined || isDeepStrictEqual(fieldAt(live, path), value)
    },
    async undo(run, fault) {
      const { ref, original, managedFields } = fault
      if (!(await setField(run, fault, original)))
        run.ending.remind(`${showRef(ref)} was deleted; up creates it again.`)
      else if (managedFields) await (await writerOf(run)).patch(ref, { metadata: { managedFields } })
    },
    recover: (run, { ref }, limitSeconds) =>
      until(run, showRef(ref), limitSeconds, async () => {
        const live = ref.kind === 'Deployment' ? await (await clusterOf(run)).get(ref) : undefined
        return (live && statusOf(live).why) || true
      }),
  },
  stopped: {
    part: ({ host, name }) => `${name} on ${host}`,
    change: ({ name }) =>
      isUnit(name)
        ? { attribute: 'unit', before: 'active', after: 'stopped' }
        : { attribute: 'manifest', before: 'in place', after: 'moved aside' },
    inject: (run, part) => stopComponents(run, [part]),
    remains: (run, { host, name }) =>
      testOnHost(
        run,
        host,
        isUnit(name) ? sh`! systemctl is-active --quiet ${name}` : sh`[ ! -e ${manifestOf(name)} ]`,
      ),
    undo: (run, part) => startComponents(run, [part]),
    recover: untilComponentWorks,
  },
  'misspelled-flag': {
    part: ({ host, name }) => `${name} on ${host}`,
    change: () => ({ attribute: 'flag', before: flags.right, after: flags.wrong }),
    inject: (run, { host, name }) =>
      runOnHost(run, host, `edit the manifest of ${name}`, replaceFlagScript(name, flags.right, flags.wrong)),
    remains: (run, { host, name }) => testOnHost(run, host, sh`! grep -qse ${flags.right} ${manifestOf(name)}`),
    undo: (run, { host, name }) =>
      runOnHost(run, host, `edit the manifest of ${name}`, replaceFlagScript(name, flags.wrong, flags.right)),
    recover: untilComponentWorks,
  },
  'powered-off': {
    part: ({ host }) => `host ${host}`,
    change: () => ({ attribute: 'power', before: 'on', after: 'off' }),
    async inject(run, { host }) {
      await runOnHost(run, host, 'sync', 'sync')
      const { connection } = await run.hosts.session(host)
      // The connection ends with the host.
      await connection
        .exec('sh -s', { stdin: 'systemctl poweroff --force\n', timeoutSeconds: 30 })
        .catch(() => undefined)
      await until(run, 'the fault to take effect', powerOffLimitSeconds, async () => {
        await run.hosts.find()
        return run.hosts.found.get(host)?.is === 'stopped' ? true : 'not yet'
      })
    },
    remains: async (run, { host }) => run.hosts.found.get(host)?.is !== 'running',
    undo: async (run, { host }) => run.hosts.found.get(host)?.is === 'stopped' && startHosts(run),
    recover: waitUntilLabReady,
  },
  'no-forwarding': {
    part: ({ host }) => `IP forwarding on ${host}`,
    change: () => ({ attribute: forwarding, before: 1, after: 0 }),
    inject: (run, { host }) => runOnHost(run, host, 'sysctl', `sysctl -qw ${forwarding}=0`),
    remains: (run, { host }) => testOnHost(run, host, 'grep -qx 0 /proc/sys/net/ipv4/ip_forward'),
    undo: (run, { host }) => runOnHost(run, host, 'sysctl', `sysctl -qw ${forwarding}=1`),
  },
}

const handlerOf = (fault: Fault) => handlers[fault.kind] as Handler<Fault>

export const isFault = (value: unknown): value is Fault => Object.hasOwn(handlers, String(fieldAt(value, ['kind'])))

export const faultTargetOf = (fault: Fault): string => handlerOf(fault).part(fault)

export function changeOf(fault: Fault): Change {
  const { attribute, ...values } = handlerOf(fault).change(fault)
  return { attribute: `${faultTargetOf(fault)}: ${attribute}`, ...values }
}

/** Works on all faults at once, and waits for all before it throws the first failure. */
async function forAll<T>(faults: readonly Fault[], work: (fault: Fault) => Promise<T>): Promise<readonly T[]> {
  const results = faults.map(work)
  await Promise.allSettled(results)
  return Promise.all(results)
}

/** Skips the faults of hosts that no longer exist. */
const onExistingHosts = (run: Run, faults: readonly Fault[]): readonly Fault[] =>
  faults.filter(fault => !('host' in fault) || (run.hosts.found.get(fault.host)?.is ?? 'absent') !== 'absent')

export const injectFaults = (run: Run, faults: readonly Fault[]) =>
  forAll(faults, fault => handlerOf(fault).inject(run, fault))

export const isAnyFaultActive = async (run: Run, faults: readonly Fault[]): Promise<boolean> =>
  (await forAll(onExistingHosts(run, faults), fault => handlerOf(fault).remains(run, fault))).includes(true)

export const undoFaults = (run: Run, faults: readonly Fault[]) =>
  forAll(onExistingHosts(run, faults), fault => handlerOf(fault).undo(run, fault))

export async function untilRecovered(run: Run, faults: readonly Fault[], limitSeconds: number): Promise<void> {
  for (const fault of onExistingHosts(run, faults)) await handlerOf(fault).recover?.(run, fault, limitSeconds)
}
