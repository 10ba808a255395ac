import { once } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'

/** Rejects if the request fails first. Later errors are emitted on the response stream. */
export async function waitForResponse(request: ClientRequest): Promise<IncomingMessage> {
  request.on('error', () => undefined)
  const [response] = await once(request, 'response')
  return response
}
