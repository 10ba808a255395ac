import { homedir } from 'node:os'
import * as z from 'zod'
import { isLoopback } from '../engine/connection/proxy.ts'
import { usageError } from '../engine/errors.ts'
import type { LabHosts } from '../engine/inventory/lab.ts'
import { listOf, strictObject } from '../engine/inventory/provider-fields.ts'
import { parseCertificate } from '../engine/pki/renewal.ts'
import type { RoleView } from '../engine/play/roles/role.ts'
import { secretFile } from '../engine/play/secrets/operator-secrets.ts'
import { readText } from '../engine/state/text-file.ts'
import type { PullSettings } from './registry/inspect.ts'
import { upstreamVars } from './upstream.ts'

/** Each host's environment file for containerd and builds, in a format that both sh and systemd read. */
export const hostEnvironment = '/etc/andamio/upstream.env'

/** Shell text that exports the inventory's proxy and logins. */
export const loadHostEnvironment = `if [ -e ${hostEnvironment} ]; then set -a; . ${hostEnvironment}; set +a; fi`

const matching = (pattern: RegExp, what: string) =>
  z.string({ error: `expected ${what}` }).regex(pattern, { error: `expected ${what}`, abort: true })
const serverUrl = (pattern: RegExp, example: string) =>
  matching(pattern, `a URL such as ${example}; a login goes into user and passwordFile`).refine(URL.canParse, {
    error: 'is not a valid URL',
    abort: true,
  })

const localFile = matching(/^~?\//, 'a file on this machine, absolute or in ~/')
const credentials = {
  user: matching(/^[^:\n]+$/, 'a user name').optional(),
  passwordFile: localFile.optional(),
  caFile: localFile.optional(),
}
type Credentials = z.infer<z.ZodObject<typeof credentials>>

const hasCompleteLogin = ({ user, passwordFile }: Credentials): boolean => !user === !passwordFile
const incompleteLogin = { error: 'needs both user and passwordFile, or neither' }

/** Types of the variables `upstream.proxy` and `upstream.registries`. */
export const accessFields = {
  proxy: strictObject('expected { url: http://HOST:PORT }', {
    url: serverUrl(/^https?:\/\/[\w.:[\]-]+\/?$/, 'http://proxy.example.edu:3128').refine(
      url => !isLoopback(new URL(url)),
      { error: 'is a loopback address, so each host would connect to itself' },
    ),
    noProxy: listOf('names', matching(/^[\w.:/-]+$/, 'a host, a .domain or a network')).optional(),
    ...credentials,
  })
    .refine(hasCompleteLogin, incompleteLogin)
    .nullable(),
  registries: z.record(
    z.string().regex(/^[a-z0-9-]+(\.[a-z0-9-]+)+(:\d+)?$/),
    strictObject('expected { mirror: URL }, or a login', {
      mirror: serverUrl(
        /^https?:\/\/[\w.:[\]-]+(\/|\/v2(\/[\w.-]+)+)?$/,
        'https://HOST or https://HOST/v2/PROJECT',
      ).optional(),
      ...credentials,
    })
      .refine(hasCompleteLogin, incompleteLogin)
      .refine(({ mirror, user }) => !(user && mirror?.startsWith('http:')), {
        error: 'its login would go to the mirror in clear text; use https, or remove the login',
      }),
    { error: 'expected the name of a registry, such as docker.io' },
  ),
}
const accessSchema = z.object(accessFields)

export interface HostProxy extends Omit<PullSettings, 'mirror'> {
  readonly url: string
  readonly noProxy: readonly string[]
}

export interface UpstreamAccess {
  readonly proxy: HostProxy | undefined
  readonly registries: Readonly<Record<string, PullSettings>>
}

export const upstreamVarsOf = (view: RoleView): typeof upstreamVars =>
  view.varsOf({ name: 'upstream', vars: upstreamVars })

/** Reads a host's settings and the files that they name. Throws `inventory-invalid` and `secret-unreadable`. */
export function readAccess(view: RoleView): UpstreamAccess {
  const { data, error } = accessSchema.safeParse({ ...upstreamVarsOf(view) })
  if (error) throw invalid(error.issues.map(issue => `upstream.${issue.path.join('.')}: ${issue.message}`).join('\n'))
  const { proxy, registries } = data
  return {
    proxy: proxy ? { url: proxy.url, noProxy: proxy.noProxy ?? [], ...readCredentials(proxy) } : undefined,
    registries: Object.fromEntries(
      Object.entries(registries).map(([name, entry]) => [name, { mirror: entry.mirror, ...readCredentials(entry) }]),
    ),
  }
}

/** Masks the passwords in all output, even for commands that do not use them: builds and logs may show them. */
export function maskPasswords({ hosts }: Pick<LabHosts, 'hosts'>): void {
  const files = hosts.flatMap(({ vars }) => {
    const { proxy, registries = {} } = accessSchema.safeParse({ ...upstreamVars, ...vars.upstream }).data ?? {}
    return [proxy, ...Object.values(registries)].flatMap(entry => entry?.passwordFile ?? [])
  })
  for (const file of new Set(files)) {
    try {
      secretFile(file).reveal()
    } catch {
      // The commands that need the file report the error.
    }
  }
}

const readCredentials = ({ user, passwordFile, caFile }: Credentials): Omit<PullSettings, 'mirror'> => ({
  login: user && passwordFile ? { user, password: secretFile(passwordFile) } : undefined,
  ca: caFile && readCa(caFile),
})

function readCa(file: string): string {
  try {
    const pem = readText(file.replace(/^~/, homedir), { hasComments: true })
    if (!parseCertificate(pem) || pem.includes('PRIVATE KEY')) throw new Error('expected only certificates, as PEM')
    return pem
  } catch (error) {
    throw invalid(`caFile ${file}: ${(error as Error).message}`)
  }
}

const invalid = (cause: string): Error =>
  usageError({
    code: 'inventory-invalid',
    message: 'The settings of the proxy or of a registry are not valid',
    place: 'vars: upstream',
    cause,
    next: 'Correct the inventory: docs/guides/network.md has examples.',
  })
