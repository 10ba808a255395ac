import { X509Certificate } from 'node:crypto'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { etcdHosts } from './etcd.ts'

/** Prints a line `FILE BASE64-OF-PEM` for each certificate that a host has, and no key. */
export const listScript = ({ kubernetes, kubelet } = nodePaths()): string => sh`cd ${kubernetes}
for file in pki/*.crt pki/etcd/*.crt ${kubelet}/pki/kubelet-client-current.pem; do
  if [ -e "$file" ]; then echo "$file $(sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$file" | base64 -w0)"; fi
done
grep -sH client-certificate-data: *.conf | sed 's/:.*: / /'`

/** Certificates by their files. */
export type Certificates = ReadonlyMap<string, X509Certificate>

export const parseCertificates = (output: string): Certificates =>
  new Map(
    [...output.matchAll(/^(\S+) ?(\S*)$/gm)].map(([, file = '', data = '']) => {
      const pem = Buffer.from(data, 'base64').toString()
      expect(pem.includes('BEGIN CERTIFICATE'), `${file} holds no certificate`, 'Run up.')
      return [file, new X509Certificate(pem)]
    }),
  )

/** kubeadm has three self-signed CAs. */
function issuerOf(file: string): string {
  if (file.includes('etcd')) return 'pki/etcd/ca.crt'
  return file.includes('front-proxy') ? 'pki/front-proxy-ca.crt' : 'pki/ca.crt'
}

/** All hosts must have the same CAs, and the cluster CA must be `ca`. */
export function checkCertificates(hosts: ReadonlyMap<string, Certificates>, ca: string, now = new Date()): string {
  const all = [...hosts].flatMap(([host, files]) =>
    [...files].map(([file, certificate]) => ({ host, file, certificate })),
  )
  const findCa = (name: string) =>
    name === 'pki/ca.crt' ? new X509Certificate(ca) : all.find(({ file }) => file === name)?.certificate
  const dayOf = (time: string): string => new Date(time).toISOString().slice(0, 10)
  const problems = [
    ...[...hosts].flatMap(([host, files]) => (files.size === 0 ? `${host} has no certificate` : [])),
    ...all.flatMap(({ host, file, certificate }) => {
      const [issuer, { validFrom, validTo }] = [findCa(issuerOf(file)), certificate]
      if (!issuer || !certificate.verify(issuer.publicKey))
        return `${file} of ${host} is not signed by ${issuerOf(file)}`
      if (now < new Date(validFrom)) return `${file} of ${host} is valid only from ${dayOf(validFrom)}`
      return now > new Date(validTo) ? `${file} of ${host} expired on ${dayOf(validTo)}` : []
    }),
  ]
  expect(problems.length === 0, problems.join('; '), 'Run up, which issues certificates again.')
  const days = [...new Set(all.map(({ certificate }) => dayOf(certificate.validTo)))].sort()
  const expiries = days.map(day => {
    const files = all.filter(({ certificate }) => dayOf(certificate.validTo) === day).map(({ file }) => file)
    return `until ${day}: ${[...new Set(files)].map(file => file.replace(/^(.*\/)?pki\//, '')).join(', ')}`
  })
  return `${all.length} certificates on ${[...hosts.keys()].join(', ')}; ${expiries.join('; ')}`
}

export const certificates: Check = {
  id: 'S4-26',
  title: "Every component's certificate is valid and signed by its CA",
  async look(run) {
    const hosts = [...new Set([...(run.lab.groups.get('cluster') ?? []), ...etcdHosts(run)])]
    const found = hosts.map(async host => [host, parseCertificates(await outputOf(run, host, listScript()))] as const)
    return checkCertificates(new Map(await Promise.all(found)), (await clusterOf(run)).ca)
  },
}
