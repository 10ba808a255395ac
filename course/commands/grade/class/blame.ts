// Decides whether a submission caused a failure. If that is uncertain, the student loses no points.

import type { Event, Failure } from '../../../../engine/report/events.ts'
import { mappingAt } from '../../../../kube/manifest/selectors.ts'
import type { Guess, GuessKind } from '../../../../lab/apps/guesses.ts'
import { restartedBroker } from '../../../../lab/apps/observe/announcement-rules.ts'
import type { ReportedCause } from '../../../../lab/commands/status/status.ts'

/**
 * - `rejected`: the submission's files or builds have a mistake, so nothing is deployed.
 * - `partial`: the submission is applied, but a workload does not become ready.
 * - `unknown`: the cause may be the lab, the network or this machine.
 */
export type Blame = 'rejected' | 'partial' | 'unknown'

const mistakesInFiles = [
  'app-invalid',
  'compose-invalid',
  'image-folder',
  'manifest-folder',
  'manifest-invalid',
  'manifest-render',
]

/** Messages of Go, curl, apt, pip, npm and the kubelet for network, registry, disk and memory failures. */
const outage =
  /dial tcp|(no such|unknown) host|TLS handshake|x509: |certificate verif|proxy(connect|error| auth)|connection (reset|refused|timed out)|timed? ?out|ended after|(could not|unable to) (resolve|connect)|failed to (connect|fetch|establish)|temporary (failure|error)|unreachable|download failed|ENOTFOUND|EAI_AGAIN|ECONN|too ?many ?requests|unauthorized|forbidden|\bE?(40[137]|429|50[0234])\b|bad gateway|service unavailable|no space left|ENOSPC|quota exceeded|input\/output error|out of memory|cannot allocate|killed|status 137|not permitted/i

/** Matches only kubelet and scheduler reasons, because the submission controls its logs and probe output. */
const podOutage = /Evicted|(disk|memory|pid)-?pressure|Insufficient|PodSandBox|mount\.nfs|no space left/i
/** A pod that is being created, and has no warning, still pulls its image. */
const unpulled = /ErrImagePull|ImagePullBackOff|(ContainerCreating|PodInitializing)[^:;|\n]*(;|\||$)/m

/** Messages of buildah for what Docker would build. */
const builderLimitation = /only supports|unknown flag|invalid mount|not supported/i

/** For an image without a base, only buildah's output names the instruction. */
const findFailedStep = ({ place = '', stderr = [] }: Failure): string | undefined =>
  place.startsWith('buildah ') ? /building at STEP "(.*)":/.exec(stderr.join('\n'))?.[1] : undefined

export function describeFailure(failure: Failure): string {
  const step = findFailedStep(failure)
  return step ? `Dockerfile: ${step} failed` : [failure.place, failure.message].filter(Boolean).join(': ')
}

/** Whether the hosts or this machine have failed, independently of the submission. */
export const isLabFailure = ({ code }: Failure): boolean =>
  /^(daemon|host|local-hosts|machine|mirror|subnet|ec2|go|no)-|^(disk-full|hypervisor-missing|unreachable)$/.test(code)

const detailsOf = ({ cause, stderr = [], next }: Failure): string => [cause, ...stderr, next].join('\n')

/** `root` is the submission's folder, and `apps` are the names of its apps in the inventory. */
export function blameFailure(failure: Failure, root: string, apps: readonly string[]): Blame {
  const { code, message, place = '' } = failure
  const details = detailsOf(failure)
  // Commands run in the parent of `root`, so paths may be relative to that.
  const isInSubmission = [root, root.replace(/.*\//, '')].some(folder => `${place}/`.startsWith(`${folder}/`))
  if (code === 'manifest-invalid' && isInSubmission) return 'rejected'
  const hasExternalCause =
    failure.mayWorkElsewhere || outage.test(details) || builderLimitation.test(`${message}\n${details}`)
  if (findFailedStep(failure))
    return apps.some(app => place.includes(`/andamio-build/${app}`)) && !hasExternalCause ? 'rejected' : 'unknown'
  if (mistakesInFiles.includes(code) || (code === 'image-build-failed' && /:\d+$/.test(place)))
    return isInSubmission && !hasExternalCause ? 'rejected' : 'unknown'
  // The pods have been ready, and the grader checks the lab before it gives marks.
  if (code === 'app-failed' || message.endsWith(restartedBroker)) return 'partial'
  if (podOutage.test(details)) return 'unknown'
  if (code === 'workload-failed') return isInSubmission ? 'partial' : 'unknown'
  // An image that does not exist ends the wait early, as `workload-failed`.
  const isAwaited = code === 'wait-timeout' && apps.some(app => message.includes(`waiting for ${app} `))
  return isAwaited && !unpulled.test(details) ? 'partial' : 'unknown'
}

export interface Guesses {
  /** `init` chose among alternatives, so even an app that runs may not be the one that the student meant. */
  readonly choices: readonly string[]
  /** What else may keep right work from running. */
  readonly doubts: readonly string[]
}

type Notes = Readonly<Partial<Record<GuessKind, (subject: string, detail?: string) => string>>>

const isAGuess = (subject: string): string => `${subject} is a guess`
const buildIsAGuess = (image: string): string => isAGuess(`the build of ${image}`)

const choiceNotes: Notes = {
  'unreadable-alternative': () => 'the manifests are a guess',
  'joined-folders': folders => isAGuess(`joining ${folders}`),
  variant: isAGuess,
  'nfs-variant': isAGuess,
  'leftover-dockerfile': buildIsAGuess,
  'several-dockerfiles': buildIsAGuess,
  'build-options': buildIsAGuess,
  alternative: other => `init did not choose ${other}`,
  'left-out': part => `init left out ${part}`,
}

const doubtNotes: Notes = {
  context: folder => isAGuess(`the context ${folder}`),
  replacement: (address, target) => isAGuess(`${target} for ${address}`),
  'address-with-two-uses': address => `${address} has two uses, and only one replacement`,
  'failed-download': (deployment, cause) => `${deployment} could not be read, because a download failed (${cause})`,
  'dropped-setting': setting => setting,
  'unused-dockerfile': file => `init found no image for ${file}`,
  release: name => `its release ${name} was not used`,
  namespace: name => `its namespace ${name} was not used`,
  // The hosts are the teacher's.
  'node-label': labels => `its node label ${labels} was not set`,
}

/** Notes for the guesses among the events of `init --json`. */
export function findGuesses(events: readonly Event[]): Guesses {
  const guesses = events
    .flatMap(event => (event.type === 'notice' && event.data?.guess ? (event.data.guess as unknown as Guess) : []))
    // The grader's own release has that name.
    .filter(({ kind, subject }) => kind !== 'release' || subject !== 'app')
  const describe = (notes: Notes) => [
    ...new Set(guesses.flatMap(({ kind, subject, detail }) => notes[kind]?.(subject, detail) ?? [])),
  ]
  return { choices: describe(choiceNotes), doubts: describe(doubtNotes) }
}

/** A note for each item of `replace` in the entries that `init` has written. */
export const describeReplacements = (apps: Readonly<Record<string, object>>): readonly string[] =>
  Object.values(apps)
    .flatMap(entry => Object.entries(mappingAt(entry, 'replace')))
    .map(([text, target]) => `${text} was replaced by ${target}`)

/** Finds a fault of the lab itself in the events of `status`, whose exit code also counts the submission's pods. */
export function findLabFault(events: readonly Event[]): string | undefined {
  const lines = events.filter(event => event.type === 'notice')
  if (!lines.some(({ data }) => data?.cluster === 'present')) return 'its cluster does not answer'
  return lines.find(({ data = {} }) => {
    const { is = 'running', node, namespace, trouble, firewall, cause } = data as StatusLine
    const isLabsCause = cause && !cause.isWarning && /^(the|host|Node) | on /.test(cause.part)
    return (
      is !== 'running' || node?.ready === false || namespace?.startsWith('kube-') || trouble || firewall || isLabsCause
    )
  })?.text
}

/** Whether the events of `status` report a pod that may still become ready. */
export const hasStartingPod = (events: readonly Event[]): boolean =>
  events.some(
    event =>
      event.type === 'notice' &&
      event.data?.pod !== undefined &&
      !/Err|BackOff|Invalid|Unschedulable|OOM|Completed/.test(String(event.data.reason)),
  )

interface StatusLine {
  readonly is?: string
  readonly node?: { readonly ready?: boolean }
  /** Set on the line of a pod that is not ready. */
  readonly namespace?: string
  readonly trouble?: string
  readonly firewall?: object
  readonly cause?: ReportedCause
}
