import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'

/** Certificates are renewed when fewer than this many days remain, however short their lifetime is. */
export const renewBeforeDays = 30

/**
 * Returns why a server's certificate must be renewed, or undefined if it is still good: signed by that CA, with exactly
 * these DNS names and addresses, matching the key, and not in the last third of its lifetime.
 */
export function renewalReason(
  pair: { readonly key: string; readonly certificate: string },
  authority: string,
  names: readonly string[],
  now = new Date(),
): string | undefined {
  const certificate = parseCertificate(pair.certificate)
  const signer = parseCertificate(authority)
  if (!certificate || !signer) return 'it cannot be read'
  if (!certificate.verify(signer.publicKey)) return 'another CA signed it'
  if (namesOf(certificate).join() !== sortNames(names).join()) return `its SANs are ${namesOf(certificate).join(', ')}`
  if (!matchesKey(certificate, pair.key)) return 'it does not match its key'
  const expiresSoon = isDueForRenewal(certificate, now) || daysLeft(pair.certificate, now) < renewBeforeDays
  return expiresSoon ? `it expires on ${certificate.validTo}` : undefined
}

/** Whether a certificate has expired, or is in the last third of its lifetime. */
export function isDueForRenewal({ validFrom, validTo }: X509Certificate, now = new Date()): boolean {
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)]
  return to - now.getTime() < (to - from) / 3
}

/** Days until a PEM certificate expires; negative afterwards. Throws if it is invalid. */
export function daysLeft(certificate: string, now = new Date()): number {
  return (Date.parse(new X509Certificate(certificate).validTo) - now.getTime()) / 86_400_000
}

export function parseCertificate(pem: string): X509Certificate | undefined {
  try {
    return new X509Certificate(pem)
  } catch {
    return undefined
  }
}

export function namesOf(certificate: X509Certificate): string[] {
  const entries = certificate.subjectAltName?.split(', ') ?? []
  return sortNames(entries.map(entry => entry.slice(entry.indexOf(':') + 1)))
}

/** Normalizes addresses, so that `::1` and Node's `0:0:0:0:0:0:0:1` are equal. */
export const sortNames = (names: readonly string[]): string[] =>
  names.map(name => (isIP(name) === 6 ? new URL(`http://[${name}]`).hostname.slice(1, -1) : name)).sort()

export function matchesKey(certificate: X509Certificate, key: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key))
  } catch {
    return false
  }
}
