/** Runs the real program of images/volumes for its pods, with their arguments and the rights of their ServiceAccount. */
import { execFile, spawn } from 'node:child_process'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { goEnvironment } from '../../../kube/images/go-program.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { project } from '../run-playbook.ts'
import type { RunPod } from './kubelet.ts'

const program = join(project, 'node_modules/.cache/andamio/volumes')

/** May download Go modules, so it needs the network. */
export async function buildProvisioner(): Promise<void> {
  const options = { cwd: join(project, 'images/volumes'), env: { ...process.env, ...goEnvironment } }
  await promisify(execFile)(
    'go',
    ['build', '-trimpath', '-buildvcs=false', '-ldflags=-s -w', '-o', program, '.'],
    options,
  )
}

/** `disk` stands for the disks of all nodes and for the NFS export. */
export function runProvisioner(disk: string): RunPod {
  return async (pod, { client }) => {
    const args = stringsAt(pod, 'spec.containers.args')
    if (!args[0]?.startsWith('-provisioner=')) return undefined
    const [node = '', account] = stringsAt(pod, 'spec.nodeName', 'spec.serviceAccountName')
    const path = `/api/v1/namespaces/${pod.metadata.namespace}/serviceaccounts/${account}/token`
    const { status } = await client.call<{ status: { token: string } }>({ method: 'POST', path, body: { spec: {} } })
    const { host, port, ca } = client.endpoint
    // `isolate` has mounted an empty /run.
    const credentials = '/run/secrets/kubernetes.io/serviceaccount'
    mkdirSync(credentials, { recursive: true })
    for (const [name, text] of Object.entries({ token: status.token, 'ca.crt': ca })) {
      writeFileSync(join(credentials, 'new'), text)
      renameSync(join(credentials, 'new'), join(credentials, name))
    }
    const env = { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: String(port) }
    const child = spawn(program, [...args.map(arg => arg.replace('$(NODE)', node)), `-folder=${disk}`], {
      env,
      stdio: 'ignore',
    })
    child.unref()
    return () => child.kill('SIGKILL')
  }
}
