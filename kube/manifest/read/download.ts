/** Manifests from a URL, pinned by `#sha256=`. They are downloaded once, so later runs need no network. */
import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { httpStream } from '../../../engine/connection/http-get.ts'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { limits } from './parsed.ts'
import { cacheFile, type Progress } from './renderers.ts'

export const isUrl = (source: string): boolean => /^https?:\/\//.test(source)

/** The URL without its credentials and query, which may be secret. */
export const showUrl = (url: string): string => url.replace(/\/\/[^/]*@/, '//').replace(/[?#].*/, '')

export const sha256Of = (content: string | Buffer): string => createHash('sha256').update(content).digest('hex')

/** Returns the path of the file in the cache. Only a file with the pinned checksum is cached. */
export function fetchManifest(source: string, progress?: Progress): Promise<string> {
  const [, url = '', pinned] = /^([^#]*)(?:#sha256=(.+))?/.exec(source) ?? []
  const place = showUrl(url)
  // The cache key includes the URL: otherwise a new URL with the old checksum would get the old file.
  const name = `manifests/${sha256Of(source).slice(0, 16)}-${basename(place)
    .replace(/[^\w.-]/g, '_')
    .slice(-80)}`
  return cacheFile(name, async scratch => {
    progress?.(`Downloading ${place}`)
    const content = await download(url, limits.fileBytes)
    if (/^\s*<(!doctype|html|head|body|\?xml|!--)/i.test(content.toString('utf8', 0, 1024)))
      throw usageError({
        code: 'manifest-invalid',
        message: 'The URL returns a web page, not manifests',
        place,
        next: "Use the file's direct URL: on GitHub, its Raw link or a release asset. If the page is a captive portal, sign in to the network.",
      })
    const actual = sha256Of(content)
    if (!pinned)
      throw usageError({
        code: 'app-invalid',
        message: 'The URL has no checksum',
        place,
        next: `If you trust this file, append to the URL: #sha256=${actual}`,
      })
    if (actual !== pinned.toLowerCase())
      throw usageError({
        code: 'package-altered',
        message: 'The download does not match the checksum in its URL',
        place,
        cause: `It has ${actual}, not ${pinned}.`,
        next: 'If you changed the version, write the new checksum. Otherwise the file has changed: use the URL of a fixed release.',
      })
    await writeFile(join(scratch, 'manifest'), content)
    return join(scratch, 'manifest')
  })
}

const timeoutSeconds = 300

/** Throws `manifest-folder`, also for a body of more than `maxBytes`. */
export async function download(url: string, maxBytes: number): Promise<Buffer> {
  const timeout = AbortSignal.timeout(timeoutSeconds * 1000)
  try {
    const response = await httpStream(url, timeout)
    if (response.statusCode !== 200) throw new Error(`HTTP status ${response.destroy().statusCode}`)
    const chunks: Buffer[] = []
    let bytes = 0
    for await (const chunk of response) {
      bytes += chunk.length
      if (bytes > maxBytes) throw new Error(`The response is larger than ${maxBytes / 2 ** 20} MiB`)
      chunks.push(chunk)
    }
    return Buffer.concat(chunks)
  } catch (error) {
    throw new AndamioError({
      code: 'manifest-folder',
      message: 'The manifests could not be downloaded',
      place: showUrl(url),
      cause: timeout.aborted
        ? `Timed out after ${timeoutSeconds} s`
        : (error as Error).message.replace(url, showUrl(url)),
      next: 'Check the address, the network and your proxy. After one download, runs need no network.',
    })
  }
}
