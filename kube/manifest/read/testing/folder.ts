import { readFile } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { vi } from 'vitest'
import { listen } from '../../../../engine/connection/testing/http.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import type { ParsedManifests } from '../parsed.ts'

export function useEmptyCache(): string {
  const cache = writeFolder()
  vi.stubEnv('XDG_CACHE_HOME', cache)
  return cache
}

export const configMap = (name: string): string => `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n`

/** The names of the objects, followed by any mistakes. */
export const summarize = ({ objects, mistakes }: ParsedManifests): readonly string[] => [
  ...objects.map(({ object }) => object.metadata.name),
  ...mistakes.map(({ message, stderr = [] }) => [message, ...stderr].join(' ')),
]

/** Serves a folder on loopback, at most until the test ends. */
export async function serveFiles(folder: string): Promise<{ url: string; close(): void }> {
  const server = createServer(({ url = '' }, response) =>
    readFile(join(folder, url), (error, content) => response.writeHead(error ? 404 : 200).end(content)),
  )
  return { url: `http://127.0.0.1:${await listen(server)}`, close: () => server.close().closeAllConnections() }
}
