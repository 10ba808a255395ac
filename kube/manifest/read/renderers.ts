/** Finds, downloads and runs Helm and kustomize. */

import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import { downloadFile } from '../../../engine/connection/download.ts'
import { areDownloadsOff } from '../../../engine/connection/downloads-setting.ts'
import { lastLines } from '../../../engine/connection/failures.ts'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { fillFileAtomically } from '../../../engine/state/atomic.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { tryTool } from '../../images/tool.ts'
import { versions } from '../../versions.ts'
import { parseManifests } from './parse.ts'
import { limits, type ParsedManifests } from './parsed.ts'
import { type RendererOptions, runConfined, submissionFolder, tryRenderer } from './submission.ts'

/** Called before a download. */
export type Progress = (message: string) => void

/** The projects' own releases, with the SHA-256 of each archive. An installed program is used from `minimumMajor` on. */
const renderers = {
  helm: {
    version: versions.helm.version,
    minimumMajor: 3,
    url: 'https://get.helm.sh/helm-vVERSION-OS-ARCH.tar.gz',
    member: 'OS-ARCH/helm',
    checksums: new Map([
      ['darwin/amd64', '1376ea697140e4db316736e760d5a47d12afc1524dce704476ef06fd7fdeddc6'],
      ['darwin/arm64', 'f13f959015447b6bc309f9fd506509926543988a39035c088b52522ec95e2acb'],
      ['linux/amd64', '97dbeb971be4ac4b27e3839976d9564c0fb35c6f3b1da89dd1e292d236af4096'],
      ['linux/arm64', '1f8de130dfbd04de64978e7b852a7a547be1404956a366608276d2520b678670'],
    ]),
  },
  kustomize: {
    version: versions.kustomize.version,
    minimumMajor: 5,
    url: 'https://github.com/kubernetes-sigs/kustomize/releases/download/kustomize%2FvVERSION/kustomize_vVERSION_OS_ARCH.tar.gz',
    member: 'kustomize',
    checksums: new Map([
      ['darwin/amd64', 'ee7cf0c1e3592aa7bb66ba82b359933a95e7f2e0b36e5f53ed0a4535b017f2f8'],
      ['darwin/arm64', '8886f8a78474e608cc81234f729fda188a9767da23e28925802f00ece2bab288'],
      ['linux/amd64', '029a7f0f4e1932c52a0476cf02a0fd855c0bb85694b82c338fc648dcb53a819d'],
      ['linux/arm64', '0953ea3e476f66d6ddfcd911d750f5167b9365aa9491b2326398e289fef2c142'],
    ]),
  },
}

type Renderer = keyof typeof renderers

export interface Release {
  readonly name: Renderer
  readonly url: string
  readonly sha256: string
  /** Path of the program in the archive. */
  readonly member: string
}

const timeoutSeconds = 300

const unavailable = (name: Renderer, cause: string): AndamioError =>
  new AndamioError({
    code: 'tool-missing',
    message: `${name} is not installed, and could not be downloaded`,
    cause,
    next: `Run the command again with internet access, or put ${name} ${renderers[name].minimumMajor} or newer in your PATH.`,
  })

export function findRelease(name: Renderer, os: string = process.platform, cpu: string = process.arch): Release {
  const { version, url, member, checksums } = renderers[name]
  const arch = cpu === 'x64' ? 'amd64' : cpu
  const sha256 = checksums.get(`${os}/${arch}`)
  if (!sha256) throw unavailable(name, `No build for ${os}/${arch} is pinned.`)
  const fill = (text: string) => text.replaceAll('VERSION', version).replace('OS', os).replace('ARCH', arch)
  return { name, sha256, url: fill(url), member: fill(member) }
}

/** Returns a file of the cache. If it is missing, `create` makes it in a scratch folder, and it is moved atomically. */
export async function cacheFile(name: string, create: (scratch: string) => Promise<string>): Promise<string> {
  const path = join(cacheFolder(), name)
  if (existsSync(path)) return path
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  const scratch = await mkdtemp(`${path}.partial-`)
  try {
    const created = await create(scratch)
    await fillFileAtomically(path, partial => rename(created, partial))
    return path
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

/**
 * Downloads into the scratch folder of `cacheFile`, and returns the file. A broken download resumes, but one that gets
 * no data fails without further attempts, because the user is waiting. The error's message is only the cause.
 */
export async function downloadInto(
  scratch: string,
  url: string,
  signal: AbortSignal,
  maxBytes = Infinity,
): Promise<string> {
  const file = join(scratch, 'download')
  const download = { url, file, maxBytes, what: 'file', task: 'download', magic: '', code: 'manifest-folder' }
  const limits = { attempts: 1, pauseSeconds: 0, silenceSeconds: 60 }
  await downloadFile(download, { emit: () => undefined, signal }, limits).catch((error: unknown) => {
    throw error instanceof AndamioError ? new Error(error.failure.cause) : error
  })
  return file
}

export function installRelease({ name, url, sha256, member }: Release, progress?: Progress): Promise<string> {
  return cacheFile(`renderers/${name}-${sha256.slice(0, 16)}`, async scratch => {
    if (areDownloadsOff())
      throw new AndamioError({
        code: 'tool-missing',
        message: `${name} is not installed, and ANDAMIO_DOWNLOADS is off`,
        next: `Unset that variable, or put ${name} ${renderers[name].minimumMajor} or newer in your PATH.`,
      })
    progress?.(`Downloading ${url}`)
    const archive = await downloadInto(scratch, url, AbortSignal.timeout(timeoutSeconds * 1000)).catch(
      (error: Error) => {
        throw unavailable(name, `${url}: ${error.message}`)
      },
    )
    const actual = await hashOfFile(archive, 'sha256', 'hex')
    if (actual !== sha256)
      throw new AndamioError({
        code: 'package-altered',
        message: `The download of ${name} does not have the pinned checksum`,
        place: url,
        cause: `${actual} instead of ${sha256}`,
        next: `A proxy or a login page may have replaced it. Try another network, or install ${name} yourself.`,
      })
    const { code, stderr } = await tryTool('tar', ['-xzf', archive, '-C', scratch], { timeoutSeconds })
    if (code !== 0) throw unavailable(name, stderr.trim())
    return join(scratch, member)
  })
}

/** A snap or a version manager's shim does not work for a submission, which then gets the pinned release. */
async function hasVersion(program: string, args: readonly string[], major: RegExp, minimum: number): Promise<boolean> {
  const { stdout } = await (submissionFolder() ? runConfined : tryTool)(program, args, { timeoutSeconds: 30 })
  return Number(major.exec(String(stdout))?.[1]) >= minimum
}

/** The user's installed program if it is recent enough, or else the pinned release. kubectl has kustomize built in. */
export async function findRenderer(name: Renderer, progress?: Progress): Promise<string> {
  const { minimumMajor } = renderers[name]
  if (await hasVersion(name, ['version'], /(\d+)\.\d+/, minimumMajor)) return name
  if (
    name === 'kustomize' &&
    (await hasVersion('kubectl', ['version', '--client'], /Kustomize Version: v(\d+)/, minimumMajor))
  )
    return 'kubectl'
  return installRelease(findRelease(name), progress)
}

/** Returns the program's output, or throws with its last lines. `place` is the chart or the kustomization. */
export async function runRenderer(
  program: string,
  args: readonly string[],
  place: string,
  options: Pick<RendererOptions, 'env' | 'inputs'> = {},
): Promise<string> {
  const { code, stdout, stderr } = await tryRenderer(program, args, { timeoutSeconds, ...options })
  if (code === 0 && stdout.length <= limits.fileBytes) return stdout
  const command = `${program.replace(/^.*\/|-\w+$/g, '')} ${args[0]}`
  const outcome = code === 0 ? `printed more than ${limits.fileBytes / 2 ** 20} MiB` : 'failed'
  throw rendererError(`${command} ${outcome}`, place, stderr)
}

export const rendererError = (message: string, place: string, stderr: string): AndamioError =>
  usageError({
    code: 'manifest-render',
    message,
    place,
    stderr: lastLines(withoutValues(stderr).replace(/\s*^Use --debug flag .*/m, '')),
    next: adviseOn(stderr),
  })

/** kustomize quotes the literals and the env file of a generator that it cannot read. */
const withoutValues = (stderr: string): string =>
  stderr
    .replace(/line \[[\d ]*\] has invalid utf8 bytes[\s\S]*/, 'a line is not UTF-8')
    .replace(/(env source files: \[.*?\]: ).* is not a valid key name[\s\S]*/, '$1a line is not NAME=value')
    .replace(/literal sources \[[\s\S]*/, 'one of the `literals` is not NAME=value')

/** As Go's HTTP client, curl and Git report them. */
const networkError =
  /dial tcp|no such host|TLS handshake|x509: |proxyconnect|connection reset|Client\.Timeout|Could not resolve (host|proxy)|Failed to connect|hit \w+ timeout running/
const networkAdvice =
  'A download failed. Check the network, your proxy and the address above, and run the command again.'

function adviseOn(stderr: string): string {
  if (/security; file .* is not in or below/.test(stderr))
    return "To allow files outside the folder, add `loadRestrictor: LoadRestrictionsNone` to the app's entry."
  return networkError.test(stderr) ? networkAdvice : 'Correct the files or the values, and run the command again.'
}

/** Whether the files may be valid, and only a chart, a base or the renderer could not be downloaded. */
export const isDownloadFailure = ({ code, next }: Failure): boolean =>
  next === networkAdvice || code === 'tool-missing' || code === 'package-altered'

/** Line numbers in a renderer's output would mislead, so every place is the file that it was rendered from. */
export function parseRendered(text: string, file: string): ParsedManifests {
  const { objects, mistakes, notes } = parseManifests(text, file)
  const inFile = <T>(item: T) => ({ ...item, place: file })
  return { objects: objects.map(inFile), mistakes: mistakes.map(inFile), notes: notes.map(inFile) }
}
