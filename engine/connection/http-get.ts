import type { IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'

const maxRedirects = 10

/**
 * Downloads a small file, following redirects. `fetch` would do, but compiling its WebAssembly parser raises the peak
 * memory of a run by about 40 MB.
 */
export async function httpGet(
  url: string,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly ok: boolean; readonly body: Buffer }> {
  let target = new URL(url)
  for (let redirects = 0; redirects <= maxRedirects; redirects++) {
    const { get } = await (target.protocol === 'http:' ? import('node:http') : import('node:https'))
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(target, { signal, headers: { 'user-agent': 'andamio' } }, resolve).on('error', reject)
    })
    const { statusCode: status = 0, headers } = response
    const body = await buffer(response)
    if (status < 300 || status >= 400 || headers.location === undefined) return { status, ok: status < 300, body }
    target = new URL(headers.location, target)
  }
  throw new Error(`${url} redirects more than ${maxRedirects} times`)
}
