import { randomUUID } from 'node:crypto'
import { readdir, readFile, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { AndamioError, exitCode, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { isLabStopped } from '../../../engine/play/context.ts'
import { RunStopped } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { SocketAddress } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { type AdminAccess, adminConfPath, fetchAdminConf, serverName } from '../../../kube/api/cluster.ts'
import { noCluster } from '../../../kube/kubeconfig.ts'
import { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { chooseKubectl } from '../../steps/access/kubectl-program.ts'
import { runSsh } from '../../steps/access/login.ts'
import { withOtherLabs } from '../../steps/access/other-labs.ts'
import { adviseOnCluster } from '../../steps/cluster/manual-cluster.ts'
import { type Call, callKubectl, ignoresSettings, ownArguments, warnOfIgnoredKubeconfig } from './call.ts'
import { rememberConnection } from './shortcut.ts'

const labStopped = (lab: string, next: string): AndamioError =>
  new AndamioError({ code: 'no-cluster', message: `The ${labelLab(lab)} is stopped`, next }, exitCode.unreachable)

/** Runs kubectl on the lab's cluster and exits with its status. The control plane's kubectl is the last resort. */
export function kubectl(args: readonly string[]): Step {
  return defineStep({
    title: 'Run kubectl',
    async perform(run: Run): Promise<void> {
      const found = await fetchAdminConf(run.reach())
      if (found.is !== 'present') {
        const next = withOtherLabs(run, adviseOnCluster(run, 'Start it'))
        if (isLabStopped(run.lab, run.hosts.found)) throw labStopped(run.lab.name, next)
        throw noCluster(run.lab.name, next, found.is === 'unknown' ? found.why : undefined)
      }
      const { host } = found.state
      const settings = new KubectlSettings(run.lab.name, run.stateFolder)
      const { program, problem: cause = '' } = await chooseKubectl(run, host)
      if (program && cause) process.stderr.write(`${cause}\n`)
      if (program) return runLocally(run, { program, args, settings, asked: run.lab.asked ?? {} }, found.state)
      const isAdmin = ignoresSettings(settings, args)
      if (!isAdmin && (await settings.readState()) !== 'default') throw settingsNeedKubectl(run, cause)
      const remoteArgs = isAdmin ? args.slice(settings.adminFlags.length) : args
      refuseLocalCommand(run, remoteArgs, cause)
      warnOfIgnoredKubeconfig(settings, args)
      await runOnControlPlane(run, remoteArgs, host)
    },
  })
}

async function runLocally(run: Run, request: Omit<Call, 'api'>, { host, conf }: AdminAccess): Promise<void> {
  const { ca, cert, key, port } = conf
  const isDirect = await run.ports.isDirect(host, port)
  const address = await (isDirect ? run.ports.expose(host, port) : openTunnel(run, host, port))
  const call = { ...request, api: { ...address, servername: serverName, ca, cert, key } }
  // With another AWS account or Docker daemon, the same inventory means another lab.
  if (isDirect && !run.provider.place) await rememberConnection(run.lab.file, call)
  const status = await callKubectl(call)
  if (status !== 0) throw new RunStopped(status)
}

/** Prefers the same local port each time, because kubectl keeps its discovery cache by the server's address. */
const openTunnel = ({ ports }: Run, host: string, port: number): Promise<SocketAddress> =>
  ports.forward(19443, host, port).catch(() => ports.expose(host, port))

const settingsNeedKubectl = (run: Run, cause: string): AndamioError =>
  usageError({
    code: 'kubectl-needed',
    message: 'Your context and namespace need kubectl on this machine',
    cause,
    next: `Install kubectl, or go back to the lab's own context: ${commandFor(run.lab, 'kubeconfig', '--reset')}`,
  })

async function runOnControlPlane(run: Run, given: readonly string[], host: string): Promise<void> {
  const folder = `/run/andamio-kubectl-${randomUUID()}`
  const { args, files } = await relocateFiles(given, folder)
  const { connection } = await run.hosts.session(host)
  try {
    for (const file of files) {
      const script = `umask 077 && mkdir -p ${quote(dirname(folder + file))} && cat >${quote(folder + file)}`
      const options = { stdin: await readFile(file), timeoutSeconds: 60, signal: run.signal }
      const { code, stderr } = await connection.exec(script, options)
      if (code !== 0) throw notCopied(file, host, stderr.trim())
    }
    const found = run.hosts.found.get(host)
    const sudo = found?.is === 'running' && found.endpoint.user === 'root' ? [] : ['sudo']
    const command = [...sudo, 'env', `KUBECONFIG=${adminConfPath}`, 'kubectl', ...args].map(quote)
    await runSsh(run, host, command, { terminal: process.stdin.isTTY && process.stdout.isTTY })
  } finally {
    if (files.length > 0) await connection.exec(`rm -rf ${folder}`, { timeoutSeconds: 60 })
  }
}

const notCopied = (file: string, host: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'kubectl-needed',
    message: `${file} could not be copied to ${host}`,
    cause,
    next: 'Install kubectl on this machine, then run the same command again.',
  })

/** The first argument that is neither a flag nor the value of one of the usual global flags. */
const subcommandOf = (args: readonly string[]): string | undefined =>
  args.find(
    (arg, at) => !arg.startsWith('-') && !/^(-n|--namespace|-v|--as|--request-timeout)$/.test(args[at - 1] ?? ''),
  )

/** Rejects subcommands that would use the control plane's ports and files instead of this machine's. */
function refuseLocalCommand(run: Run, args: readonly string[], cause: string): void {
  const forward = commandFor(run.lab, 'forward', 'LOCAL:NAMESPACE/SERVICE:PORT')
  const alternatives = new Map([
    ['port-forward', forward],
    ['proxy', forward],
    ['cp', `${commandFor(run.lab, 'kubectl')} exec POD -- cat FILE >FILE`],
    ['config', commandFor(run.lab, 'kubeconfig')],
  ])
  const subcommand = subcommandOf(args) ?? ''
  if (!alternatives.has(subcommand)) return
  throw usageError({
    code: 'kubectl-needed',
    message: `kubectl ${subcommand} needs kubectl on this machine`,
    cause,
    next: `Install kubectl, or use: ${alternatives.get(subcommand)}`,
  })
}

const pathFlag = /^(-f|-k|--(filename|kustomize|from-file|from-env-file|patch-file|cert|key))(=|$)/

/** Finds the local files that arguments name, and rewrites the arguments to point to copies under `root`. */
export async function relocateFiles(
  given: readonly string[],
  root: string,
): Promise<{ readonly args: readonly string[]; readonly files: readonly string[] }> {
  const args = [...given]
  const files: string[] = []
  // In `logs -f`, the flag means --follow.
  const own = subcommandOf(given) === 'logs' ? [] : ownArguments(given)
  const recursive = own.some(arg => /^(-R|--recursive|-k|--kustomize)(=|$)/.test(arg))
  for (const [index, flag] of own.entries()) {
    if (!pathFlag.test(flag)) continue
    const at = flag.includes('=') ? index : index + 1
    // `--from-file=KEY=PATH` has a key before the path.
    const [, prefix = '', path = ''] = /^(.*=)?(.*)$/s.exec(own[at] ?? '') ?? []
    // Otherwise it is `-`, a URL, or a mistake that kubectl reports.
    if (!(await stat(path).catch(() => undefined))) continue
    files.push(...(await listFiles(resolve(path), recursive ? Number.POSITIVE_INFINITY : 1)))
    args[at] = prefix + root + resolve(path)
  }
  return { args, files }
}

async function listFiles(path: string, depth: number): Promise<readonly string[]> {
  const found = await stat(path).catch(() => undefined)
  if (found?.isFile()) return [path]
  if (!found?.isDirectory() || depth === 0) return []
  const names = (await readdir(path)).filter(name => name !== '.git' && name !== 'node_modules')
  return (await Promise.all(names.map(name => listFiles(join(path, name), depth - 1)))).flat()
}
