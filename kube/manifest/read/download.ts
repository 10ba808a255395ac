/** Manifests from a URL, pinned by `#sha256=`. They are downloaded once, so later runs need no network. */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { limits } from './parsed.ts'
import { cacheFile, downloadInto, type Progress } from './renderers.ts'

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
    const file = await downloadManifest(scratch, url)
    const content = await readFile(file)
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
    return file
  })
}

const timeoutSeconds = 300

/** Returns the file. Throws `manifest-folder`, also if it is too large. */
export async function downloadManifest(scratch: string, url: string): Promise<string> {
  const timeout = AbortSignal.timeout(timeoutSeconds * 1000)
  try {
    return await downloadInto(scratch, url, timeout, limits.fileBytes)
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
