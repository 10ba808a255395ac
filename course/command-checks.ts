// The checks of the system `cluster` that run commands of andamio, which a system cannot import.

import { type Check, expect } from '../engine/play/steps/checks.ts'
import { truncateList } from '../engine/report/text.ts'
import { controlPlaneGroup } from '../kube/api/cluster.ts'
import { type Diagnostics, gatherDiagnostics } from '../lab/commands/diagnose/diagnose.ts'
import type { CommandChecks } from '../lab/course.ts'
import { drillCheck } from './commands/drill/check.ts'
import cluster from './systems/cluster/system.ts'

/** Files of `diagnose`, each with a pattern that matches real content but no error message. */
const expectedFiles = (
  nodes: readonly string[],
  controlPlanes: readonly string[],
): readonly (readonly [string, RegExp])[] => [
  ['cluster/nodes.json', /"allocatable"/],
  ['cluster/pods.json', /"requests"/],
  ['cluster/services.json', /"clusterIP"/],
  ['cluster/endpointslices.json', /"addresses"/],
  // Events expire after an hour.
  ['cluster/events.json', /^\[/],
  ...nodes.flatMap(host => [
    [`hosts/${host}/kubelet.log`, /kubelet\[\d+\]/] as const,
    [`hosts/${host}/containers.txt`, /RUNNING/] as const,
    [`hosts/${host}/network.txt`, /flannel/] as const,
    [`hosts/${host}/memory.txt`, /MemAvailable/] as const,
  ]),
  ...controlPlanes.map(host => [`hosts/${host}/control-plane.log`, /^== .*kube-scheduler.*\n\d/m] as const),
]

export function evaluateDiagnosis(
  gathered: readonly Diagnostics[],
  nodes: readonly string[],
  controlPlanes: readonly string[],
): string {
  const unreachable = gathered.flatMap(({ from, why }) => (why === undefined ? [] : `${from}: ${why}`))
  expect(unreachable.length === 0, `nothing from ${unreachable.join('; ')}`, 'Find the cause with status.')
  const files = new Map(gathered.flatMap(({ parts }) => parts.map(({ path, content }) => [path, content])))
  const empty = expectedFiles(nodes, controlPlanes).filter(([path, text]) => !text.test(files.get(path) ?? ''))
  expect(
    empty.length === 0,
    `no data in ${truncateList(
      empty.map(([path]) => path),
      5,
    ).join(', ')}`,
  )
  const logs = [...files].filter(([path, text]) => path.startsWith('cluster/logs/') && /^(?!no log: )./.test(text))
  expect(logs.length > 0, 'no container logs')
  const previous = logs.filter(([path]) => path.endsWith('.previous.log')).length
  return (
    `${files.size} files: nodes, pods, endpoints, events; journals and containers of ${nodes.join(', ')}; ` +
    `${logs.length} container logs, ${previous} from before a restart`
  )
}

const diagnosis: Check = {
  id: 'S4-32',
  title: 'diagnose gathers objects, events and logs from the cluster and its hosts',
  async look(run) {
    const { groups } = run.lab
    return evaluateDiagnosis(
      await gatherDiagnostics(run),
      groups.get('cluster') ?? [],
      groups.get(controlPlaneGroup) ?? [],
    )
  },
}

export const commandChecks: CommandChecks = (system, run) =>
  system === cluster ? { harmless: [diagnosis], disruptive: [drillCheck(run)] } : { harmless: [], disruptive: [] }
