/** Runs the real program of images/volumes for its pods, with their arguments and the rights of their ServiceAccount. */
import { execFile, spawn } from 'node:child_process'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { goEnvironment } from '../../../kube/images/go-program.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { project } from '../run-playbook.ts'
import type { Connection, RunPod } from './kubelet.ts'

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

/** Starts a program with the ServiceAccount of this pod, and returns what ends it. */
export async function startAsPod(
  pod: AnyObject,
  { client }: Connection,
  file: string,
  args: readonly string[],
): Promise<() => void> {
  const [account] = stringsAt(pod, 'spec.serviceAccountName')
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
  const child = spawn(file, args, { env, stdio: 'ignore' })
  child.unref()
  return () => child.kill('SIGKILL')
}

/** `disk` stands for the disks of all nodes and for the NFS export. */
export function runProvisioner(disk: string): RunPod {
  return async (pod, connection) => {
    const [node = ''] = stringsAt(pod, 'spec.nodeName')
    const args = stringsAt(pod, 'spec.containers.args').map(arg => arg.replace('$(NODE)', node))
    if (!args[0]?.startsWith('-provisioner=')) return undefined
    return startAsPod(pod, connection, program, [...args, `-folder=${disk}`])
  }
}
