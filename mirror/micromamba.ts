import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { withTimeout } from '../engine/connection/failures.ts'
import { httpGet } from '../engine/connection/http-get.ts'
import { explainRequestError } from '../engine/connection/proxy.ts'
import { AndamioError } from '../engine/errors.ts'
import { runProgram } from '../engine/process/run.ts'
import { sha256 } from '../engine/resources/content.ts'
import { sh } from '../engine/shell/sh.ts'
import type { StepWork } from './step.ts'

/** From conda-forge, which the build needs anyway. `digest` is that of the program in the package. */
const release = {
  url: 'https://conda.anaconda.org/conda-forge/linux-64/micromamba-2.9.0-0.tar.bz2',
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
  const message = "Cannot download micromamba, which installs conda-forge's Node.js into the lab's images"
  const archive = await download(url, work.signal).catch((error: unknown) => {
    work.signal.throwIfAborted()
    throw new AndamioError({ code: 'tool-missing', message, place: url, ...explainRequestError(error) })
  })
  const program = await unpack(archive, `${file}.${process.pid}.tar.bz2`)
  if (sha256(program) !== digest)
    throw new AndamioError({
      code: 'package-altered',
      message,
      place: url,
      cause: `the download has no program with the checksum ${digest}`,
      next: 'Log in to this network in a browser if it asks for that, and run the command again.',
    })
  await writeFile(file, program, { mode: 0o755 })
  return file
}

async function download(url: string, signal: AbortSignal): Promise<Buffer> {
  const response = await httpGet(url, withTimeout(signal, 300_000))
  if (!response.ok) throw new Error(`HTTP status ${response.status}`)
  return response.body
}

/** Returns no whole program if the archive is damaged. apt decompresses it, because bzip2 may not be installed. */
async function unpack(archive: Buffer, path: string): Promise<Buffer> {
  try {
    await writeFile(path, archive)
    return (await runProgram('sh', ['-c', sh`/usr/lib/apt/apt-helper cat-file ${path} | tar -xO bin/micromamba`]))
      .stdout
  } finally {
    await rm(path, { force: true })
  }
}
