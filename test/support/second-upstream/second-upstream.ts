import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import { httpStatus } from '../../../engine/process/daemon.ts'
import { raw, sh } from '../../../engine/shell/sh.ts'
import { versions } from '../../../kube/versions.ts'
import { aptPaths } from '../../../mirror/apt.ts'
import { mirrorArtifacts } from '../../../mirror/artifacts.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'
import { hostResolver } from '../../../providers/local/resolver.ts'
import { project } from '../run-playbook.ts'
import { addBaseImages, type StandIn } from './docker-hub.ts'
import { packageHosts, registryHosts } from './names.ts'
import { criToolsPackage, publishAs, published, retag } from './published.ts'

export interface SecondUpstream {
  /** Address of the DNS and package server. */
  readonly address: string
  /** PEM of the authority that has signed the servers' certificates. */
  readonly ca: string
  /** Variables of an inventory that selects this upstream instead of the real one. */
  readonly variables: Readonly<Record<string, string>>
  /** Requests so far: `HOST PATH` for packages; for images, `public` or `private` and a line of the access log. */
  requests(): Promise<readonly string[]>
  /** Starts another server in the lab's namespace, which ends with the others. */
  start(name: string, command: readonly string[]): ChildProcess
  /** Serves the images on another port, to the users of an htpasswd file. */
  startRegistry(port: number, htpasswd: string): Promise<void>
  end(): Promise<void>
}

export interface Place {
  readonly lab: string
  readonly folder: string
  readonly cacheFolder: string
  /** Returns two free addresses in the lab's network; the first one is already in use in the namespace. */
  readonly addresses: readonly [string, string]
  /** Images of Docker Hub, besides those that the default lab is built on. */
  readonly bases?: readonly StandIn[]
  /** Of the hosts. Default: bookworm. */
  readonly release?: string
  /** The key of Kubernetes has expired, and only the folder of a later minor has its extension. */
  readonly hasExpiredKey?: boolean
  /** See poor-line.ts. */
  readonly hasPoorLine?: boolean
}

/** The newest version of Kubernetes that it has. */
export const newestKubernetes = '1.38.2'

/**
 * A copy of upstream's package repositories and registries in a lab's namespace. It has the publishers' versions
 * (published.ts) with the mirror's programs, signed by other keys, under upstream's own names, with certificates of
 * another authority.
 */
export async function startSecondUpstream({
  lab,
  folder,
  cacheFolder,
  addresses,
  bases,
  release = 'bookworm',
  hasExpiredKey = false,
  hasPoorLine = false,
}: Place): Promise<SecondUpstream> {
  const [address, registryAddress] = addresses
  const { namespace } = labNames(lab)
  await mkdir(folder, { recursive: true })
  const authority = await createCaCertificate('second upstream', 2)
  const pair = await createServerCertificate(authority, [...packageHosts, ...registryHosts, ...addresses], 2)
  await writeFile(join(folder, 'server.crt'), pair.certificate)
  await writeFile(join(folder, 'server.key'), pair.key, { mode: 0o600 })
  const artifacts = await mirrorArtifacts(cacheFolder)
  await cp(artifacts.aptRoot, folder, { recursive: true })
  const pool = { kubernetes: 'amd64', docker: 'dists/bookworm/pool/stable/amd64' }
  for (const vendor of ['kubernetes', 'docker'] as const)
    for (const one of published[vendor]) await publishAs(join(folder, aptPaths[vendor], pool[vendor]), one)
  await buildMirror({ cacheFolder, emit() {}, signal: new AbortController().signal }, [criToolsPackage])
  const criTools = await folderOf(cacheFolder, criToolsPackage)
  await cp(criTools, join(folder, aptPaths.kubernetes, pool.kubernetes), { recursive: true })
  await updateLists(join(folder, aptPaths.kubernetes), pool.kubernetes, '.', '.')
  await updateLists(join(folder, aptPaths.docker), pool.docker, `dists/${release}`, 'stable/binary-amd64')
  const kubernetes = await signWithNewKey(folder, aptPaths.kubernetes, '.', 'Release.key', hasExpiredKey)
  const docker = await signWithNewKey(folder, aptPaths.docker, `dists/${release}`, 'gpg')
  const images = join(folder, 'images')
  await retag(artifacts.registryRoot, images, versions.kubernetes.version, newestKubernetes)
  await addBaseImages(images, cacheFolder, bases)

  await runLocalScript(
    'adding an address for the registry',
    sh`ip -n ${namespace} addr replace ${`${registryAddress}/24`} dev switch`,
  )
  const servers: ChildProcess[] = []
  const lines: string[] = []
  function start(name: string, command: readonly string[], label = ''): ChildProcess {
    const log = openSync(join(folder, `${name}.log`), 'a')
    const args = ['--pdeathsig', 'KILL', 'ip', 'netns', 'exec', namespace, ...command]
    const server = spawn('setpriv', args, { stdio: ['ignore', 'pipe', log], cwd: project })
    if (server.stdout) createInterface({ input: server.stdout }).on('line', line => lines.push(label + line))
    servers.push(server)
    return server
  }
  const runScript = (file: URL, ...args: readonly string[]) => [
    ...[process.execPath, fileURLToPath(file)],
    ...[folder, ...args],
  ]
  const portOffset = hasPoorLine ? 10_000 : 0
  async function startLine(place: string): Promise<void> {
    if (!hasPoorLine) return
    start('poor-line', runScript(new URL('./poor-line.ts', import.meta.url), String(portOffset), place), `${place} `)
    await until(() => lines.includes(`${place} listening`), `the line to ${place}`, servers)
  }
  async function startRegistry(port: number, htpasswd?: string): Promise<void> {
    const name = htpasswd ? 'private' : 'public'
    const settings = join(folder, `${name}.json`)
    const tls = { certificate: join(folder, 'server.crt'), key: join(folder, 'server.key') }
    const storage = { filesystem: { rootdirectory: images }, maintenance: { readonly: { enabled: true } } }
    const http = { addr: `${registryAddress}:${port + portOffset}`, secret: 'read-only', tls }
    const auth = htpasswd && { htpasswd: { realm: name, path: htpasswd } }
    await writeFile(settings, JSON.stringify({ version: '0.1', log: { level: 'info' }, storage, http, auth }))
    start(name, [artifacts.registryProgram, 'serve', settings], `${name} `)
    const status = htpasswd ? 401 : 200
    await until(async () => (await httpStatus(`https://${http.addr}/v2/`)) === status, `the ${name} registry`, servers)
    await startLine(`${registryAddress}:${port}`)
  }
  const beyond = /^nameserver (\S+)$/m.exec(hostResolver())?.[1] ?? ''
  const server = new URL('./server.ts', import.meta.url)
  start('packages', runScript(server, address, String(443 + portOffset), registryAddress, beyond))
  await startLine(`${address}:443`)
  await startRegistry(443)
  await until(() => lines.includes('ready'), 'the package server', servers)

  const byAddress = (path: string): string => `https://${address}/${path}`
  return {
    address,
    ca: authority.certificate,
    variables: {
      kubernetesKeyUrl: byAddress(`${aptPaths.kubernetes}/Release.key`),
      kubernetesFingerprint: kubernetes,
      dockerKeyUrl: byAddress(`${aptPaths.docker}/gpg`),
      dockerFingerprint: docker,
    },
    requests: async () => lines,
    start,
    startRegistry,
    async end() {
      for (const server of servers) {
        const closed = server.exitCode === null && server.signalCode === null ? once(server, 'close') : undefined
        server.kill('SIGKILL')
        await closed
      }
    },
  }
}

/** Updates a repository's package lists and its Release file. */
async function updateLists(root: string, pool: string, release: string, lists: string): Promise<void> {
  const script = sh`
cd ${root}
dpkg-scanpackages --multiversion ${pool} 2>/dev/null > ${join(release, lists, 'Packages')}
cd ${release}
gzip -kf ${join(lists, 'Packages')}
sed -i '/^SHA256:/,$d' Release
{ echo 'SHA256:'
  for list in ${join(lists, 'Packages')} ${join(lists, 'Packages.gz')}; do
    printf ' %s %s %s\n' "$(sha256sum "$list" | cut -d' ' -f1)" "$(stat -c %s "$list")" "$list"
  done; } >>Release`
  await runLocalScript(`listing the packages of ${root}`, script, { timeoutSeconds: 120 })
}

/**
 * Signs a repository with a new key, which replaces upstream's key file. Returns its fingerprint. A key that `hasExpired`
 * signed while it was valid. Its extension replaces the self-signature, as `keyextend` of openSUSE/obs-sign does.
 */
async function signWithNewKey(
  root: string,
  repository: string,
  release: string,
  keyName: string,
  hasExpired = false,
): Promise<string> {
  const folder = join(root, repository)
  const later = folder.replace(/(?<=\/v1\.)\d+/, minor => String(Number(minor) + 2))
  const [made, signed] = hasExpired ? [375, 20] : [0, 0]
  const extend = sh`
days=15; gpg --quick-set-expire "$fingerprint" 2y 2>/dev/null
mkdir -p ${later}; gpg --armor --export-options export-minimal --output ${join(later, keyName)} --export`
  const script = sh`
export GNUPGHOME=$(mktemp -d)
trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
gpg() {
  command gpg --batch --yes --quiet --no-tty --pinentry-mode loopback --passphrase '' \
    --faked-system-time $(($(date +%s) - days * 86400)) "$@"
}
days=${made}; gpg --quick-generate-key ${`second upstream, ${repository}`} ed25519 sign 1y 2>/dev/null
fingerprint=$(gpg --list-keys --with-colons | sed -n 's/^fpr:*\([0-9A-F]*\):$/\1/p')
cd ${join(folder, release)}
rm -f InRelease Release.gpg ${join(folder, keyName)}
days=${signed}
gpg --output InRelease --clearsign Release
gpg --armor --output Release.gpg --detach-sign Release
gpg --armor --output ${join(folder, keyName)} --export
${raw(hasExpired ? extend : '')}
echo "$fingerprint"`
  const fingerprint = (
    await runLocalScript(`signing ${repository} with a new key`, script, { timeoutSeconds: 60 })
  ).trim()
  if (!/^[0-9A-F]{40}$/.test(fingerprint)) throw new Error(`no fingerprint of ${repository}: ${fingerprint}`)
  return fingerprint
}

export async function until(
  holds: () => boolean | Promise<boolean>,
  what: string,
  servers: readonly ChildProcess[],
): Promise<void> {
  for (const end = performance.now() + 30_000; !(await holds()); await new Promise(done => setTimeout(done, 50))) {
    const ended = servers.some(({ exitCode }) => exitCode !== null)
    if (ended || performance.now() > end) throw new Error(`${what} does not answer`)
  }
}
