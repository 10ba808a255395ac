import assert from 'node:assert'
import { execFile, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { sh } from '../../../engine/shell/sh.ts'
import { labRegistry, registryAccess } from '../../../kube/registry/identity.ts'

export const sourceOf = (message: string): string => `const message = '${message}'
require('node:http').createServer((_, response) => response.end(message)).listen(8080, () => console.log('serving', message))
process.on('SIGTERM', () => process.exit())
`

export const dockerfile = 'FROM node:26-trixie-slim\nCOPY server.js /\nCMD ["node", "/server.js"]\n'

/** A small app as it is written for minikube. */
export const filesOfSample = (name: string, nodePort: number) => ({
  Dockerfile: dockerfile,
  'server.js': sourceOf('first'),
  'app.yml': `apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name} }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec:
      # On one node, so that no edit waits for a pull of the base image.
      nodeSelector: { kubernetes.io/hostname: worker1 }
      containers: [{ name: web, image: "web:latest", imagePullPolicy: Never }]
---
apiVersion: v1
kind: Service
metadata: { name: ${name} }
spec: { type: NodePort, selector: { app: ${name} }, ports: [{ port: 8080, nodePort: ${nodePort} }] }
`,
})

/** Records that a step of an edit has ended. */
export type Mark = (step: string) => void

interface Lab {
  /** Opens a root shell on the machine where andamio builds. */
  readonly shell: readonly string[]
  readonly registry: string
  readonly stateFolder: string
  /** Local port that leads to the API server. */
  readonly apiPort: number
}

/**
 * Deploys the sample `manual` with `buildah bud`, `buildah push` and `kubectl set image`. Its shell is open already, its
 * caches are warm, and typing takes no time.
 */
export class ByHand {
  readonly #lab: Lab
  readonly #shell
  readonly #lines: AsyncIterator<string>

  private constructor(lab: Lab) {
    const [program = '', ...args] = lab.shell
    this.#lab = lab
    this.#shell = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#lines = createInterface({ input: this.#shell.stdout })[Symbol.asyncIterator]()
  }

  static async open(lab: Lab): Promise<ByHand> {
    const byHand = new ByHand(lab)
    const access = await registryAccess(lab.stateFolder)
    assert(access !== undefined, 'the state folder has the login of the registry')
    const registry = `${lab.registry}:${labRegistry.pushPort}`
    // The first version stands in for the base image, which a lab of the mirror has in no registry.
    const base = await byHand.#kubectl('get', 'deployment/manual', '-o', 'jsonpath={..image}')
    await byHand.#run(sh`set -e
work=$(mktemp -d -p /var/tmp); trap 'umount "$work/store/overlay" 2>/dev/null || :; rm -rf "$work"' EXIT
cd "$work"; mkdir app certs
export BUILDAH_ISOLATION=chroot REGISTRY_AUTH_FILE="$work/auth.json" registry=${registry}
buildah() { command buildah --root "$work/store" --runroot "$work/run" --storage-driver overlay "$@"; }
printf %s ${access.ca} >certs/ca.crt
printf %s ${dockerfile} >app/Dockerfile
printf %s ${access.password.reveal()} | buildah login --cert-dir certs -u ${labRegistry.user} --password-stdin "$registry"
buildah tag "$(buildah pull -q --cert-dir certs ${base.replace(labRegistry.name, registry)})" docker.io/library/node:26-trixie-slim`)
    await byHand.deploy(sourceOf('warm-up'))
    return byHand
  }

  async deploy(source: string, mark?: Mark): Promise<void> {
    const image = `manual-web:${Date.now()}`
    await this.#run(sh`printf %s ${source} >app/server.js
buildah bud --layers --pull=never --network host -t "$registry"/${image} app`)
    mark?.('built')
    await this.#run(sh`buildah push -q --cert-dir certs "$registry"/${image}`)
    mark?.('pushed')
    await this.#kubectl('set', 'image', 'deployment/manual', `web=${labRegistry.name}/${image}`)
    mark?.('applied')
    await this.#kubectl('rollout', 'status', 'deployment/manual', '--timeout=300s')
  }

  close(): void {
    this.#shell.stdin.end()
  }

  async #run(script: string): Promise<void> {
    this.#shell.stdin.write(`{ ${script}\n} >/dev/null </dev/null; echo done\n`)
    assert((await this.#lines.next()).value === 'done', 'the commands by hand succeed')
  }

  async #kubectl(...args: readonly string[]): Promise<string> {
    const { stateFolder, apiPort } = this.#lab
    const server = [`--server=https://127.0.0.1:${apiPort}`, '--tls-server-name=kubernetes']
    return (await promisify(execFile)('kubectl', ['--kubeconfig', join(stateFolder, 'kubeconfig'), ...server, ...args]))
      .stdout
  }
}
