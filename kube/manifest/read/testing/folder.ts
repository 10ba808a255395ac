import { once } from 'node:events'
import { readFile } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import type { Reading } from '../reading.ts'

export function useEmptyCache(): string {
  const cache = writeFolder()
  vi.stubEnv('XDG_CACHE_HOME', cache)
  return cache
}

export const configMap = (name: string): string => `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n`

/** The names of the objects, followed by any mistakes. */
export const summarize = ({ objects, mistakes }: Reading): readonly string[] => [
  ...objects.map(({ object }) => object.metadata.name),
  ...mistakes.map(({ message, stderr = [] }) => [message, ...stderr].join(' ')),
]

/** Serves a folder on loopback, at most until the test ends. */
export async function serveFiles(folder: string): Promise<{ url: string; close(): void }> {
  const server = createServer(({ url = '' }, response) =>
    readFile(join(folder, url), (error, content) => response.writeHead(error ? 404 : 200).end(content)),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const close = () => server.close().closeAllConnections()
  onTestFinished(close)
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close }
}
