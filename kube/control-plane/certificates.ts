import type { X509Certificate } from 'node:crypto'
import { isDueForRenewal, namesOf, parseCertificate, sortNames } from '../../engine/pki/renewal.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { apiPort } from '../api/cluster.ts'
import type { Difference } from '../kubeadm/compare.ts'
import { type Component, endpointOf, initConfig, type NodePaths, type NodeSettings } from '../kubeadm/config.ts'
import { apiServiceAddress, defaultServiceSubnet } from '../nodes/service-subnet.ts'
import { type Files, filesScript } from '../nodes/target.ts'

/** A certificate that kubeadm issues on a control plane: a pair of files in pki/, or a part of a kubeconfig. */
export interface Credential {
  /** Below /etc/kubernetes. */
  readonly file: string
  /** The `kubeadm init phase` that creates it if it is missing. */
  readonly phase: string
  readonly ca: string
  /** The component that reads it at startup. */
  readonly usedBy?: Component
}

const keyPair = (name: string, ca: string, usedBy?: Component): Credential => ({
  file: `pki/${name}.crt`,
  phase: `certs ${name.replace('/', '-')}`,
  ca: `pki/${ca}.crt`,
  ...(usedBy && { usedBy }),
})

const kubeconfig = (name: string, usedBy?: Component): Credential => ({
  file: `${name}.conf`,
  phase: `kubeconfig ${name}`,
  ca: 'pki/ca.crt',
  ...(usedBy && { usedBy }),
})

const servingCert = keyPair('apiserver', 'ca', 'kube-apiserver')
export const etcdClient = keyPair('apiserver-etcd-client', 'etcd/ca', 'kube-apiserver')
const etcdMemberCerts = [keyPair('etcd/server', 'etcd/ca', 'etcd'), keyPair('etcd/peer', 'etcd/ca', 'etcd')]
/** Only an init creates it, and kubeadm's manual advises moving it off the host. */
const superAdmin = kubeconfig('super-admin')

export const credentials: readonly Credential[] = [
  servingCert,
  keyPair('apiserver-kubelet-client', 'ca', 'kube-apiserver'),
  etcdClient,
  keyPair('front-proxy-client', 'front-proxy-ca', 'kube-apiserver'),
  ...etcdMemberCerts,
  keyPair('etcd/healthcheck-client', 'etcd/ca'),
  kubeconfig('admin'),
  superAdmin,
  kubeconfig('controller-manager', 'kube-controller-manager'),
  kubeconfig('scheduler', 'kube-scheduler'),
]

/** The credentials that a host with these settings has. */
export function credentialsOf({ isEtcdHost, etcdServers }: NodeSettings): readonly Credential[] {
  const isEtcdCert = ({ file }: Credential): boolean => file.startsWith('pki/etcd/')
  return credentials.filter(credential => (isEtcdCert(credential) ? !etcdServers : !isEtcdHost))
}

/**
 * Issues a credential again. kubeadm keeps an existing one, even if its SANs or server URL differ, and uses etcd's CA
 * only if its configuration names no external etcd.
 */
export function issueScript(credential: Credential, settings: NodeSettings, paths: NodePaths): string {
  const needsLocalEtcdConfig = credential === etcdClient && settings.etcdServers !== undefined
  const config = needsLocalEtcdConfig ? `${paths.stateDir}/kubeadm-etcd-client.yaml` : paths.initConfig
  return sh`rm -f ${filesOf(credential).map(file => `${paths.kubernetes}/${file}`)}
${raw(needsLocalEtcdConfig ? sh`printf %s ${initConfig({ ...settings, etcdServers: undefined }, paths)} >${config}` : '')}
kubeadm init phase ${credential.phase.split(' ')} --config ${config} >/dev/null
${raw(needsLocalEtcdConfig ? sh`rm ${config}` : '')}`
}

const isKubeconfig = ({ file }: Credential): boolean => file.endsWith('.conf')
const caFiles = [...new Set(credentials.map(({ ca }) => ca))]

/** The files of a credential: its certificate, and its key if that is a separate file. */
export const filesOf = ({ file }: Credential): readonly string[] => [...new Set([file, file.replace(/crt$/, 'key')])]

/** Prints the certificates, and of each private key only its first line. */
export function certificatesScript({ kubernetes }: NodePaths): string {
  const paths = (files: readonly string[]) => files.map(file => `${kubernetes}/${file}`)
  const all = paths([...credentials.flatMap(filesOf), ...caFiles])
  const withKeys = all.filter(path => !path.endsWith('.crt'))
  return sh`${raw(filesScript(all.filter(path => path.endsWith('.crt'))))}
${raw(filesScript(withKeys, '^ *(server|client-certificate-data): |^-----BEGIN'))}`
}

function certificateIn(text = ''): X509Certificate | undefined {
  const [, data] = /client-certificate-data: (\S+)/.exec(text) ?? []
  return parseCertificate(data === undefined ? text : Buffer.from(data, 'base64').toString())
}

const dayOf = ({ validTo }: X509Certificate): string => new Date(validTo).toISOString().slice(0, 10)

/** The change of a certificate that has expired or is in the last third of its lifetime. */
export const renewalChange = (name: string, certificate: X509Certificate): Difference => ({
  attribute: `${name} expiry`,
  before: dayOf(certificate),
  after: 'in a year',
})

/** Why a credential must be issued again; empty if it is good. `files` is the output of `certificatesScript`. */
export function compareCredential(
  credential: Credential,
  files: Files,
  settings: NodeSettings,
  { kubernetes }: NodePaths,
  now = new Date(),
): readonly Difference[] {
  const read = (file: string): string | undefined => files.get(`${kubernetes}/${file}`)
  const { file } = credential
  const missing = filesOf(credential).find(name => read(name) === undefined)
  if (missing) return credential === superAdmin ? [] : [{ attribute: missing, before: null, after: 'issued' }]
  const [certificate, ca] = [certificateIn(read(file)), certificateIn(read(credential.ca))]
  if (!certificate) return [{ attribute: file, before: 'no valid certificate', after: 'issued' }]
  if (ca && !certificate.verify(ca.publicKey))
    return [{ attribute: `${file} issuer`, before: 'another CA', after: credential.ca }]
  const names = namesOf(certificate)
  return [
    ...(etcdMemberCerts.includes(credential) ? compareNames(file, names, sortNames([...names, settings.address])) : []),
    ...(credential === servingCert ? compareNames(file, names, servingNames(settings)) : []),
    ...(isKubeconfig(credential) ? compareServer(file, read(file), serverOf(credential, settings)) : []),
    ...(isDueForRenewal(certificate, now) ? [renewalChange(file, certificate)] : []),
  ]
}

/** As `GetAPIServerAltNames` in kubeadm. */
const servingNames = ({ host, address, serviceSubnet, certSANs = [] }: NodeSettings): readonly string[] =>
  sortNames([
    ...['kubernetes', 'kubernetes.default', 'kubernetes.default.svc', 'kubernetes.default.svc.cluster.local'],
    ...[host, address, apiServiceAddress(serviceSubnet ?? defaultServiceSubnet), ...certSANs],
  ])

const compareNames = (file: string, actual: readonly string[], desired: readonly string[]): readonly Difference[] =>
  [...new Set([...actual, ...desired])]
    .filter(name => actual.includes(name) !== desired.includes(name))
    .map(name => ({ attribute: `${file} SAN ${name}`, before: actual.includes(name), after: desired.includes(name) }))

/** Components use the API server of their own host; administrators use any. */
const serverOf = ({ usedBy }: Credential, settings: NodeSettings): string =>
  usedBy ? `${settings.address}:${apiPort}` : endpointOf(settings)

export function compareServer(file: string, kubeconfig: string | undefined, server: string): readonly Difference[] {
  const [, before = null] = /^ *server: (\S+)/m.exec(kubeconfig ?? '') ?? []
  return before === `https://${server}` ? [] : [{ attribute: `${file} server`, before, after: `https://${server}` }]
}

export interface Expiry {
  readonly file: string
  readonly at: Date
}

/** The certificate or CA that expires first. */
export const nextExpiry = (files: Files, { kubernetes }: NodePaths): Expiry | undefined =>
  [...credentials.map(({ file }) => file), ...caFiles]
    .flatMap(file => {
      const certificate = certificateIn(files.get(`${kubernetes}/${file}`))
      return certificate ? [{ file, at: new Date(certificate.validTo) }] : []
    })
    .sort((a, b) => a.at.getTime() - b.at.getTime())[0]
