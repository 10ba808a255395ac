import { join } from 'node:path'
import { AndamioError } from '../errors.ts'
import { Secret } from '../shell/secret.ts'
import { fileDamaged, readJson, readStored, writeFileAtomically } from '../state/atomic.ts'
import { daysLeft, matchesKey, parseCertificate, renewalReason, renewBeforeDays } from './renewal.ts'

const caValidityDays = 3650
/** Browsers and Go accept a longer validity, but a lab without an `up` for over a year is probably forgotten. */
const serverValidityDays = 397

export interface ServerCertificate {
  readonly certificate: string
  readonly key: Secret
}

/** A lab's CA, stored in `pki/` of its state folder. If the folder is lost, a new CA is created. */
export interface CertificateAuthority {
  /** PEM, for clients that must trust it. */
  readonly certificate: string
  /**
   * Returns the key and certificate stored under `name`, for exactly these DNS names and IP addresses. Creates them if
   * they are missing, have different SANs or are due for renewal. New ones are valid for `days`, default 397.
   */
  server(name: string, names: readonly string[], days?: number): Promise<ServerCertificate>
  /** Like `server`, but creates nothing: returns undefined instead. For check mode. */
  existingServer(name: string, names: readonly string[]): Promise<ServerCertificate | undefined>
}

/** Opens or creates the lab's CA. Throws `file-damaged`, or `authority-expired` if it is valid for less than 30 days. */
export async function openCa(stateFolder: string, lab: string): Promise<CertificateAuthority> {
  const existing = await loadExistingCa(stateFolder)
  if (existing) return existing
  const { createCaCertificate } = await import('./x509.ts')
  const created = await createCaCertificate(`andamio lab ${lab}`, caValidityDays)
  // Write the key first: a certificate without its key would block every later attempt.
  await writePrivateFile(keyFile(stateFolder, 'ca'), created.key)
  await writePrivateFile(certificateFile(stateFolder, 'ca'), created.certificate)
  return authority(stateFolder, created)
}

/** Returns the lab's CA if it has one; creates nothing. */
export async function loadExistingCa(stateFolder: string): Promise<CertificateAuthority | undefined> {
  const pair = read(stateFolder, 'ca')
  if (!pair) return undefined
  const next = `Move ${join(stateFolder, 'pki')} away and run up: every host then gets certificates from a new CA.`
  const parsed = parseCertificate(pair.certificate)
  if (!parsed) throw fileDamaged(certificateFile(stateFolder, 'ca'), next)
  if (daysLeft(pair.certificate) < renewBeforeDays) {
    const place = certificateFile(stateFolder, 'ca')
    throw new AndamioError({
      code: 'authority-expired',
      message: `The lab's certificate authority expires in ${Math.floor(daysLeft(pair.certificate))} days.`,
      place,
      cause: `It was issued with a validity of ${caValidityDays} days.`,
      next,
    })
  }
  if (!matchesKey(parsed, pair.key)) throw fileDamaged(keyFile(stateFolder, 'ca'), next)
  return authority(stateFolder, pair)
}

interface Pair {
  readonly key: string
  readonly certificate: string
}

function authority(stateFolder: string, ca: Pair): CertificateAuthority {
  const existingServer = async (name: string, names: readonly string[]): Promise<ServerCertificate | undefined> => {
    const pair = read(stateFolder, name)
    return pair && renewalReason(pair, ca.certificate, names) === undefined ? asServer(pair) : undefined
  }
  const server = async (
    name: string,
    names: readonly string[],
    days: number = serverValidityDays,
  ): Promise<ServerCertificate> => {
    const existing = await existingServer(name, names)
    if (existing) return existing
    const { createServerCertificate } = await import('./x509.ts')
    const created = await createServerCertificate(ca, names, days)
    await writePrivateFile(keyFile(stateFolder, name), created.key)
    await writePrivateFile(certificateFile(stateFolder, name), created.certificate)
    return asServer(created)
  }
  return { certificate: ca.certificate, server, existingServer }
}

const asServer = (pair: Pair): ServerCertificate => ({ certificate: pair.certificate, key: new Secret(pair.key) })

const keyFile = (stateFolder: string, name: string): string => join(stateFolder, 'pki', `${name}.key`)
const certificateFile = (stateFolder: string, name: string): string => join(stateFolder, 'pki', `${name}.crt`)

function read(stateFolder: string, name: string): Pair | undefined {
  const [key, certificate] = [keyFile, certificateFile].map(file => readStored(file(stateFolder, name)))
  return key === undefined || certificate === undefined ? undefined : { key, certificate }
}

/** Writes a file that only its owner can read. */
export const writePrivateFile = async (path: string, content: string | Uint8Array): Promise<void> =>
  writeFileAtomically(path, content)

/** Reads JSON written by `writePrivateFile`; undefined if there is none. Throws `file-damaged` if `schema` refuses it. */
export const readPrivateJson = async <T>(path: string, schema: { parse(value: unknown): T }): Promise<T | undefined> =>
  readJson(path, { schema, next: `Delete ${path}, and run up, which makes new credentials.` })
