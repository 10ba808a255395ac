/** Tilt with buildah and the lab's registry, in a network namespace from which it reaches nothing else but the API server. */
import assert from 'node:assert'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { relay } from '../../engine/play/run/ports.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { apiPort } from '../../kube/api/cluster.ts'
import { labRegistry, registryAccess } from '../../kube/registry/identity.ts'
import { addressOf, startWatcher, type Watcher } from '../../test/support/apps/watch.ts'
import type { TestLab } from '../../test/support/lab.ts'

const registry = `127.0.0.1:${labRegistry.pushPort}`

/** Inside the namespace: each port on loopback leads to the Unix socket of its name. */
const relayScript = `const net = require('node:net')
for (const port of process.argv.slice(2))
  net.createServer({ noDelay: true }, client => client.on('error', () => {}).pipe(net.connect(port + '.sock').on('error', () => client.destroy())).pipe(client)).listen(Number(port), '127.0.0.1')`

/** Each app is a folder with a Dockerfile and k8s/app.yaml. Files outside of public/ need a build. */
const tiltfile = (apps: readonly string[]): string => `allow_k8s_contexts(k8s_context())
analytics_settings(enable=False)
version_settings(check_updates=False)
docker_prune_settings(disable=True)
for app in ${JSON.stringify(apps)}:
    custom_build('${labRegistry.name}/' + app, 'sh build.sh ' + app, deps=[app], skips_local_docker=True, disable_push=True,
        live_update=[sync(app + '/public', '/app/public')])
    k8s_yaml(app + '/k8s/app.yaml')
`

interface TiltOptions {
  readonly folder: string
  readonly apps: readonly string[]
  /** An image in the lab's registry that stands in for python:3.13-slim, which the mirror has in no registry. */
  readonly base: string
}

export async function startTilt(lab: TestLab, { folder, apps, base }: TiltOptions): Promise<Watcher> {
  const access = await registryAccess(lab.stateFolder)
  assert(access, 'the state folder has the login of the registry')
  const auth = Buffer.from(`${labRegistry.user}:${access.password.reveal()}`).toString('base64')
  const buildah = sh`buildah --root ${folder}/store --runroot ${folder}/run --storage-driver overlay`
  const kubeconfig = (await lab.on('cp', 'cat /etc/kubernetes/admin.conf')).replace(
    /^( +)server: .*/m,
    `$1server: https://127.0.0.1:${apiPort}\n$1tls-server-name: kubernetes`,
  )
  writeFiles(folder, {
    Tiltfile: tiltfile(apps),
    kubeconfig,
    'relay.cjs': relayScript,
    'auth.json': JSON.stringify({ auths: { [registry]: { auth } } }),
    'build.sh': `set -e; image=${registry}/\${EXPECTED_REF#*/}
${buildah} bud --layers --pull-never --tag "$image" "$1"
${buildah} push --quiet --tls-verify=false "$image"\n`,
  })
  for (const [host, port] of [
    ['cp', apiPort],
    ['nfs', labRegistry.pushPort],
  ] as const) {
    const server = { host: await addressOf(lab, host), port, noDelay: true }
    createServer(client => relay(client, connect(server)))
      .listen(join(folder, `${port}.sock`))
      .unref()
  }
  const script = sh`ip link set lo up
export HOME=${folder} KUBECONFIG=${folder}/kubeconfig REGISTRY_AUTH_FILE=${folder}/auth.json BUILDAH_ISOLATION=chroot
export DOCKER_HOST=unix://${folder}/no-docker.sock
node relay.cjs ${apiPort} ${labRegistry.pushPort} &
until ss -Hltn | grep -q :${labRegistry.pushPort}; do sleep 0.1; done
${raw(buildah)} tag "$(${raw(buildah)} pull --quiet --tls-verify=false ${base.replace(labRegistry.name, registry)})" docker.io/library/python:3.13-slim
exec tilt up --stream --port 0`
  const variables = ['env', '-i', `PATH=${process.env.PATH}`, 'TILT_DISABLE_ANALYTICS=1']
  return startWatcher([...variables, 'unshare', '--net', '--mount', 'sh', '-ec', script], folder)
}
