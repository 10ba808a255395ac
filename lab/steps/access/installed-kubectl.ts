// The user's own kubectl. Apart from kubectl-program.ts, because the shortcut of `andamio kubectl` must load little.
import { devNull } from 'node:os'
import { resolve } from 'node:path'
import { runProgram } from '../../../engine/process/run.ts'
import { ownPath } from '../../../kube/terminal.ts'
import { findProgram } from '../../../providers/shared/call-tool.ts'

export async function findInstalledKubectl(): Promise<string | undefined> {
  const program = await findProgram('kubectl', [], ownPath())
  // A Windows program in WSL2 reads neither this system's paths nor its environment.
  return program === undefined || program.endsWith('.exe') ? undefined : resolve(program)
}

/** Undefined if the program does not say. */
export async function readClientVersion(program: string): Promise<string | undefined> {
  const env = { ...process.env, PATH: ownPath(), KUBECONFIG: devNull }
  const { stdout } = await runProgram(program, ['version', '--client'], { env, timeoutSeconds: 20 })
  return /^Client Version: .*?v(\d+\.\d+\.\d+)/m.exec(String(stdout))?.[1]
}

/** kubectl supports API servers one minor version older or newer: https://kubernetes.io/releases/version-skew-policy/. */
export const isWithinSkew = (client: string, server: string): boolean =>
  Math.abs(Number(client.split('.')[1]) - Number(server.split('.')[1])) <= 1
