import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import * as z from 'zod'
import {
  type CertificateAuthority,
  loadExistingCa,
  openCa,
  readPrivateJson,
  type ServerCertificate,
  writePrivateFile,
} from '../../engine/pki/authority.ts'
import { defineFact, type Fact } from '../../engine/play/roles/fact.ts'
import { Secret } from '../../engine/shell/secret.ts'
import type { CredentialsSpec } from './system.ts'

/** Certificate and tokens of a system: `clientToken` for the token called `client`. */
export type Credentials = ServerCertificate & {
  /** Certificate of the lab's CA, PEM. */
  readonly ca: string
} & { readonly [token in `${string}Token`]: Secret }

export const certificateDays = 90

/** For systems that want tokens only. */
const noCertificate: ServerCertificate = { certificate: '', key: new Secret('', { mixed: true }) }

/** Name of the fact that provides a system's credentials to roles: `credentials of the file manager`. */
export const credentialsFact = (system: string): Fact<Credentials> =>
  defineFact(`credentials of the ${system.replaceAll('-', ' ')}`)

/**
 * Fact with the addresses at which this machine reaches the lab's applications, provided by the lab's credentials step:
 * that of the load balancer, or those of all workers.
 */
export const ingressAddressesFact = defineFact<readonly string[]>('addresses of the way in')

type Tokens = Readonly<Record<string, string>>
const stored = z.record(z.string().endsWith('Token'), z.string().min(40))

/** Stored in the lab's state folder: `pki/NAME.crt`, `pki/NAME.key`, and `NAME.json` with the tokens. */
export class CredentialsStore {
  readonly #folder: string
  readonly #system: string
  readonly #spec: CredentialsSpec

  constructor(folder: string, system: string, spec: CredentialsSpec) {
    this.#folder = folder
    this.#system = system
    this.#spec = spec
  }

  /** Reads the credentials, and creates what is missing or expires in less than 30 days. */
  async open(lab: string): Promise<Credentials> {
    const authority = await openCa(this.#folder, lab)
    const names = this.#spec.certificate
    const certificate =
      names.length === 0 ? noCertificate : await authority.server(this.#system, names, certificateDays)
    return credentials(authority.certificate, certificate, (await this.#tokens()) ?? (await this.#makeTokens()))
  }

  /** Like `open`, but creates nothing: undefined if something is missing or expires soon. */
  async existing(): Promise<Credentials | undefined> {
    const authority = await loadExistingCa(this.#folder)
    const certificate = authority && (await this.#existingCertificate(authority))
    const tokens = await this.#tokens()
    return authority && certificate && tokens && credentials(authority.certificate, certificate, tokens)
  }

  /** Reports which stored credentials are valid. Changes nothing. */
  async state(): Promise<{ certificate: boolean; tokens: boolean }> {
    const authority = await loadExistingCa(this.#folder)
    const certificate = authority && (await this.#existingCertificate(authority))
    return { certificate: certificate !== undefined, tokens: (await this.#tokens()) !== undefined }
  }

  async #existingCertificate(authority: CertificateAuthority): Promise<ServerCertificate | undefined> {
    const names = this.#spec.certificate
    return names.length === 0 ? noCertificate : authority.existingServer(this.#system, names)
  }

  get #file(): string {
    return join(this.#folder, `${this.#system}.json`)
  }

  async #tokens(): Promise<Tokens | undefined> {
    const tokens = await readPrivateJson(this.#file, stored)
    return this.#spec.tokens.every(name => tokens?.[`${name}Token`] !== undefined) ? tokens : undefined
  }

  /** 256 random bits each. Existing tokens are kept. */
  async #makeTokens(): Promise<Tokens> {
    const generated = this.#spec.tokens.map(name => [`${name}Token`, randomBytes(32).toString('base64url')])
    const tokens = { ...Object.fromEntries(generated), ...(await readPrivateJson(this.#file, stored)) }
    await writePrivateFile(this.#file, `${JSON.stringify(tokens)}\n`)
    return tokens
  }
}

function credentials(ca: string, certificate: ServerCertificate, tokens: Tokens): Credentials {
  const secrets = Object.entries(tokens).map(([name, value]) => [name, new Secret(value)])
  return { ca, ...certificate, ...Object.fromEntries(secrets) } as Credentials
}
