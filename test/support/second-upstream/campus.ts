// A campus network around a lab: no DNS, and upstream only through tinyproxy, with a password.
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { hash } from 'bcryptjs'
import { sh } from '../../../engine/shell/sh.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'
import { campusHosts } from './names.ts'
import { type Place, type SecondUpstream, startSecondUpstream, until } from './second-upstream.ts'

/** tinyproxy accepts no special characters. */
export const passwords = { proxy: 'proxy-secret-7f3a', registry: 'c@che "secret" $7f3a' }

const loginPort = 5443
export const privateRegistry = `${campusHosts.private}:${loginPort}`

export interface Campus extends Pick<SecondUpstream, 'requests' | 'end'> {
  /** The inventory's `upstream`: the proxy, a mirror of docker.io and ghcr.io, and the private registry. */
  readonly variables: object
  /** Of a laptop in this network. */
  readonly env: NodeJS.ProcessEnv
  /** Prefix of a command that resolves no name. Neither do the hosts that it creates. */
  readonly withoutDns: readonly string[]
  /** `CONNECT pkgs.k8s.io:443`, `GET http://...` */
  listProxied(): Promise<readonly string[]>
}

export async function startCampus(place: Place): Promise<Campus> {
  await rm(place.folder, { recursive: true, force: true })
  const firewall = (script: string) =>
    runLocalScript(
      'setting the firewall of the campus',
      sh`ip netns exec ${labNames(place.lab).namespace} nft ${script}`,
    )
  async function write(name: string, text: string): Promise<string> {
    await writeFile(join(place.folder, name), `${text}\n`, { mode: 0o600 })
    return join(place.folder, name)
  }
  await firewall('add table ip campus; delete table ip campus')
  const upstream = await startSecondUpstream(place)
  const { address, variables } = upstream
  await upstream.startRegistry(loginPort, await write('htpasswd', `ana:${await hash(passwords.registry, 4)}`))

  // Only the proxy, which runs beside the servers, reaches them and this DNS.
  await firewall(`table ip campus {
  chain input {
    type filter hook input priority filter;
    iif != lo meta l4proto { tcp, udp } th dport { 53, 443, ${loginPort} } reject
  }
}`)
  const resolver = await write('resolv.conf', `nameserver ${address}`)
  const withResolver = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/resolv.conf && exec "$@"', resolver]
  const log = await write('proxied.log', '')
  const settings = [`Listen ${address}`, 'Port 3128', `BasicAuth ana ${passwords.proxy}`, `LogFile "${log}"`]
  const proxy = upstream.start('proxy', [
    ...withResolver,
    'tinyproxy',
    '-d',
    '-c',
    await write('proxy.conf', settings.join('\n')),
  ])
  const readLog = () => readFile(log, 'utf8')
  await until(async () => (await readLog()).includes('Accepting connections'), 'the proxy', [proxy])

  // To its clients, the servers' CA is like that of a proxy which inspects TLS.
  const caFile = await write('ca.pem', upstream.ca)
  const loginOf = async (name: keyof typeof passwords) => ({
    user: 'ana',
    passwordFile: await write(`${name}-password`, passwords[name]),
    caFile,
  })
  const login = await loginOf('registry')
  const mirror = `https://${campusHosts.cache}:${loginPort}`
  return {
    ...upstream,
    variables: {
      kubernetesFingerprint: variables.kubernetesFingerprint,
      dockerFingerprint: variables.dockerFingerprint,
      proxy: { url: `http://${address}:3128`, ...(await loginOf('proxy')) },
      registries: { 'docker.io': { mirror, ...login }, 'ghcr.io': { mirror, ...login }, [privateRegistry]: login },
    },
    env: { https_proxy: `http://ana:${passwords.proxy}@${address}:3128`, NODE_EXTRA_CA_CERTS: caFile },
    withoutDns: withResolver,
    listProxied: async () => (await readLog()).match(/(?<=Request \(file descriptor \d+\): )\S+ \S+/g) ?? [],
  }
}
