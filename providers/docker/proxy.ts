import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import * as z from 'zod'
import type { TarEntry } from '../../engine/archive/tar.ts'
import { maskPassword } from '../../engine/connection/proxy.ts'
import { decodeText } from '../../engine/state/text-file.ts'

/** The lab's own traffic: hosts, pods, Services and the registry. */
const unproxied = 'localhost,127.0.0.1,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,.svc,.cluster.local,.internal'

/** This machine's proxy variables that work in a container, where a loopback address would be the container itself. */
export function usableProxies(env: NodeJS.ProcessEnv): Readonly<Record<string, string>> {
  const usable = ['HTTP_PROXY', 'HTTPS_PROXY', 'http_proxy', 'https_proxy'].flatMap(name => {
    const url = env[name]
    return url && !/(^|\/\/|@)(localhost\b|127\.|\[::1\])/.test(url) ? [[name, url]] : []
  })
  return Object.fromEntries(usable)
}

const configSchema = z.object({
  proxies: z.record(
    z.string(),
    z.object({ httpProxy: z.string(), httpsProxy: z.string(), noProxy: z.string() }).partial(),
  ),
})

/**
 * The proxy variables for hosts: this machine's if containers can use them, otherwise those of Docker's config.json.
 * Docker passes those only to a container's first process, and systemd does not pass them on.
 */
export async function findProxyVariables(daemonHost: () => Promise<string>): Promise<NodeJS.ProcessEnv> {
  if (Object.keys(usableProxies(process.env)).length > 0) return process.env
  const file = join(process.env.DOCKER_CONFIG || join(homedir(), '.docker'), 'config.json')
  // Docker warns of a file that it cannot read, and goes on without it.
  const config = await readFile(file)
    .then(bytes => configSchema.parse(JSON.parse(decodeText(bytes))))
    .catch(() => undefined)
  if (!config) return {}
  const { httpProxy, httpsProxy, noProxy } = config.proxies[await daemonHost()] ?? config.proxies.default ?? {}
  for (const url of [httpProxy, httpsProxy]) maskPassword(url ?? '')
  return { http_proxy: httpProxy, https_proxy: httpsProxy, no_proxy: noProxy }
}

/** Files that set the proxy for these services and all root commands. A proxy URL may contain a password. */
export function proxyFiles(env: NodeJS.ProcessEnv, services: readonly string[]): readonly TarEntry[] {
  const proxies = Object.entries(usableProxies(env))
  if (proxies.length === 0) return []
  const exceptions = [unproxied, env.no_proxy || env.NO_PROXY].filter(Boolean).join(',')
  const lines = [...proxies, ['no_proxy', exceptions] as const].flatMap(([name, value]) =>
    [name.toLowerCase(), name.toUpperCase()].map(spelling => `${spelling}=${value}\n`),
  )
  const file = 'etc/lab-host/proxy.env'
  const dropIns = services.map(name => `etc/systemd/system/${name}.service.d/`)
  return [
    { path: file, mode: 0o600, content: [...new Set(lines)].join('') },
    { path: 'etc/sudoers.d/80-proxy', mode: 0o440, content: `Defaults env_file=/${file}\n` },
    ...dropIns.flatMap(path => [
      { path, mode: 0o755 },
      { path: `${path}proxy.conf`, mode: 0o644, content: `[Service]\nEnvironmentFile=/${file}\n` },
    ]),
  ]
}
