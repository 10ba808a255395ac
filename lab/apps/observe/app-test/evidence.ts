/** What a failed check shows: the app's answer and the logs of its pods, without secrets, and its likely cause. */

import type { Problem } from '../../../../engine/errors.ts'
import { clip } from '../../../../engine/report/text.ts'
import { sanitizeForLog } from '../../../../engine/shell/redact.ts'
import { keyOf, type Pod, refOf } from '../../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { listOwnSettings } from '../../../../kube/manifest/judge/clients.ts'
import { explainLog } from '../../../../kube/manifest/judge/pod-failures/crash-causes.ts'
import { lastWords, readLog } from '../../../../kube/manifest/judge/pod-failures/evidence.ts'
import { adviseOn } from '../../../../kube/manifest/judge/problem.ts'
import { declaredBy, type Snapshot, type Workload } from '../../../../kube/manifest/judge/snapshot.ts'
import { maskPasswordsIn, secretsInCommand, secretsOf } from '../../../../kube/manifest/passwords.ts'
import { podTemplatePath } from '../../../../kube/manifest/references.ts'
import { mappingAt } from '../../../../kube/manifest/selectors.ts'
import { findUnresolved } from '../../check/missing-references.ts'
import type { TestCheck } from '../../read/test-forms.ts'

type Mask = (text: string) => string

/** A shorter value of a Secret, such as `postgres`, is masked only if its key says that it is secret. */
const longValue = 16

/** Masks the run's secrets, and also those in the app's manifests and in the check: a command may print any of them. */
export function createMask(check: TestCheck, snapshot: Snapshot): Mask {
  const inObjects = declaredBy(snapshot).flatMap(({ object }) => {
    if (object.kind !== 'Secret') return listOwnSettings(object).flatMap(([name, value]) => secretsOf(name, value))
    const decoded = Object.entries(mappingAt(object, 'data')).map(([key, value]) => [
      key,
      Buffer.from(`${value}`, 'base64'),
    ])
    return [...decoded, ...Object.entries(mappingAt(object, 'stringData'))].flatMap(([key, value]) => [
      ...secretsOf(`${key}`, `${value}`),
      ...(`${value}`.length >= longValue ? [`${value}`] : []),
    ])
  })
  const inCheck =
    'http' in check
      ? Object.entries(check.headers ?? {}).flatMap(([name, value]) => [
          ...secretsInCommand([`${name}: ${value}`]),
          ...secretsOf(name, value),
        ])
      : secretsInCommand([check.run])
  return text => maskPasswordsIn(sanitizeForLog(sanitizeForLog(text, [...inObjects, ...inCheck])))
}

const shown = { lines: 4, columns: 200, pods: 2 }
/** Only this much is searched for secrets. It is cut to its size afterwards, so that no part of one remains. */
const maxLength = 100_000

/** The beginning of a body, or the end of a command's output. */
export function quoteOutput(check: TestCheck, text: string, mask: Mask): readonly string[] {
  if ('http' in check) {
    const body = mask(text.slice(0, maxLength)).replaceAll(/\s+/g, ' ')
    return body === '' ? [] : [`body: ${clip(body, shown.columns)}`]
  }
  const lines = mask(text.slice(-maxLength)).split('\n')
  return lines
    .filter(line => line.trim() !== '')
    .slice(-shown.lines)
    .map(line => clip(line, shown.columns))
}

const maxLogs = 12

interface Log {
  readonly pod: Pod
  readonly lines: readonly string[]
}

const hasError = ({ lines }: Log): boolean => lines.some(line => /error|exception/i.test(line))

/** It is unknown which of several pods has answered, so those whose logs name an error are preferred. */
export async function readLogs(reader: ClusterReader, pods: readonly Pod[], mask: Mask): Promise<readonly Log[]> {
  const logs = await Promise.all(
    pods.slice(0, maxLogs).map(async pod => {
      const container = pod.spec.containers[0]?.name ?? ''
      return { pod, lines: lastWords(container, mask(await readLog(reader, pod, container))) }
    }),
  )
  const withErrors = logs.filter(hasError).slice(0, shown.pods)
  return withErrors.length > 0 ? withErrors : logs.filter(({ lines }) => lines.length > 0).slice(0, 1)
}

export const quoteLogs = (logs: readonly Log[], pods: readonly Pod[]): readonly string[] => [
  ...(logs.length > 0 && pods.length > 1 ? [`from ${logs.map(({ pod }) => pod.metadata.name).join(' and ')}:`] : []),
  ...new Set(logs.flatMap(({ lines }) => lines)),
]

/** What the logs suggest. Without an error in them, replicas may only know different things. */
export function adviseOnLogs(logs: readonly Log[], pods: readonly Pod[], snapshot: Snapshot): string {
  for (const { pod, lines } of logs) {
    const cause = explainLog(pod, lines)
    if (cause) return adviseOn(cause, pod, snapshot)
  }
  const countOf = (workload: Workload): number => workload.pods.filter(pod => pods.includes(pod)).length
  const replicated = logs.some(hasError) ? undefined : snapshot.workloads.find(workload => countOf(workload) > 1)
  return replicated
    ? `Correct the app or its test. If the ${countOf(replicated)} replicas of ${replicated.declared.id} keep sessions or files to themselves, try one.`
    : 'Correct the app or its test.'
}

/** The plan's advice on a variable that names a Service, or a port of one, which the cluster lacks. */
export const findWrongAddress = (snapshot: Snapshot): Problem | undefined =>
  findUnresolved(
    snapshot.catalog,
    declaredBy(snapshot).filter(({ ref }) => podTemplatePath(ref)),
    () => true,
    () => undefined,
  ).find(({ address, undeclared }) => {
    const exists = undeclared && snapshot.services.some(service => keyOf(refOf(service)) === keyOf(undeclared))
    return address && !exists
  })
