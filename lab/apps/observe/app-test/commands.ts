/** The commands of an app's test: on this machine with the app's addresses open, or in one of its pods. */
import { dirname, resolve } from 'node:path'
import pLimit from 'p-limit'
import { lastLines } from '../../../../engine/connection/failures.ts'
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import { failureOf } from '../../../../engine/play/ending/stop.ts'
import { loopback, toUnprivilegedPort } from '../../../../engine/play/run/ports.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { expect } from '../../../../engine/play/steps/checks.ts'
import { type ProgramResult, runProgram } from '../../../../engine/process/run.ts'
import { withPipefail } from '../../../../engine/shell/pipefail.ts'
import { quote } from '../../../../engine/shell/quote.ts'
import { expandHome } from '../../../../engine/state/home.ts'
import { pickControlPlane } from '../../../../kube/api/cluster.ts'
import { kubectlScript } from '../../../../kube/checks/scene.ts'
import { declaredBy, type Snapshot, servicesOf } from '../../../../kube/manifest/judge/snapshot.ts'
import { tcpPortsOf } from '../../../../kube/manifest/service-ports.ts'
import { findLocalPort } from '../../../daemons/open-forwards.ts'
import { clientPorts, loadBalancerPorts, serviceName } from '../../../inventory/client-ports.ts'
import { variablePrefixOf } from '../../read/test-field.ts'
import type { TestCommand } from '../../read/test-forms.ts'
import { listRoutes } from '../routes.ts'
import { type Answer, describeTimeout, NotTried, podsBehind } from './answer.ts'
import { connectToService } from './requests.ts'

/** The tests of two apps may need the same local port. */
const oneAtATime = pLimit(1)

/** The shell's statuses for a program that is not executable, or not found. */
const notExecuted: readonly unknown[] = [126, 127]

/** Throws `NotTried`, and `CheckFailed` if there is no pod to run it in. */
export async function runCommand(run: Run, check: TestCommand, snapshot: Snapshot): Promise<Answer> {
  const answer = await (check.in ? runInPod(run, check, snapshot) : oneAtATime(() => runHere(run, check, snapshot)))
  if (check.expect.status !== 0 || !notExecuted.includes(answer.status)) return answer
  throw new NotTried(
    lastLines(answer.text, 1).join() || `it ended with status ${answer.status}`,
    `Correct the command, or ${check.in ? 'add the program to the image' : "install the program. It runs in the app's `folder`"}.`,
  )
}

async function runHere(run: Run, check: TestCommand, snapshot: Snapshot): Promise<Answer> {
  const { folder = '.' } = run.lab.apps?.[snapshot.app] ?? {}
  const ended = new AbortController()
  try {
    await openUsualPorts(run, check, snapshot, ended.signal)
    const variables = await openServices(run, snapshot, ended.signal)
    const result = await runProgram('bash', ['-e', '-c', withPipefail(check.run, 'action')], {
      cwd: resolve(dirname(run.lab.file), expandHome(folder)),
      env: { ...process.env, ...variables },
      ownGroup: true,
      signal: run.signal,
      timeoutSeconds: check.timeout,
      graceSeconds: 2,
    })
    if (result.startError) throw new NotTried(result.startError.message, 'Install bash on this machine.')
    return { ...toAnswer(result), interruption: describeInterruption(result, check) }
  } finally {
    ended.abort()
  }
}

const toAnswer = ({ code, stdout, stderr }: Pick<ProgramResult, 'code' | 'stdout' | 'stderr'>): Answer => {
  const output = stdout.toString().trim()
  return { status: code ?? undefined, output, text: `${output}\n${stderr}` }
}

function describeInterruption({ stopped, signal }: ProgramResult, check: TestCommand): string | undefined {
  if (stopped === 'timeout') return describeTimeout(check)
  if (stopped === 'too much output') return 'its output does not end'
  return signal ? `it was ended by ${signal}` : undefined
}

/** Opens the app's ports on loopback under the numbers that `forward` gives them, unless that has opened them. */
async function openUsualPorts(run: Run, check: TestCommand, snapshot: Snapshot, signal: AbortSignal): Promise<void> {
  const { services, catalog } = snapshot
  const own = servicesOf(snapshot).map(({ service }) => serviceName(service))
  const objectsOf = (declared: typeof catalog.objects) => declared.map(({ object }) => object)
  const hasRoutes = listRoutes(objectsOf(declaredBy(snapshot)), objectsOf(catalog.objects)).length > 0
  const forwards = [
    ...clientPorts(run, services).map(each => ({ ...each, localPort: toUnprivilegedPort(each.port) })),
    ...loadBalancerPorts(run, services),
  ].filter(({ port, description }) => own.includes(description) || (hasRoutes && (port === 80 || port === 443)))
  for (const { localPort, target, port, description } of forwards)
    try {
      await run.ports.forward(localPort, target, port, undefined, signal)
    } catch (error) {
      const isOpen = (await findLocalPort(run, 0, open => open.localPort === localPort && open.port === port)) !== 0
      // A broker may send its client to a NodePort that the command does not name.
      const isNeeded = localPort === port || new RegExp(`\\b${localPort}\\b`).test(check.run)
      if (isOpen || !isNeeded) continue
      throw new NotTried(
        `the local port ${localPort} for ${description} cannot be opened: ${(error as Error).message}`,
        `Stop the program that uses it (lsof -i :${localPort}), then run the same command again.`,
      )
    }
}

/** Opens a free port for the first port of each Service, and returns the variables that name them. */
async function openServices(run: Run, snapshot: Snapshot, signal: AbortSignal): Promise<NodeJS.ProcessEnv> {
  const variables: NodeJS.ProcessEnv = {}
  for (const { service } of servicesOf(snapshot)) {
    const [first] = tcpPortsOf(service)
    if (!first) continue
    const connect = () => connectToService(run, service, first, snapshot)
    const { port } = await run.ports.forwardTo(0, connect, undefined, signal)
    variables[`${variablePrefixOf(service)}_HOST`] = loopback
    variables[`${variablePrefixOf(service)}_PORT`] = String(port)
  }
  return variables
}

const timeoutMark = 'andamio: the time is up'

/**
 * Runs the script `$2` for at most `$1` seconds, because a process in a pod outlives its kubectl. The container runtime
 * makes this shell the leader of a process group. It waits for both of its children: PostgreSQL as process 1 takes an
 * orphan that is killed for a crash of its own.
 */
const withTimeLimit = `sleep "$1" & timer=$!
( sh -ec "$2"; status=$?; kill $timer 2>/dev/null; exit $status ) & job=$!
if wait $timer 2>/dev/null; then echo '${timeoutMark}' >&2; kill -KILL -$$; fi
wait $job`

/** What kubectl may need to start on a busy host. */
const kubectlSeconds = 30

async function runInPod(run: Run, check: TestCommand, snapshot: Snapshot): Promise<Answer> {
  const [pod] = podsBehind(check, snapshot)
  expect(pod !== undefined, `${check.in} has no ready pod`)
  const { namespace = '', name } = pod.metadata
  const container = check.container ?? pod.spec.containers[0]?.name ?? ''
  const seconds = Math.ceil(check.timeout)
  const command = ['sh', '-c', withTimeLimit, 'sh', `${seconds}`, withPipefail(check.run, 'action')]
  const stdin = kubectlScript(['exec', '-n', namespace, name, '-c', container, '--', ...command].map(quote).join(' '))
  const options = { stdin, timeoutSeconds: seconds + kubectlSeconds, signal: run.signal }
  const findCause = `Find the cause: ${commandFor(run.lab, 'status')}`
  const { connection } = await run.hosts.session(pickControlPlane(run))
  const result = await connection.exec('sh -s', options).catch((error: unknown) => {
    throw new NotTried(failureOf(error).message, findCause)
  })
  const stderr = result.stderr.replace(/command terminated with exit code \d+\n$/, '')
  if (stderr.includes(timeoutMark))
    return { ...toAnswer({ ...result, stderr: stderr.replace(timeoutMark, '') }), interruption: describeTimeout(check) }
  if (result.code === 0 || stderr !== result.stderr) return toAnswer({ ...result, stderr })
  const lacksShell = stderr.includes('executable file not found')
  throw new NotTried(
    `kubectl exec failed: ${lastLines(stderr, 1).join()}`,
    lacksShell ? 'The image has no sh. Send a request instead, or run a client on this machine.' : findCause,
  )
}
