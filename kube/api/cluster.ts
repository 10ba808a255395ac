import { parse } from 'yaml'
import type { RoleView } from '../../engine/play/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { ApiSession, ApiTarget, Reach } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { ApiClient } from './client.ts'
import { ClusterReader } from './reader.ts'
import { Wire } from './wire.ts'
import { ClusterWriter } from './writer.ts'

/** Group whose first host runs the control plane. */
export const controlPlaneGroup = 'control-plane'

export const apiPort = 6443

/**
 * Name in the API server's certificate of every kubeadm cluster. Verifying it against the cluster's own CA works at any
 * address: behind a jump host, a forwarded port, or a public address that has changed.
 */
export const serverName = 'kubernetes'

/** The lab's Kubernetes cluster. Absent until its control plane has an admin.conf. */
export const cluster: ApiTarget<ClusterReader, ClusterWriter> = {
  name: 'cluster',
  group: controlPlaneGroup,
  async open(lab: Reach): Promise<Answer<ApiSession<ClusterReader, ClusterWriter>>> {
    const found = await adminConf(lab)
    if (found.is !== 'present') return found
    const renew = async (): Promise<Wire | undefined> => {
      const again = await adminConf(lab)
      return again.is === 'present' ? wireTo(lab, again.state) : undefined
    }
    const client = new ApiClient(wireTo(lab, found.state), renew, lab.mayWrite)
    return present({
      reader: new ClusterReader(client),
      writerFor: target =>
        new ClusterWriter(
          client,
          (...told) => lab.waiting(target, ...told),
          lab.signal,
          script => lab.readOn(lab.hostsOf(controlPlaneGroup)[0] ?? '', script),
          lab.notify,
        ),
      roundTrips: () => client.roundTrips,
      close: async () => client.close(),
    })
  },
}

export interface ReachedAdminConf {
  readonly conf: AdminConf
  /** Address and port at which the operator reaches the API. */
  readonly address: string
  readonly port: number
}

/** Reads admin.conf over the control plane's SSH connection, in one round trip. It is kept in memory only. */
export async function adminConf(lab: Reach): Promise<Answer<ReachedAdminConf>> {
  const host = lab.hostsOf(controlPlaneGroup)[0]
  if (host === undefined) return absent
  const answer = await lab.readOn(host, `if [ -e ${adminConfPath} ]; then cat ${adminConfPath}; fi`)
  if (answer.is !== 'present') return answer
  if (answer.state.trim() === '')
    return lab.takesPart(host) ? absent : unknown(`until ${host}, which is outside --limit, is a control plane`)
  const address = lab.addressOf(host)
  if (address === undefined) return unknown(`the address of ${host} is not known`)
  try {
    const conf = readAdminConf(answer.state)
    return present({ conf, address, port: lab.publishedPort?.(host, conf.port) ?? conf.port })
  } catch (error) {
    return unknown((error as Error).message)
  }
}

/** The API's certificate is verified on both routes, directly and through SSH. */
function wireTo(lab: Reach, { conf, address, port }: ReachedAdminConf): Wire {
  const { ca, cert, key } = conf
  const [host = ''] = lab.hostsOf(controlPlaneGroup)
  const tunnel = lab.tunnelTo(host)
  return new Wire({ host: address, port, serverName, ca, cert, key }, tunnel && (() => tunnel(conf.port)))
}

/** Address at which nodes reach the API: the first control plane. Never known in a lab that has none. */
export function apiAddressOf(lab: RoleView['lab']): Late<string> {
  const [first] = lab.hostsOf(controlPlaneGroup)
  return first === undefined ? new Late<string>('address of a control plane', () => undefined) : lab.addressOf(first)
}

/** Contents of kubeadm's admin.conf. Contains a private key: keep in memory only. */
export interface AdminConf {
  /** `kubernetes`, or the lab's name if we created the cluster. */
  readonly clusterName: string
  readonly port: number
  /** PEM. */
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export const adminConfPath = '/etc/kubernetes/admin.conf'

/** Throws if a part is missing, as in a file that a killed kubeadm wrote only partly. */
export function readAdminConf(text: string): AdminConf {
  const config = parse(text) as {
    clusters?: { name: string; cluster: Record<string, string> }[]
    users?: { user: Record<string, string> }[]
  } | null
  const cluster = config?.clusters?.[0]
  const user = config?.users?.[0]?.user
  const server = cluster?.cluster.server
  if (!cluster || !server) throw new Error(`${adminConfPath} names no cluster`)
  const pem = (of: Record<string, string> | undefined, field: string): string => {
    const value = of?.[field]
    if (!value) throw new Error(`${adminConfPath} has no ${field}`)
    return Buffer.from(value, 'base64').toString('utf8')
  }
  return {
    clusterName: cluster.name,
    port: Number(new URL(server).port || 443),
    ca: pem(cluster.cluster, 'certificate-authority-data'),
    cert: pem(user, 'client-certificate-data'),
    key: pem(user, 'client-key-data'),
  }
}
