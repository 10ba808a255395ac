// Whether this machine reaches the servers that a build needs. Unlike those of the makers, they have no fallback.
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import { withTimeout } from '../engine/connection/failures.ts'
import { httpGet } from '../engine/connection/http-get.ts'
import { explainRequestError } from '../engine/connection/proxy.ts'
import { runProgram } from '../engine/process/run.ts'
import { machineArchives } from '../engine/provider/apt-sources.ts'
import { releaseLimits } from './releases/fetch.ts'
import type { MirrorStep } from './step.ts'

const timeoutSeconds = releaseLimits.locateSeconds
const noResponse = `no response within ${timeoutSeconds} s`

/** Returns `HOST: CAUSE` for the first server of these steps that does not answer. */
export async function findUnreachableServer(
  steps: readonly Partial<MirrorStep>[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const needsDebian = steps.some(step => step.fromDebian || step.debianPackages?.includes('debian-archive-keyring'))
  const debian = needsDebian ? await probeDebian(signal) : undefined
  if (debian) return debian
  const urls = [
    ...(steps.some(step => step.usesGo && !step.release) ? await findGoProxy() : []),
    ...(steps.some(step => step.usesMicromamba) && !hasCondaSettings() ? ['https://conda.anaconda.org'] : []),
  ]
  return (await Promise.all(urls.map(url => probeServer(url, signal)))).find(Boolean)
}

/** Any status counts as an answer. */
export async function probeServer(url: string, signal: AbortSignal): Promise<string | undefined> {
  const deadline = withTimeout(signal, timeoutSeconds * 1000)
  try {
    await httpGet(url, deadline, { method: 'HEAD', isOptional: true })
    return undefined
  } catch (error) {
    signal.throwIfAborted()
    return `${new URL(url).host}: ${deadline.aborted ? noResponse : explainRequestError(error).cause}`
  }
}

/** apt sends the request, because it has proxy settings of its own. */
async function probeDebian(signal: AbortSignal): Promise<string | undefined> {
  const [archive] = await machineArchives()
  if (!archive) return undefined
  const url = `${archive.uri.replace(/\/$/, '')}/dists/${archive.suites[0]}/InRelease`
  const folder = await mkdtemp(join(tmpdir(), 'andamio-probe-'))
  try {
    const args = [
      '-o',
      'APT::Sandbox::User=root',
      '-o',
      'Acquire::Retries=1',
      'download-file',
      url,
      join(folder, 'file'),
    ]
    const options = { signal, timeoutSeconds, ownGroup: true, env: { ...process.env, LC_ALL: 'C' } }
    const { code, stopped, stderr, startError } = await runProgram('/usr/lib/apt/apt-helper', args, options)
    signal.throwIfAborted()
    // A machine without apt is reported by `checkMachine`.
    if (code === 0 || startError) return undefined
    const [, cause = stderr.trim()] = /^E: Failed to fetch \S+\s+(.+)$/m.exec(stderr) ?? []
    return `${new URL(url).host}: ${stopped ? noResponse : cause}`
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** None if GOPROXY begins with `direct`, `off` or a folder. */
async function findGoProxy(): Promise<readonly string[]> {
  const setting = process.env.GOPROXY || (await runProgram('go', ['env', 'GOPROXY'])).stdout.toString().trim()
  return /^https?:[^,|]+/.exec(setting || 'https://proxy.golang.org') ?? []
}

/** They may name another server. */
const hasCondaSettings = (): boolean => ['.condarc', '.mambarc'].some(name => existsSync(join(homedir(), name)))
