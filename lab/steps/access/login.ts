import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { constants } from 'node:os'
import { join, resolve } from 'node:path'
import { findProxy } from '../../../engine/connection/proxy.ts'
import { sshArguments } from '../../../engine/connection/ssh-options.ts'
import { AndamioError, type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import { commandFor, setCommandFlags } from '../../../engine/inventory/command-for.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { loopback, type SocketAddress } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { refuseUnwritable } from '../../../engine/report/file.ts'
import type { Reach } from '../../../engine/resource/probe.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { apiPort, cluster, pickControlPlane } from '../../../kube/api/cluster.ts'
import { noCluster, readServer, writeKubeconfig } from '../../../kube/kubeconfig.ts'
import { MergedContext } from '../../../kube/kubeconfig-merge.ts'
import { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { adviseOnCluster } from '../cluster/manual-cluster.ts'

/** Exit status of ssh if it could not connect or log in. */
const sshFailed = 255

/**
 * Opens a shell on a host with the system's ssh, the lab's key and the host's known key, or runs `command` there, which
 * the remote shell parses as one line. The run exits with the shell's status. It exits with 69 if the login failed, or
 * if the shell exited with 255 or was killed, because ssh does not distinguish these cases.
 */
export function login(host: string, command: readonly string[] = [], stdio: StdioOptions = 'inherit'): Step {
  return defineStep({
    title: `Log in to ${host}`,
    async perform(run: Run): Promise<void> {
      const names = run.lab.hosts.map(({ name }) => name)
      if (!names.includes(host)) {
        throw usageError({
          code: 'unknown-host',
          message: `There is no host ${host} in this lab`,
          place: run.lab.file,
          next: didYouMean(host, names, 'there are'),
        })
      }
      await runSsh(run, host, command, { stdio })
    },
  })
}

/** Runs the system's ssh, and ends the run unless it exits with 0. `terminal` allocates a TTY on the host. */
export async function runSsh(
  run: Run,
  host: string,
  command: readonly string[],
  { stdio = 'inherit', terminal = false }: { readonly stdio?: StdioOptions; readonly terminal?: boolean },
): Promise<void> {
  const found = run.hosts.found.get(host)
  if (found?.is !== 'running') {
    throw new AndamioError(
      { code: 'host-not-running', message: `${host} is not running`, next: adviseUp(run, 'Start it') },
      exitCode.unreachable,
    )
  }
  const args = [...(terminal ? ['-t', '-o', 'LogLevel=ERROR'] : []), ...sshArguments(found.endpoint), ...command]
  const status = await statusOf(spawn('ssh', args, { stdio, signal: run.signal }))
  // ssh has printed its own error. Any other status is that of the remote shell.
  if (status === sshFailed) throw new RunStopped(exitCode.unreachable)
  if (status !== 0) throw new RunStopped(status as ExitCode)
}

/** Returns the exit status as a shell would. */
async function exitStatusOf(child: ChildProcess): Promise<number> {
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null]
  return code ?? 128 + (signal ? constants.signals[signal] : 0)
}

/** Throws `no-ssh`, or an `AbortError` if the run was interrupted. */
async function statusOf(ssh: ChildProcess): Promise<number> {
  try {
    return await exitStatusOf(ssh)
  } catch (error) {
    if ((error as Error).name === 'AbortError') throw error
    throw new AndamioError({
      code: 'no-ssh',
      message: 'ssh could not be started on this machine',
      cause: (error as Error).message,
      next: 'Install it (on Debian: apt-get install openssh-client), then run the same command again.',
    })
  }
}

/** Overrides the API address, to write a kubeconfig that points there. */
export const withApiAt = (reach: Reach, { host, port }: SocketAddress): Reach => ({
  ...reach,
  addressOf: () => host,
  publishedPort: () => port,
})

/** Fetches the cluster's kubeconfig to `file`, or into the lab's folder, and prints how to use it. */
export function kubeconfig(file: string | undefined, { merge = false } = {}): Step {
  return defineStep({
    title: 'Fetch the kubeconfig',
    async perform(run: Run): Promise<void> {
      if (file && merge)
        throw usageError({ message: '--merge and --out exclude each other', next: 'Set KUBECONFIG to the file.' })
      const path = file ? resolve(file) : join(run.stateFolder, 'kubeconfig')
      if (file) await refuseUnwritable(path)
      const reach = run.reach()
      const host = pickControlPlane(run)
      const direct = reach.addressOf(host) === undefined || (await run.ports.isDirect(host, apiPort))
      const forwarded = withApiAt(reach, { host: loopback, port: apiPort })
      await writeKubeconfig(direct ? reach : forwarded, path, adviseOnCluster(run, 'Build it'))
      const lines = [
        `Wrote ${path}`,
        ...(direct ? [] : [`Only SSH reaches the API, so keep this running: ${commandFor(run.lab, 'forward')}`]),
        ...(await proxyHint(path, run.lab.name)),
        ...(merge ? await mergeContext(run) : [`Use it: KUBECONFIG=${path} kubectl get nodes`]),
        `Without kubectl here: ${commandFor(run.lab, 'kubectl', 'get', 'nodes')}`,
      ]
      run.emit({ type: 'notice', level: 'info', text: lines.join('\n'), path })
    },
  })
}

/** Needs no cluster. */
export const resetKubectl = (): Step =>
  defineStep({
    title: 'Reset the settings of kubectl',
    async perform(run: Run): Promise<void> {
      const kept = new KubectlSettings(run.lab.name, run.stateFolder).reset()
      setCommandFlags('kubectl', [])
      const lines = [
        `${commandFor(run.lab, 'kubectl')} now runs as the administrator, in the namespace default`,
        ...(kept ? [`Your contexts and users were moved to ${kept}`] : []),
      ]
      run.emit({ type: 'notice', level: 'info', text: lines.join('\n') })
    },
  })

async function mergeContext(run: Run): Promise<readonly string[]> {
  const { file, name, previous } = await new MergedContext(run.lab.name, run.stateFolder).add()
  const { SUDO_USER = 'root' } = process.env
  const isOwnedByRoot = SUDO_USER !== 'root' && statSync(file).uid === 0
  const kubectl = isOwnedByRoot ? 'sudo kubectl' : 'kubectl'
  if (isOwnedByRoot) {
    const again = `sudo KUBECONFIG=$HOME/.kube/config ${commandFor(run.lab, 'kubeconfig', '--merge')}`
    run.ending.remind(
      `This is root's kubeconfig: without sudo, kubectl does not use the lab. To change that: mkdir -p ~/.kube; touch ~/.kube/config; ${again}`,
    )
  }
  return [
    `The current context in ${file} is now ${name}`,
    `Use it: ${kubectl} get nodes`,
    ...(previous ? [`To switch back: ${kubectl} config use-context ${previous}`] : []),
  ]
}

/** A kubeconfig cannot tell kubectl and Helm to ignore HTTPS_PROXY. */
async function proxyHint(path: string, lab: string): Promise<readonly string[]> {
  const server = new URL((await readServer(path, lab)) ?? `https://${loopback}`)
  return (await findProxy(server)) ? [`To bypass your proxy: export NO_PROXY=$NO_PROXY,${server.hostname}`] : []
}

/**
 * Ends a run that needs a cluster if there is none, or if not all hosts are built and started, with one error instead
 * of one per check. Throws `no-cluster` or `host-not-running`, exit 69.
 */
export function needCluster(): Step {
  return defineStep({
    title: 'Look for the cluster',
    async perform(run: Run): Promise<void> {
      const [notBuilt, stopped] = [hostsThatAre(run, 'absent'), hostsThatAre(run, 'stopped')]
      const isUnbuilt = notBuilt.length === run.lab.hosts.length
      if (!isUnbuilt && notBuilt.length + stopped.length > 0) throw hostsNotRunning(run, notBuilt, stopped)
      const session = await run.hosts.api(cluster)
      if (session.is === 'present') return
      throw noCluster(
        run.lab.name,
        adviseOnCluster(run, 'Build it'),
        session.is === 'unknown' ? session.why : undefined,
      )
    },
  })
}

/** Like `needCluster`, for a command that is of use as long as one host runs. */
export const needAnyHost = (): Step =>
  defineStep({
    title: 'Look for the hosts',
    async perform(run: Run): Promise<void> {
      if (hostsThatAre(run, 'running').length === 0) await needCluster().perform(run)
    },
  })

const hostsThatAre = ({ lab, hosts: { found } }: Run, is: 'absent' | 'stopped' | 'running'): readonly string[] =>
  lab.hosts.map(({ name }) => name).filter(name => (found.get(name)?.is ?? 'absent') === is)

function hostsNotRunning(run: Run, notBuilt: readonly string[], stopped: readonly string[]): AndamioError {
  const describeHosts = (hosts: readonly string[], state: string) =>
    hosts.length === 0 ? [] : [`${hosts.join(', ')} ${hosts.length === 1 ? 'is' : 'are'} ${state}`]
  return new AndamioError(
    {
      code: 'host-not-running',
      message: [...describeHosts(notBuilt, 'not built'), ...describeHosts(stopped, 'stopped')].join('; '),
      next: adviseUp(run, 'Start it'),
    },
    exitCode.unreachable,
  )
}
