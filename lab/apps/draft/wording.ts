/** The words in which `init` tells of a guess: a warning, or a line of the inventory. */
import type { Failure } from '../../../engine/report/events.ts'
import type { Guess, GuessKind } from '../guesses.ts'

/** Records a guess, and returns its wording. */
export type ReportGuess = (guess: Guess) => string

const useAlternative = 'If a line with "# or" is right, use that one'
const editVariant = 'To run another variant, edit manifests'

const wordings: Readonly<Record<GuessKind, (subject: string, detail: string) => string>> = {
  'unreadable-alternative': (deployment, mistake) =>
    `the manifests are a guess, because ${deployment} could not be read${mistake}. If that is the app, fix it, delete the inventory and run init again`,
  'failed-download': (deployment, cause) =>
    `${deployment} could not be read, because a download failed (${cause}). Once that is fixed, delete the inventory and run init again`,
  alternative: field => `# or ${field}`,
  'left-out': part => `# left out: ${part}`,
  'added-file': (file, object) => `# ${file} is added for ${object}`,
  'joined-folders': folders =>
    `joining ${folders} is a guess, because they run the same image. If they are alternatives, keep one under manifests`,
  variant: (file, others) =>
    `${file} is a guess, because it has the same workload as ${others}, and only one can run. ${editVariant}`,
  'nfs-variant': (file, others) =>
    `${file} is a guess, because it has the same workload as ${others}, and this one uses NFS. ${editVariant}`,
  'leftover-dockerfile': (image, dockerfile) =>
    `the build of ${image} is a guess, because ${dockerfile} has another name. If it is wrong, correct it under images`,
  'several-dockerfiles': image =>
    `the build of ${image} is a guess, because several Dockerfiles fit it. ${useAlternative}`,
  'build-options': image =>
    `the build of ${image} is a guess, because its declared builds differ in target or args. ${useAlternative}`,
  'unused-dockerfile': dockerfile => `# fits no image: ${dockerfile}`,
  context: folder => `# the context ${folder} is a guess`,
  replacement: (address, target) => `# ${target} for ${address} is a guess`,
  'address-with-two-uses': (_, conflict) => conflict,
  broker: service => `broker: ${service} # a guess: write false unless the servers register with it`,
  release: name => `release: ${name}`,
  namespace: name => `namespace: ${name}`,
  'node-label': (labels, host) => `${host} gets ${labels}, for the pods that select it.`,
  'dropped-setting': warning => warning,
}

export const wordGuess = ({ kind, subject, detail = '' }: Guess): string => wordings[kind](subject, detail)

/** Adds each guess to `guesses`. */
export const recordIn =
  (guesses: Guess[]): ReportGuess =>
  guess => {
    guesses.push(guess)
    return wordGuess(guess)
  }

/** ` (k8s/web.yaml:3: what is wrong)`. Helm and kustomize print the cause last on stderr. */
export function describeFirst([first]: readonly Failure[]): string {
  const cause = first?.stderr?.at(-1)?.split(': ').slice(-2).join(': ') ?? first?.message
  return first ? ` (${first.place}: ${cause})` : ''
}
