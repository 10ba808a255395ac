/**
 * Throw-away Debian hosts of native speed, with systemd, sshd, sudo and apt: systemd-nspawn containers on overlays of one
 * cached root. They reach each other and this machine, and Debian's archive through a proxy in this process; they have no
 * route further and no DNS. They can reboot and set firewall rules, but not change the kernel that they share.
 *
 * Needs root and the packages systemd-container and mmdebstrap.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { appendFile, mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer, get, type Server } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { type KeyPair, makeKey } from '../../engine/connection/testing/keys.ts'
import { machineArchives, sourcesFor } from '../../engine/provider/apt-sources.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { write } from '../../engine/testing/files.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { say } from './log.ts'

export interface NativeHost {
  readonly name: string
  readonly address: string
  /** Logs in as `debian`, who may use sudo without a password. root accepts the same key. */
  readonly endpoint: SshEndpoint
  /** Runs a script as root on a new connection and returns its output; fails with its stderr. */
  sh(script: string, timeoutSeconds?: number): Promise<string>
}

export interface NativeHosts {
  readonly hosts: readonly [NativeHost, ...NativeHost[]]
  /** The address of this machine for the hosts: a test's servers listen there. */
  readonly gateway: string
  /** Names every host with its login and host key: for `ssh -F`, and for `static: { sshConfig }` in an inventory. */
  readonly sshConfig: string
  /** For the test's own files; removed with the hosts. */
  readonly folder: string
  remove(): Promise<void>
}

export interface NativeOptions {
  /** Folders that lie on this machine's file system, as a container runtime needs for its layers: `/var/lib/docker`. */
  readonly volumes?: readonly string[]
}

const proxyPort = 3142
const supervisor = fileURLToPath(new URL('native-host.sh', import.meta.url))

/** Returns when all hosts have booted. Do not block the event loop while a host uses apt. */
export async function startNativeHosts(names: readonly string[], options: NativeOptions = {}): Promise<NativeHosts> {
  if (process.getuid?.() !== 0 || !existsSync('/usr/bin/systemd-nspawn'))
    throw new Error('Native hosts need root and: apt-get install systemd-container mmdebstrap')
  const root = await buildRoot()
  const folder = await mkdtemp(join(tmpdir(), 'andamio-native-'))
  const network = await createNetwork()
  const proxy = await startAptProxy(network.gateway)
  const site: Site = { root, folder, network, loginKey: makeKey(folder, 'id_ed25519'), supervisors: [] }
  const remove = async () => {
    await Promise.all(site.supervisors.map(release))
    proxy.close().closeAllConnections()
    await release(network.supervisor)
    await rm(folder, { recursive: true, force: true })
  }
  try {
    const [first, ...others] = await Promise.all(names.map((name, index) => startHost(name, index + 2, site, options)))
    if (!first) throw new Error('Name at least one host')
    const sshConfig = join(folder, 'ssh_config')
    await writeFile(sshConfig, [first, ...others].map(sshConfigOf).join('\n'))
    return { hosts: [first, ...others], gateway: network.gateway, sshConfig, folder, remove }
  } catch (error) {
    await remove()
    throw error
  }
}

export const servedPort = 8000

/** Serves a folder of a host over HTTP, also after a reboot. `download` returns the URL and the checksum of a file in it. */
export async function serveFolder(host: Pick<NativeHost, 'sh'>, folder: string) {
  const url = `http://127.0.0.1:${servedPort}`
  const unit = `[Service]
ExecStart=python3 -m http.server --directory ${folder} ${servedPort}
[Install]
WantedBy=multi-user.target`
  await host.sh(sh`echo ${unit} >/etc/systemd/system/served.service; systemctl --quiet enable --now served
curl --silent --retry 30 --retry-delay 1 --retry-connrefused ${url}`)
  const download = async (name: string) => ({
    url: `${url}/${name}`,
    sha256: (await host.sh(sh`openssl dgst -sha256 -r ${join(folder, name)}`)).slice(0, 64),
  })
  return { url, download }
}

/** What the hosts of one call share. */
interface Site {
  readonly root: string
  readonly folder: string
  readonly network: Network
  readonly loginKey: KeyPair
  readonly supervisors: ChildProcess[]
}

async function startHost(name: string, number: number, site: Site, options: NativeOptions): Promise<NativeHost> {
  const { network, loginKey } = site
  const address = `${network.prefix}.${number}`
  const folder = join(site.folder, 'hosts', name)
  const files = {
    'etc/hostname': name,
    'etc/hosts': `127.0.0.1 localhost\n127.0.1.1 ${name}`,
    'etc/ssh/login_key': loginKey.publicLine,
    'etc/apt/apt.conf.d/10proxy': `Acquire::http::Proxy "http://${network.gateway}:${proxyPort}";
Acquire::http::Proxy::${network.gateway} "DIRECT";`,
  }
  for (const [path, text] of Object.entries(files)) write(join(folder, 'upper', path), `${text}\n`)
  const knownHostsFile = join(site.folder, 'known_hosts')
  const hostKey = makeKey(join(folder, 'upper/etc/ssh'), 'ssh_host_ed25519_key')
  await appendFile(knownHostsFile, `${address} ${hostKey.publicLine}\n`)

  // Container runtimes need these system calls.
  const nspawn = ['--system-call-filter=@keyring bpf']
  for (const volume of options.volumes ?? []) {
    await mkdir(join(folder, 'volumes', volume), { recursive: true })
    nspawn.push(`--bind=${join(folder, 'volumes', volume)}:${volume}`)
  }
  const consoleFile = join(site.folder, `${name}.log`)
  const log = await open(consoleFile, 'w')
  const args = [supervisor, `${network.bridge}h${number}`, site.root, folder, network.bridge, address, ...nspawn]
  site.supervisors.push(
    spawn('unshare', ['--mount', 'sh', ...args], { detached: true, stdio: ['pipe', log.fd, log.fd] }),
  )
  await log.close()

  const endpoint = sshEndpoint({ address, user: 'debian', identityFiles: [loginKey.file], knownHostsFile })
  const host: NativeHost = { name, address, endpoint, sh: (script, seconds) => runAsRoot(host, script, seconds) }
  await host.sh('systemctl is-system-running --wait || :').catch(async cause => {
    throw new Error(`${name} did not boot:\n${await readFile(consoleFile, 'utf8')}`, { cause })
  })
  return host
}

async function runAsRoot({ name, endpoint }: NativeHost, script: string, timeoutSeconds = 600): Promise<string> {
  const connection = await connectSsh(name, { ...endpoint, user: 'root' }, { retrySeconds: 60 })
  try {
    const { code, stdout, stderr } = await connection.exec('sh -eus', { stdin: `{ ${script}\n}`, timeoutSeconds })
    if (code !== 0) throw new Error(`${name}: status ${code}: ${stderr}`)
    return stdout.toString('utf8').trimEnd()
  } finally {
    await connection.close()
  }
}

const sshConfigOf = ({ name, address, endpoint }: NativeHost): string => `Host ${name} ${address}
  HostName ${address}
  User ${endpoint.user}
  IdentityFile ${endpoint.identityFiles[0]}
  IdentitiesOnly yes
  UserKnownHostsFile ${endpoint.knownHostsFile}
`

const packages =
  'ca-certificates,curl,dbus,gpg,iproute2,kmod,netbase,openssh-server,procps,python3,sudo,systemd,systemd-sysv'

const customize = `useradd --create-home --shell /bin/bash debian
echo 'debian ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/90-debian
chmod 0440 /etc/sudoers.d/90-debian
echo 'AuthorizedKeysFile .ssh/authorized_keys /etc/ssh/login_key' >/etc/ssh/sshd_config.d/10-login.conf
rm -f /etc/ssh/ssh_host_* /usr/lib/sysctl.d/*
: >/etc/resolv.conf
systemctl mask console-getty.service apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer`

/** Returns the root that all hosts start from. */
async function buildRoot(): Promise<string> {
  const sources = sourcesFor(await machineArchives(), 'bookworm')
  const key = createHash('sha256').update([sources, packages, customize].join('\0')).digest('hex').slice(0, 12)
  const root = join(cacheFolder(), 'native-host', key)
  if (existsSync(root)) return root
  say('building the root of native hosts, once')
  const script = sh`root=${root}
mkdir -p ${dirname(root)}
exec 9>"$root.lock"; flock 9
[ ! -d "$root" ] || exit 0
rm -rf "$root.new"
printf %s ${sources} >"$root.sources"
unshare --mount mmdebstrap --quiet --variant=minbase --include=${packages} --skip=cleanup/apt/lists \
  --dpkgopt=force-unsafe-io --aptopt='Acquire::Languages "none"' --customize-hook=${sh`chroot "$1" sh -euc ${customize}`} \
  bookworm "$root.new" "$root.sources"
mv "$root.new" "$root"`
  await runLocalScript('building the root of native hosts', script, { timeoutSeconds: 1200 })
  return root
}

interface Network {
  readonly bridge: string
  /** The first three bytes of its addresses. */
  readonly prefix: string
  readonly gateway: string
  readonly supervisor: ChildProcess
}

/** A bridge in the address range for benchmarks (RFC 2544). Creating it reserves its number against concurrent tests. */
async function createNetwork(): Promise<Network> {
  const script = `n=1
until ip link add native$n address 02:00:c6:12:00:01 type bridge 2>/dev/null; do n=$((n + 1)); [ $n -lt 255 ]; done
trap 'ip link delete native$n' EXIT
ip address add 198.18.$n.1/24 dev native$n
ip link set native$n up
echo $n
cat >/dev/null`
  const supervisor = spawn('sh', ['-euc', script], { detached: true, stdio: ['pipe', 'pipe', 'inherit'] })
  await once(supervisor.stdout, 'readable')
  const number = Number(supervisor.stdout.read())
  if (!number) throw new Error('No bridge could be created for the native hosts')
  return { bridge: `native${number}`, prefix: `198.18.${number}`, gateway: `198.18.${number}.1`, supervisor }
}

/** A supervisor removes what it has made when its stdin closes. */
async function release(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  child.stdin?.end()
  await once(child, 'exit')
}

/** Passes on requests for this machine's Debian archives, and no others. */
async function startAptProxy(address: string): Promise<Server> {
  const archives = (await machineArchives()).map(({ uri }) => uri.replace(/\/?$/, '/'))
  const server = createServer(({ url = '', headers }, response) => {
    if (!archives.some(archive => url.startsWith(archive))) return void response.writeHead(403).end()
    get(url, { headers }, upstream => {
      upstream.pipe(response.writeHead(upstream.statusCode ?? 502, upstream.headers))
    }).on('error', () => response.destroy())
  })
  await once(server.listen(proxyPort, address), 'listening')
  return server
}
