import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { withTimeout } from '../engine/connection/failures.ts'
import { httpGet } from '../engine/connection/http-get.ts'
import { AndamioError } from '../engine/errors.ts'
import { sha256 } from '../engine/resources/content.ts'
import type { StepWork } from './step.ts'

const release = {
  url: 'https://github.com/mamba-org/micromamba-releases/releases/download/2.9.0-0/micromamba-linux-64',
  digest: 'sha256:366cd9cd8be14df1ab8ed50352a82111082a36686b2d389fdb79a92c3fafb3e3',
}

type DownloadContext = Pick<StepWork, 'run' | 'cacheFolder' | 'signal' | 'progress'>

/** The path of micromamba, the client of conda-forge: this machine's, or else a download of the pinned release. */
export async function findMicromamba(work: DownloadContext, { url, digest } = release): Promise<string> {
  const installed = (await work.run('sh', ['-c', 'command -v micromamba || :'])).trim()
  if (installed !== '') return installed
  const file = join(work.cacheFolder, 'micromamba')
  if (sha256(await readFile(file).catch(() => '')) === digest) return file
  work.progress('downloading micromamba')
  const fail = (code: string, cause: string) =>
    new AndamioError({
      code,
      message: 'micromamba is not installed, and could not be downloaded',
      place: url,
      cause,
      next: 'Check the network, or put micromamba into your PATH, and run the command again.',
    })
  const program = await download(url, work.signal).catch((error: Error) => {
    throw fail('tool-missing', error.cause instanceof Error ? error.cause.message : error.message)
  })
  if (sha256(program) !== digest) throw fail('package-altered', `${sha256(program)} instead of ${digest}`)
  await writeFile(file, program, { mode: 0o755 })
  return file
}

async function download(url: string, signal: AbortSignal): Promise<Buffer> {
  const response = await httpGet(url, withTimeout(signal, 300_000))
  if (!response.ok) throw new Error(`HTTP status ${response.status}`)
  return response.body
}
