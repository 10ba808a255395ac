// One call of kubectl on this machine.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { constants } from 'node:os'
import { delimiter, join } from 'node:path'
import { type ExitCode, usageError } from '../../../engine/errors.ts'
import { commandFor, type LabSelection } from '../../../engine/inventory/command-for.ts'
import type { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { findProgram } from '../../../providers/shared/call-tool.ts'

/** An API server as this machine reaches it, with the administrator's credentials in PEM. */
export interface ApiAccess {
  readonly host: string
  readonly port: number
  readonly servername: string
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export interface Call {
  readonly program: string
  readonly args: readonly string[]
  readonly api: ApiAccess
  readonly settings: KubectlSettings
  readonly asked: LabSelection
}

export async function findInstalledKubectl(): Promise<string | undefined> {
  const program = await findProgram('kubectl', [])
  // A Windows program in WSL2 reads neither this system's paths nor its environment.
  return program?.endsWith('.exe') ? undefined : program
}

export const ignoresSettings = ({ adminFlags }: KubectlSettings, args: readonly string[]): boolean =>
  adminFlags.every((flag, at) => args[at] === flag)

/** Returns kubectl's exit status. The user's own `KUBECONFIG` is neither read nor written. */
export async function callKubectl({ program, args, api, settings, asked }: Call): Promise<ExitCode> {
  // `KUBECONFIG=myuser.conf kubectl …` is a common exercise, and would pass as the administrator.
  if (process.env.KUBECONFIG && process.stderr.isTTY && !args.some(arg => arg.startsWith('--kubeconfig')))
    process.stderr.write(`KUBECONFIG is ignored: this is the lab ${settings.lab}. To use a file, give --kubeconfig.\n`)
  await settings.create()
  const credentials = join(settings.folder, `credentials.${process.pid}`)
  const text = formatCredentials(settings, api)
  writeFileSync(credentials, text, { mode: 0o600 })
  try {
    const status = await runInForeground(program, args, {
      ...process.env,
      // kubectl writes new entries to the first file, and changes an entry in the file that has it.
      KUBECONFIG: [...(ignoresSettings(settings, args) ? [] : [settings.file]), credentials].join(delimiter),
      KUBECACHEDIR: join(settings.folder, 'cache'),
      NO_PROXY: [api.host, process.env.NO_PROXY || process.env.no_proxy].join(','),
    })
    if (args.includes('config') && readFileSync(credentials, 'utf8') !== text) throw reservedEntryError(settings)
    if (status !== 0 && (await settings.readState()) === 'unusable')
      process.stderr.write(
        `${settings.file} is damaged, or has no current context. To reset it: ${commandFor({ asked }, 'kubeconfig', '--reset')}\n`,
      )
    return status as ExitCode
  } finally {
    rmSync(credentials, { force: true })
  }
}

function formatCredentials({ lab, admin }: KubectlSettings, api: ApiAccess): string {
  const base64 = (pem: string): string => Buffer.from(pem).toString('base64')
  const cluster = {
    server: `https://${isIPv6(api.host) ? `[${api.host}]` : api.host}:${api.port}`,
    'tls-server-name': api.servername,
    'certificate-authority-data': base64(api.ca),
  }
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    // The tasks on kubernetes.io write --cluster=kubernetes, which is kubeadm's default name.
    clusters: [...new Set([lab, 'kubernetes'])].map(name => ({ name, cluster })),
    users: [{ name: admin, user: { 'client-certificate-data': base64(api.cert), 'client-key-data': base64(api.key) } }],
    contexts: [{ name: admin, context: { cluster: lab, user: admin } }],
  })
}

const reservedEntryError = ({ lab, admin }: KubectlSettings): Error =>
  usageError({
    code: 'kubeconfig-unusable',
    message: 'That change was not kept',
    cause: `andamio writes the clusters ${lab} and kubernetes, and the user and the context ${admin}, for each command.`,
    next: `Use the context ${lab}, or add an entry under another name.`,
  })

/** Passes signals on, and returns the exit status as a shell would. */
async function runInForeground(program: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  const child = spawn(program, args, { env, stdio: 'inherit' })
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
  const relay = (signal: NodeJS.Signals): boolean => child.kill(signal)
  for (const signal of signals) process.on(signal, relay)
  try {
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
    return code ?? 128 + constants.signals[signal]
  } finally {
    for (const signal of signals) process.off(signal, relay)
  }
}
