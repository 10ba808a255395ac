import type { X509Certificate } from 'node:crypto'
import { isIPv6 } from 'node:net'
import { stringify } from 'yaml'
import { AndamioError, exitCode } from '../engine/errors.ts'
import { writePrivateFile } from '../engine/pki/authority.ts'
import { parseCertificate } from '../engine/pki/renewal.ts'
import { labelLab } from '../engine/report/text.ts'
import type { Reach } from '../engine/resource/probe.ts'
import { readStored } from '../engine/state/atomic.ts'
import { type AdminAccess, fetchAdminConf, serverName } from './api/cluster.ts'

/** First line of every kubeconfig that andamio writes: a file with this line may be overwritten. */
const marker = (lab: string): string => `# Written by andamio for the lab "${lab}"; written anew without a question.`

export const serverOf = ({ address, port }: AdminAccess): string =>
  `https://${isIPv6(address) ? `[${address}]` : address}:${port}`

/** The server in a kubeconfig that was written for this lab; undefined if there is no such file. */
export async function readServer(path: string, lab: string): Promise<string | undefined> {
  const text = readStored(path)
  return text?.startsWith(marker(lab)) ? /^ +server: (\S+)$/m.exec(text)?.[1] : undefined
}

/** The client certificate in a kubeconfig, if it has one. */
export async function readCertificate(path: string): Promise<X509Certificate | undefined> {
  const [, data = ''] = /^ +client-certificate-data: (\S+)$/m.exec(readStored(path) ?? '') ?? []
  return parseCertificate(Buffer.from(data, 'base64').toString())
}

/**
 * The cluster's kubeconfig for the operator: one context, named after the lab, with the address at which this machine
 * reaches the control plane. The server's certificate is verified by name, so it need not contain that address.
 */
function operatorKubeconfig(lab: string, access: AdminAccess): string {
  const { conf } = access
  const base64 = (pem: string): string => Buffer.from(pem).toString('base64')
  const user = `${lab}-admin`
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [
      {
        name: lab,
        cluster: {
          server: serverOf(access),
          'tls-server-name': serverName,
          'certificate-authority-data': base64(conf.ca),
        },
      },
    ],
    users: [
      { name: user, user: { 'client-certificate-data': base64(conf.cert), 'client-key-data': base64(conf.key) } },
    ],
    contexts: [{ name: lab, context: { cluster: lab, user } }],
    'current-context': lab,
  }
  return `${marker(lab)}\n${stringify(config, { lineWidth: 0 })}`
}

/**
 * Writes the lab's kubeconfig to `path`, mode 0600, but never over a file that does not belong to this lab. Throws
 * `kubeconfig-not-ours` before it connects, and `no-cluster` with `buildAdvice` as the next step.
 */
export async function writeKubeconfig(reach: Reach, path: string, buildAdvice: string): Promise<void> {
  const existing = readStored(path)
  if (existing !== undefined && !existing.startsWith(marker(reach.lab))) throw foreignKubeconfigError(path, existing)
  const found = await fetchAdminConf(reach)
  if (found.is !== 'present') throw noCluster(reach.lab, buildAdvice, found.is === 'unknown' ? found.why : undefined)
  await writePrivateFile(path, operatorKubeconfig(reach.lab, found.state))
}

const foreignKubeconfigError = (path: string, existing: string): AndamioError =>
  new AndamioError(
    {
      code: 'kubeconfig-not-ours',
      message: `${describeFile(existing)}, and was not overwritten`,
      place: path,
      next: "Set --out to a new file, or leave it out to write into the lab's folder.",
    },
    exitCode.usage,
  )

function describeFile(text: string): string {
  const [, lab] = /^# Written by andamio for the lab "([^"]*)"/.exec(text) ?? []
  if (lab !== undefined) return `That file is the kubeconfig of the ${labelLab(lab)}`
  return /^kind: *"?Config"?\s*$/m.test(text) || /^\s*\{[\s\S]*"kind":\s*"Config"/.test(text)
    ? 'That file is a kubeconfig of another cluster'
    : 'That file exists and is not a kubeconfig'
}

/** Error for a lab without a cluster. With `cause`, the control plane could not be read. */
export const noCluster = (lab: string, next: string, cause?: string): AndamioError =>
  new AndamioError(
    {
      code: 'no-cluster',
      message: `The ${labelLab(lab)} has no cluster`,
      ...(cause ? { cause } : {}),
      next,
    },
    exitCode.unreachable,
  )
