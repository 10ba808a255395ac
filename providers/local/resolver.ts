// The name servers of local hosts: those that this machine uses now.
import { readFileSync } from 'node:fs'

/** A resolv.conf that works inside the lab. */
export const hostResolver = (): string =>
  resolverFor(['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'].map(readOrEmpty))

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Used if this machine's DNS servers are on loopback addresses: Quad9 and Cloudflare. */
const publicServers = ['9.9.9.9', '1.1.1.1']

/**
 * Makes a resolv.conf for the hosts from this machine's. Hosts cannot reach a server on a loopback address, so then the
 * next file is read, which lists the servers behind it: systemd-resolved writes one.
 */
export function resolverFor(files: readonly string[]): string {
  const servers = files.map(reachableServers).find(found => found.length > 0) ?? publicServers
  const search = files.map(text => text.match(/^\s*search\s+(.+)$/m)?.[1]?.trim()).find(Boolean)
  return [...(search ? [`search ${search}`] : []), ...servers.map(server => `nameserver ${server}`), ''].join('\n')
}

const reachableServers = (text: string): string[] =>
  [...text.matchAll(/^\s*nameserver\s+(\d+\.\d+\.\d+\.\d+)\s*$/gm)]
    .map(match => match[1] ?? '')
    .filter(server => !server.startsWith('127.'))
    .slice(0, 3)
