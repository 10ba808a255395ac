import pLimit from 'p-limit'
import { AndamioError } from '../../engine/errors.ts'
import type { Json } from '../../engine/report/events.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { type Answer, type ApiProbe, type ApiTarget, present, type Reach } from '../../engine/resource/probe.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cluster, controlPlaneGroup } from '../api/cluster.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'

export interface NodesReader {
  /** Output of a read-only script; absent while the host does not exist. */
  read(host: string, script: string, timeoutSeconds?: number): Promise<Answer<string>>
  api(): Promise<Answer<ClusterReader>>
  readonly tunnelTo?: Reach['tunnelTo']
}

export interface NodesWriter extends NodesReader {
  readonly consent: Reach['consent']
  hostsOf(group: string): readonly string[]
  shell(host: string): Promise<HostShell>
  /** Throws unless the cluster exists. */
  apiWriter(): Promise<ClusterWriter>
  /**
   * A rolling change: runs `change` when no other host is being changed in this way. Once a change has failed, throws
   * `rollout-stopped` for all that follow.
   */
  runSerially<T>(host: string, change: () => Promise<T>): Promise<T>
  /** Runs `work` once per name and run; later calls share its result. */
  once(name: string, work: () => Promise<unknown>): Promise<unknown>
}

/** The hosts of the cluster together with its API, for state that one script on one host cannot determine. */
export const nodes: ApiTarget<NodesReader, NodesWriter> = {
  name: cluster.name,
  group: controlPlaneGroup,
  async open(lab: Reach) {
    const reader = readerOf(lab)
    const runSerially = createQueue()
    const done = new Map<string, Promise<unknown>>()
    const once: NodesWriter['once'] = (name, work) =>
      done.set(name, done.get(name) ?? work()).get(name) as Promise<unknown>
    async function apiWriter(target: string): Promise<ClusterWriter> {
      return expectPresent(await lab.api(cluster), 'The cluster').writerFor(target)
    }
    return present({
      reader,
      writerFor: target => ({
        ...reader,
        consent: lab.consent,
        hostsOf: lab.hostsOf,
        shell: lab.shellOn,
        apiWriter: () => apiWriter(target),
        runSerially,
        once,
      }),
      roundTrips: () => 0,
      close: async () => undefined,
    })
  },
}

export const readerOf = (lab: Reach): NodesReader => ({
  read: lab.readOn,
  tunnelTo: lab.tunnelTo,
  api: () => lab.api(cluster).then(session => (session.is === 'present' ? present(session.state.reader) : session)),
})

export const nodesProbe = <S extends Json>(
  read: (reader: NodesReader) => Promise<Answer<S>>,
): ApiProbe<S, NodesReader> => ({
  of: 'api',
  target: nodes,
  read,
})

/** Returns the state, or throws `state-unknown`. For `apply`, which cannot continue without it. */
export function expectPresent<S>(answer: Answer<S>, what: string): S {
  if (answer.is === 'present') return answer.state
  throw new AndamioError({
    code: 'state-unknown',
    message: `${what} cannot be read`,
    cause: answer.is === 'unknown' ? answer.why : 'it does not exist',
    next: 'Fix the cause above, then run the same command again.',
  })
}

export function createQueue(): NodesWriter['runSerially'] {
  const limit = pLimit(1)
  let failedOn: string | undefined
  return (host, change) =>
    limit(async () => {
      if (failedOn !== undefined) throw rolloutStopped(host, failedOn)
      return change().catch(error => {
        failedOn = host
        throw error
      })
    })
}

const rolloutStopped = (host: string, failedOn: string): AndamioError =>
  new AndamioError({
    code: 'rollout-stopped',
    message: `${host} was left unchanged, because the change failed on ${failedOn}`,
    place: host,
    next: `Fix the error of ${failedOn}, then run the same command again.`,
  })

/** File contents, keyed by path. A file that is missing or empty has no entry. */
export type Files = ReadonlyMap<string, string>

/**
 * Prints the lines of files that match `pattern`, each prefixed with its path. One process, however many files there
 * are.
 */
export const filesScript = (paths: readonly string[], pattern = ''): string =>
  sh`grep -HasE -e ${pattern} -- ${paths} || :`

/** The kernel truncates a process name (`comm`) to 15 characters. */
const commOf = (program: string): string => program.slice(0, 15)

/** Prints `running:NAME` for each running program, for `parseFiles`. pidof would scan /proc once per program. */
export const runningScript = (programs: readonly string[]): string =>
  sh`for name in $(grep -hxsF ${programs.flatMap(name => ['-e', commOf(name)])} /proc/[0-9]*/comm); do echo "running:$name"; done`

export const isRunning = (files: Files, program: string): boolean =>
  files.get('running')?.split('\n').includes(commOf(program)) ?? false

export function parseFiles(output: string): Files {
  const files = new Map<string, string>()
  for (const line of output.split('\n')) {
    const colon = line.indexOf(':')
    if (colon < 0) continue
    const path = line.slice(0, colon)
    files.set(path, `${files.get(path) ?? ''}${line.slice(colon + 1)}\n`)
  }
  return files
}
