import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { AndamioError, type ExitCode, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step } from '../../../engine/play/step.ts'
import { RunStopped } from '../../../engine/play/stop.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { type AdminAccess, adminConfPath, fetchAdminConf, pickControlPlane } from '../../../kube/api/cluster.ts'
import { noCluster, writeKubeconfig } from '../../../kube/kubeconfig.ts'
import { findProgram } from '../../../providers/shared/call-tool.ts'
import { exitStatusOf, runSsh, withApiAt } from '../../steps/login.ts'
import { adviseOnCluster } from '../../steps/manual-cluster.ts'

/** Runs kubectl on the lab's cluster and exits with its status: this machine's kubectl, or else the control plane's. */
export function kubectl(args: readonly string[]): Step {
  return defineStep({
    title: 'Run kubectl',
    async perform(run: Run): Promise<void> {
      const found = await fetchAdminConf(run.reach())
      if (found.is !== 'present')
        throw noCluster(run.lab.name, adviseOnCluster(run, 'Start it'), found.is === 'unknown' ? found.why : undefined)
      const program = await findProgram('kubectl', [])
      // A Windows program in WSL2 reads neither this system's paths nor its environment.
      if (program && !program.endsWith('.exe')) await runLocally(run, program, args, found.state)
      else await runOnControlPlane(run, args, found.state.host)
    },
  })
}

async function runLocally(
  run: Run,
  program: string,
  args: readonly string[],
  { host, conf }: AdminAccess,
): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-kubectl-'))
  try {
    const api = await run.ports.expose(host, conf.port)
    const NO_PROXY = [api.host, process.env.NO_PROXY || process.env.no_proxy].join(',')
    const env = { ...process.env, KUBECONFIG: join(folder, 'kubeconfig'), KUBECACHEDIR: folder, NO_PROXY }
    await writeKubeconfig(withApiAt(run.reach(), api), env.KUBECONFIG, adviseOnCluster(run, 'Build it'))
    const status = await exitStatusOf(spawn(program, args, { env, stdio: 'inherit', signal: run.signal }))
    if (status !== 0) throw new RunStopped(status as ExitCode)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function runOnControlPlane(run: Run, given: readonly string[], host: string): Promise<void> {
  refuseLocalCommand(run, given)
  const folder = `/run/andamio-kubectl-${randomUUID()}`
  const { args, files } = await relocateFiles(given, folder)
  const { connection } = await run.session(host)
  try {
    for (const file of files) {
      const script = `umask 077 && mkdir -p ${quote(dirname(folder + file))} && cat >${quote(folder + file)}`
      const options = { stdin: await readFile(file), timeoutSeconds: 60, signal: run.signal }
      const { code, stderr } = await connection.exec(script, options)
      if (code !== 0) throw notCopied(file, host, stderr.trim())
    }
    const found = run.found.get(host)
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

/** The arguments before `--`; those after it belong to a command in a pod. */
const ownArguments = (args: readonly string[]): readonly string[] =>
  args.includes('--') ? args.slice(0, args.indexOf('--')) : args

/** The first argument that is neither a flag nor the value of one of the usual global flags. */
const subcommandOf = (args: readonly string[]): string | undefined =>
  args.find(
    (arg, at) => !arg.startsWith('-') && !/^(-n|--namespace|-v|--as|--request-timeout)$/.test(args[at - 1] ?? ''),
  )

/** Rejects subcommands that would use the control plane's ports and files instead of this machine's. */
function refuseLocalCommand(run: Run, args: readonly string[]): void {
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
    cause: `kubectl is not installed here, so the command would run on ${pickControlPlane(run)}`,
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
