// Debian's official cloud image, verified by the checksums that are published beside it.
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { downloadFile } from '../../engine/connection/download.ts'
import { httpGet } from '../../engine/connection/http-get.ts'
import { explainRequestError } from '../../engine/connection/proxy.ts'
import { AndamioError } from '../../engine/errors.ts'
import type { Emit } from '../../engine/report/events.ts'

/** Not a dated build, because Debian removes old ones. `generic` has the drivers for VirtualBox's hardware. */
export const cloudImageUrl = 'https://cloud.debian.org/images/cloud/bookworm/latest/debian-12-generic-amd64.qcow2'

const code = 'box-unavailable'
const ownBoxAdvice = 'Or set vagrant: { box: URL or FILE, boxSha256: ... } (docs/guides/vagrant.md).'

/** Throws `box-unavailable`. */
export async function fetchImageChecksum(url: string, signal: AbortSignal): Promise<string> {
  const place = new URL('SHA512SUMS', url).href
  const name = url.slice(url.lastIndexOf('/') + 1)
  try {
    const { ok, status, body } = await httpGet(place, signal)
    if (!ok) throw new Error(`it answered ${status}`)
    const lines = [...body.toString().matchAll(/^([0-9a-f]{128}) [ *](\S+)$/gm)]
    const checksum = lines.find(([, , file]) => file === name)?.[1]
    if (checksum === undefined) throw new Error(`it does not list ${name}`)
    return checksum
  } catch (error) {
    signal.throwIfAborted()
    const { cause, next } = explainRequestError(error)
    const message = "Cannot read the checksum of Debian's cloud image"
    throw new AndamioError({ code, message, place, cause, next: `${next} ${ownBoxAdvice}` })
  }
}

/** Downloads the image into `folder`, or the rest of it, and returns its path. Throws `box-unavailable`. */
export async function downloadCloudImage(
  url: string,
  folder: string,
  emit: Emit,
  signal: AbortSignal,
): Promise<string> {
  const checksum = await fetchImageChecksum(url, signal)
  // A part of last week's build must not be continued with today's.
  const file = join(folder, `${checksum.slice(0, 16)}.qcow2`)
  const advice = {
    network: 'Check the connection, and run the same command again: the download resumes.',
    login: 'Log in to this network in a browser, and run the same command again.',
    refused: `Try again later. ${ownBoxAdvice}`,
  }
  await mkdir(folder, { recursive: true })
  const download = { url, file, what: 'cloud image', task: "Debian's cloud image", magic: 'QFI\xfb', code, advice }
  await downloadFile(download, { emit, signal })
  if ((await hashOfFile(file, 'sha512', 'hex')) === checksum) return file
  await rm(file)
  throw new AndamioError({
    code,
    message: "The download of Debian's cloud image has the wrong checksum, and was deleted",
    place: url,
    cause: 'it was damaged, or Debian has just published a new build',
    next: `Run the same command again. ${ownBoxAdvice}`,
  })
}
