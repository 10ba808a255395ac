/**
 * The Docker lab as on an Ubuntu laptop: a daemon of version 28 or newer behind its Unix socket, the containerd image
 * store, and the kernel's NFS server. The operator and Docker are both inside a local host.
 */
import { writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import { stringify } from 'yaml'
import { machineArchives } from '../../engine/provider/apt-sources.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { addressIn, switchAddressIndex } from '../../engine/state/subnet.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { imagesOf } from '../../kube/versions.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { dockerMachine, useCurrentClient } from '../support/docker-machine.ts'
import { project } from '../support/run-playbook.ts'
import { type SecondUpstream, startSecondUpstream } from '../support/second-upstream/second-upstream.ts'
import { minutes, step } from '../support/step.ts'

suiteNeeds('root', 'micromamba')

const folder = useSharedFolder()
const machine = await dockerMachine('native', { memory: '8G', cpus: 2, disk: '60G' }, { isKernelBare: false })
let upstream: SecondUpstream | undefined

function asStudent(script: string): Promise<string> {
  const profile = `export PATH=/opt/andamio:$PATH NODE_EXTRA_CA_CERTS=/opt/andamio/ca.crt
export ANDAMIO_DOWNLOADS=off ANDAMIO_NO_REGISTRY_CHECK=1 AWS_EC2_METADATA_DISABLED=true
andamio() { node /opt/andamio/playbooks/lib/cli.mjs "$@"; }
client() { node /opt/andamio/images/file-manager/client/clienteFileManager.mjs --lab docker "$(cat address)" "$@"; }`
  return machine.sh(sh`runuser --login student --command ${`set -eu\n${profile}\n${script}`}`, 3600)
}

/** Keeps the host's runc and drops its tini, because those of sid need a newer C library, and that much of the system. */
async function installCurrentDocker(): Promise<void> {
  const archive = (await machineArchives()).find(({ uri }) => !uri.includes('security'))
  const script = sh`
echo ${`deb ${archive?.uri} sid main`} >/etc/apt/sources.list.d/sid.list
apt-get update -o Acquire::Check-Valid-Until=false
DEBIAN_FRONTEND=noninteractive apt-get install -y docker.io docker-cli docker-buildx containerd libatomic1 tini-
mkdir -p /etc/docker
echo '{ "features": { "containerd-snapshotter": true } }' >/etc/docker/daemon.json`
  await machine.sh(script, 1800)
}

async function installAndamio({ ca, variables }: SecondUpstream): Promise<void> {
  await writeFile(join(folder, 'ca.crt'), ca)
  const copy = sh`tar -ch --exclude ./.git -C ${project} . -C ${dirname(process.execPath)} node -C ${folder} ca.crt |
docker --host ${machine.env.DOCKER_HOST ?? ''} run --rm -i -v /opt/andamio:/to debian:12 tar -xC /to`
  await runLocalScript('copying andamio into the host', copy, { timeoutSeconds: 1200 })
  await machine.sh(sh`chmod -R a+rX /opt/andamio
echo ${`  upstream: ${JSON.stringify(variables)}`} >>/opt/andamio/inventory/docker.yaml
useradd --create-home --shell /bin/bash student`)
}

step(
  'the host has a current Docker with the containerd image store',
  async () => {
    await useCurrentClient()
    await buildMirror({ cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal })
    const subnet = await machine.boot()
    await installCurrentDocker()
    upstream = await startSecondUpstream({
      lab: machine.name,
      folder: join(folder, 'upstream'),
      cacheFolder: cacheFolder(),
      addresses: [addressIn(subnet, switchAddressIndex), addressIn(subnet, switchAddressIndex + 1)],
    })
    await machine.start(upstream)
    await installAndamio(upstream)
    const info = await machine.sh("docker info --format '{{.ServerVersion}} {{.DriverStatus}}'")
    expect(Number.parseInt(info, 10)).toBeGreaterThanOrEqual(28)
    expect(info).toContain('io.containerd.snapshotter')
  },
  minutes(60),
)

step('a user outside the group docker is told how to join it', async () => {
  expect(await asStudent('andamio up --check 2>&1 || :')).toContain('usermod -aG docker')
  await machine.sh('usermod -aG docker student')
})

step(
  "a plain up and verify pass, at the containers' addresses and with the kernel's NFS server",
  async () => {
    await asStudent('andamio up >&2; andamio verify >&2')
    const address = await asStudent(
      "docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' andamio-docker-cp | tee address",
    )
    expect(await asStudent('andamio ssh-config')).toContain(address.trim())
    expect(Number(await machine.sh('docker exec andamio-docker-nfs cat /proc/fs/nfsd/threads'))).toBeGreaterThan(0)
  },
  minutes(60),
)

// Each in a block of its own, so that a failure does not skip the others.
describe('memory', () => {
  step('a worker offers pods no more than its limit', async () => {
    const memory = await asStudent("andamio kubectl get node worker1 -o 'jsonpath={.status.allocatable.memory}'")
    expect(memory).toMatch(/^(1536Mi|1572864Ki)$/)
  })
})

describe('/proc', () => {
  step('a pod runs in a user namespace', async () => {
    // The stand-in's image has cp, but no cat.
    const command = ['cp', '/proc/self/uid_map', '/dev/stdout']
    const containers = [{ name: 'id', image: imagesOf('upstream').flannel, command }]
    const spec = { hostUsers: false, restartPolicy: 'Never', containers }
    const map = await asStudent(sh`
echo ${stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'userns' }, spec })} >pod.yaml
andamio kubectl apply -f pod.yaml >&2
andamio kubectl wait pod/userns '--for=jsonpath={.status.phase}=Succeeded' --timeout 5m >&2
andamio kubectl logs userns`)
    expect(map).toMatch(/^\s*0\s+[1-9]\d+\s+65536/)
  })
})

describe('shutdown', () => {
  step(
    'after a restart of the daemon during uploads, up passes, and every acknowledged file is whole',
    async () => {
      await asStudent('touch acknowledged')
      const uploads = asStudent(`for n in $(seq 500); do
  head -c 4M /dev/urandom >"$n.bin"
  client upload "$n.bin" >&2 || break
  sha256sum "$n.bin" >>acknowledged
done`)
      await expect.poll(() => asStudent('cat acknowledged'), { timeout: minutes(5), interval: 2000 }).toContain('3.bin')
      await machine.sh('systemctl restart docker')
      await uploads
      expect(await machine.sh("docker ps --all --format '{{.Status}}'"), 'no host was killed').not.toMatch(/Up|\(137\)/)
      await asStudent(`andamio up >&2
rm ./*.bin
for name in $(cut -d' ' -f3 acknowledged); do client download "$name"; done
sha256sum --check acknowledged`)
    },
    minutes(45),
  )
})

step('down leaves no container and no volume', async () => {
  expect(await asStudent('andamio down --yes >&2; docker ps -aq; docker volume ls -q')).toBe('')
})

afterAll(async () => {
  await upstream?.end()
  await machine.remove()
})
