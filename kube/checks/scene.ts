import type { Run } from '../../engine/play/run/run.ts'
import { type Check, CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { quote } from '../../engine/shell/quote.ts'
import { adminConfPath, pickControlPlane } from '../api/cluster.ts'
import { NoResponse } from './cluster-reader.ts'

/** Part of a demo: commands as a user would type them, with their output. */
export const scene = (id: string, title: string, action: () => Promise<void>): Check => ({
  id,
  title,
  async look() {
    await action()
    return 'as shown'
  },
})

/** A check with commands to show before and after it. */
export const withCommands = (check: Check, after: () => Promise<void>, before?: () => Promise<void>): Check => ({
  ...check,
  async look(run) {
    await before?.()
    const message = await check.look(run)
    await after()
    return message
  },
})

/** Shows and runs a kubectl command on the control plane. */
export const showKubectl = async (run: Run, args: string): Promise<void> => {
  const host = pickControlPlane(run)
  showCommand(run, `kubectl ${args}`, host)
  showOutput(run, await kubectl(run, args))
}

/** Shows and runs a command on a host. */
export async function showHostCommand(run: Run, host: string, command: string): Promise<void> {
  showCommand(run, command, host)
  showOutput(run, await outputOf(run, host, command))
}

/** Output of a kubectl command on the control plane, also after an interrupt; the check fails if the command does. */
export const kubectl = (run: Run, args: string): Promise<string> =>
  outputOf(run, pickControlPlane(run), kubectlScript(args))

/** Runs a kubectl command that may change something, such as `exec`, on the control plane. Quotes each argument. */
export async function runKubectl(run: Run, args: readonly string[], timeoutSeconds = 120): Promise<string> {
  const { connection } = await run.hosts.session(pickControlPlane(run))
  const stdin = kubectlScript(args.map(quote).join(' '))
  const { code, stdout, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds, signal: run.signal })
  if (code === 0) return stdout.toString().trim()
  const message = `kubectl ${args.join(' ')}: ${stderr.trim() || `status ${code}`}`
  throw hasLostApi(stderr) ? new NoResponse(message) : new CheckFailed(message)
}

/** HAProxy cuts the connections to an API server that is not ready for a moment. `stderr` is that of kubectl. */
const hasLostApi = (stderr: string): boolean =>
  /^(error: .*websocket: close 1006|error: Get "https:.*(connection reset|EOF)|error: (unexpected )?EOF$|Unable to connect to the server|The connection to the server)/m.test(
    stderr,
  )

/** For a root shell on the control plane. */
export const kubectlScript = (args: string): string => `export KUBECONFIG=${adminConfPath}\nkubectl ${args}`

/** Output of a script that may be repeated; the check fails if the script does. */
export async function outputOf(run: Run, host: string, script: string): Promise<string> {
  const answer = await run.reach().readOn(host, script, 120)
  expect(answer.is === 'present', answer.is === 'unknown' ? answer.why : `${host} is not there`)
  return answer.state
}

const showLine = (run: Run, text: string): void => run.emit({ type: 'notice', level: 'info', text, shown: true })

/** Printed before the command runs, so that the viewer sees what the demo waits for. */
export const showCommand = (run: Run, command: string, on = ''): void => showLine(run, `${on}$ ${command}`)

export function showOutput(run: Run, output: string): void {
  for (const line of output.split('\n')) if (line.trim() !== '') showLine(run, line)
}
