import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { machineArchives, sourcesFor } from '../../engine/provider/apt-sources.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { readRecord } from '../../engine/state/subnet.ts'
import { buildImage, type DebianImage, imageInputs } from '../../mirror/debian-image.ts'
import { hostImages } from '../../mirror/host-image.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { docker, podman } from '../../providers/docker/client.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { readToolOutput } from '../../providers/shared/call-tool.ts'
import { convergePlan } from './converge-plan.ts'
import { nameOfThisRun } from './lab-name.ts'
import { type PlaybookResult, project, runPlaybook } from './run-playbook.ts'
import { type ScratchLab, type ScratchSize, scratchLab } from './scratch-lab.ts'
import type { SecondUpstream } from './second-upstream/second-upstream.ts'
import { runOn } from './system-ssh.ts'

const withDocker: DebianImage = {
  release: 'bookworm',
  folders: [join(project, 'mirror/host-image'), join(project, 'test/support/docker-image')],
}

/** The base image of local hosts, with Docker. */
const dockerDiskImage: MirrorStep = {
  ...hostImages.bookworm.base,
  name: 'stand-in-docker-machine',
  summary: 'disk of a local host with Docker',
  inputs: () => imageInputs(withDocker),
  build: work => buildImage(withDocker, work),
}

/** The program that runs the containers, and the variable that tells its client where. */
const engines = {
  docker: { tool: docker, variable: 'DOCKER_HOST', start: startDocker, diskImage: dockerDiskImage },
  podman: { tool: podman, variable: 'CONTAINER_HOST', start: startPodman, diskImage: undefined },
} as const
export type EngineName = keyof typeof engines

type StandIn = Pick<SecondUpstream, 'address' | 'ca'>

/** A local host for Docker or Podman, and a lab whose hosts are containers there. */
export interface DockerMachine {
  /** Of the lab in Docker. */
  readonly name: string
  /** The proof writes it once Docker runs. */
  readonly inventory: string
  readonly stateFolder: string
  /** For programs that use the lab. `start` adds DOCKER_HOST or CONTAINER_HOST. */
  readonly env: Readonly<Record<string, string>>
  run(playbook: string, ...args: readonly string[]): Promise<PlaybookResult>
  /** Starts the host, and returns its subnet. */
  boot(): Promise<string>
  /**
   * Starts the engine with the image `debian:12`. Needs the program `docker` or `podman` on this machine. With
   * `upstream`, containers use its DNS and trust its CA.
   */
  start(upstream?: StandIn): Promise<void>
  /** Runs a script as root on the host. */
  sh(script: string, limitSeconds?: number): Promise<string>
  /** Removes the lab, if a failure has left it, and the host. */
  remove(): Promise<void>
}

export async function dockerMachine(
  name: string,
  size: ScratchSize,
  { engine = 'docker', isKernelBare = true }: { readonly engine?: EngineName; readonly isKernelBare?: boolean } = {},
): Promise<DockerMachine> {
  const lab = nameOfThisRun(name)
  const folder = await mkdtemp(join(tmpdir(), `andamio-${name}-`))
  const inventory = join(folder, 'lab.yaml')
  const host = await scratchLab({
    name: lab,
    stateFolder: join(folder, 'machine', 'andamio', 'machine'),
    hosts: { dock: size },
    diskImage: engines[engine].diskImage,
    wrapKernel: async kernel => (isKernelBare ? maskFeatures(kernel, join(folder, 'kernel')) : kernel),
  })
  const env: Record<string, string> = {
    XDG_STATE_HOME: join(folder, 'state'),
    XDG_CONFIG_HOME: join(folder, 'config'),
    AWS_EC2_METADATA_DISABLED: 'true',
    ANDAMIO_DOWNLOADS: 'off',
  }
  const run = (playbook: string, ...args: readonly string[]) =>
    runPlaybook(playbook, ['--inventory', inventory, ...args], env)
  return {
    name: lab,
    inventory,
    stateFolder: join(folder, 'state', 'andamio', lab),
    env,
    run,
    async boot() {
      await host.provider.preflight()
      await convergePlan(host.provider.create(), 'shared-first')
      return readRecord(labLayout(host.stateFolder).network)?.subnet ?? ''
    },
    async start(upstream) {
      env[engines[engine].variable] = await startEngine(engine, host, folder, upstream)
    },
    sh: async (script, limitSeconds = 600) =>
      runOn((await host.provider.find()).get('dock'), sh`sudo -n sh -euc ${script}`, limitSeconds),
    async remove() {
      // Also ends the mirror's servers on this machine, which would be in the way of the next lab.
      if (existsSync(inventory)) await run('down', '--yes')
      await convergePlan(host.provider.destroy(), 'hosts-first')
      await rm(folder, { recursive: true, force: true })
    },
  }
}

/** Puts a current Docker client from conda-forge first on the PATH. */
export async function useCurrentClient(): Promise<void> {
  const version = '29.5.2'
  const prefix = join(cacheFolder(), `docker-cli-${version}`)
  const install = sh`micromamba create --yes --quiet --prefix ${prefix} --channel conda-forge docker-cli=${version}`
  if (!existsSync(join(prefix, 'bin/docker'))) await runLocalScript('installing the Docker client', install)
  process.env.PATH = `${prefix}/bin:${process.env.PATH}`
}

/** Makes the kernel as bare as a laptop's can be: no nfsd, no /proc/config.gz and no index of modules. */
async function maskFeatures(kernel: string, folder: string): Promise<string> {
  await mkdir(join(folder, 'modules', 'none'), { recursive: true })
  const program = join(folder, 'linux')
  // A host sees no other file of this machine, so the script carries the kernel.
  const script = `#!/bin/sh
tail -n +3 "$0" >bare && chmod +x bare && exec ./bare initcall_blacklist=init_nfsd,ikconfig_init "$@"
`
  await writeFile(program, Buffer.concat([Buffer.from(script), await readFile(kernel)]), { mode: 0o755 })
  return program
}

/** Returns the engine's address. The image is built here, because not every machine reaches Docker Hub. */
async function startEngine(
  engine: EngineName,
  machine: ScratchLab,
  scratch: string,
  upstream?: StandIn,
): Promise<string> {
  const { tool, variable, start } = engines[engine]
  const [found] = [...(await machine.provider.find()).values()]
  assert(found?.is === 'running', 'the local host is running')
  if (upstream) await runOn(found, sh`echo nameserver ${upstream.address} | sudo -n tee /etc/resolv.conf`)
  const place = `tcp://${found.address}:2375`
  const [root] = await Promise.all([
    upstream ? debianTrusting(upstream.ca, scratch) : bootstrapDebian([]),
    runOn(found, start(found.address), 1200),
  ])
  const args = ['import', root, 'docker.io/library/debian:12']
  await readToolOutput(tool, { args, env: { [variable]: place }, limitSeconds: 1200 })
  return place
}

/** Returns the path of a cached root file system of Debian 12 with these packages. */
async function bootstrapDebian(packages: readonly string[]): Promise<string> {
  const sources = sourcesFor(await machineArchives(), 'bookworm')
  const root = join(cacheFolder(), `debian-12-${sha256(sources + packages).slice(-12)}.tar`)
  if (existsSync(root)) return root
  const options = [
    '--quiet',
    '--variant=minbase',
    '--dpkgopt=force-unsafe-io',
    ...packages.map(name => `--include=${name}`),
  ]
  await writeFile(`${root}.sources`, sources)
  const script = sh`unshare --mount mmdebstrap ${options} bookworm ${root}.new.tar ${root}.sources && mv ${root}.new.tar ${root}`
  await runLocalScript('building the image debian:12', script, { timeoutSeconds: 1200 })
  return root
}

/** For a whole lab. It has the larger packages of the hosts' image already, which take minutes in a local host. */
async function debianTrusting(ca: string, scratch: string): Promise<string> {
  const cached = await bootstrapDebian([
    ...['curl', 'dbus', 'gpg', 'iproute2', 'iptables', 'kmod', 'nfs-ganesha', 'nfs-ganesha-vfs'],
    ...['openssh-server', 'procps', 'python3', 'sudo', 'systemd-sysv'],
  ])
  const [root, certificates] = [join(scratch, 'debian.tar'), 'usr/local/share/ca-certificates']
  await mkdir(join(scratch, certificates), { recursive: true })
  await writeFile(join(scratch, certificates, 'upstream.crt'), ca)
  await runLocalScript(
    "adding the stand-in's CA",
    sh`cp ${cached} ${root} && tar -C ${scratch} -rf ${root} ./${certificates}`,
  )
  return root
}

function startDocker(address: string): string {
  return sh`sudo -n sh -eu <<'end'
mkdir -p /etc/systemd/system/docker.service.d
cat >/etc/systemd/system/docker.service.d/tcp.conf <<unit
[Service]
ExecStart=
ExecStart=/usr/sbin/dockerd -H fd:// -H tcp://${address}:2375 --containerd=/run/containerd/containerd.sock
unit
systemctl daemon-reload
systemctl restart docker
end`
}

function startPodman(address: string): string {
  return sh`sudo -n sh -eu <<'end'
export DEBIAN_FRONTEND=noninteractive
apt-get update >/dev/null
apt-get install -y podman >/dev/null
systemd-run --quiet --unit podman-tcp podman system service --time 0 tcp://${address}:2375
end`
}
