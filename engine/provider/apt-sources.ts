import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { InventoryHost, LabHosts } from '../inventory/lab.ts'
import type { HostFieldsOf, SettingsOf } from '../inventory/provider-fields.ts'
import { peekText } from '../state/text-file.ts'

/** Debian releases for local hosts, with their version numbers. The first is the default. */
export const debianReleases = { bookworm: '12', trixie: '13' } as const
export type DebianRelease = keyof typeof debianReleases

/** Release of a host: its own, the lab's, or the default. */
export const releaseOf = (
  { settings }: Pick<LabHosts, 'settings'>,
  { size }: Pick<InventoryHost, 'size'>,
): DebianRelease => (size as HostFieldsOf<'local'>).release ?? (settings as SettingsOf<'local'>).release ?? 'bookworm'

/**
 * Date of the files that a local host gets at its first boot; a file with another date has been edited. It is older than
 * the image's package lists, so that apt considers these lists current.
 */
export const seedDate = new Date('2023-06-10T00:00:00Z')

/** A Debian archive that this machine gets packages from. */
export interface DebianArchive {
  readonly uri: string
  /** Suites as this machine names them: `bookworm`, `trixie-security`. */
  readonly suites: readonly string[]
}

/** Used if this machine has no Debian archive, as on Ubuntu. */
export const defaultDebianArchives: readonly DebianArchive[] = [
  { uri: 'http://deb.debian.org/debian', suites: ['bookworm', 'bookworm-updates'] },
  { uri: 'http://deb.debian.org/debian-security', suites: ['bookworm-security'] },
]

/** From the package `debian-archive-keyring`. */
export const debianKeyring = '/usr/share/keyrings/debian-archive-keyring.gpg'
const debianSuite = /^(?:bullseye|bookworm|trixie|forky|oldstable|stable|testing)(-updates|-security)?$/

/**
 * Finds the Debian archives in apt's source files, one-line (`*.list`) and deb822 (`*.sources`). Ignores third-party
 * archives: hosts get those from roles.
 */
export function debianArchives(files: readonly { readonly name: string; readonly text: string }[]): DebianArchive[] {
  return files
    .flatMap(({ name, text }) => (name.endsWith('.sources') ? parseDeb822(text) : parseOneLine(text)))
    .flatMap(toDebianArchives)
}

/** Source file (deb822) for a release in these archives, by default signed by the Debian keys in the image. */
export function sourcesFor(
  archives: readonly DebianArchive[],
  release: DebianRelease,
  keyring: string = debianKeyring,
): string {
  const stanzas = archives.map(({ uri, suites }) => {
    const releaseSuites = new Set(suites.map(suite => release + (debianSuite.exec(suite)?.[1] ?? '')))
    return `Types: deb\nURIs: ${uri}\nSuites: ${[...releaseSuites].join(' ')}\nComponents: main\nSigned-By: ${keyring}\n`
  })
  return [...new Set(stanzas)].join('\n')
}

interface Source {
  readonly types: readonly string[]
  readonly uris: readonly string[]
  readonly suites: readonly string[]
  readonly components: readonly string[]
  readonly signedBy: string
}

/**
 * Suite and component are not enough, because third parties also use `bookworm main`. An archive is recognised by
 * Debian's keyring or, in older files without a keyring, by the URL path that Debian and its mirrors use.
 */
function toDebianArchives({ types, uris, suites, components, signedBy }: Source): DebianArchive[] {
  const debianSuites = suites.filter(suite => debianSuite.test(suite))
  if (!types.includes('deb') || debianSuites.length === 0 || !components.includes('main')) return []
  const isDebian = (uri: string) =>
    signedBy === ''
      ? /\/debian(?:-security)?\/?$/.test(uri)
      : /(?:^|\/)debian-archive-[a-z-]+\.(?:gpg|asc|pgp)$/.test(signedBy)
  return uris.filter(uri => /^https?:/.test(uri) && isDebian(uri)).map(uri => ({ uri, suites: debianSuites }))
}

function parseDeb822(text: string): Source[] {
  const stanzas = text.replace(/^#.*\n/gm, '').split(/\n[ \t]*\n/)
  return stanzas.flatMap(stanza => {
    const fields = new Map<string, string>()
    for (const [, name = '', value = ''] of stanza.matchAll(/^([A-Za-z-]+):[ \t]*((?:.*)(?:\n[ \t].*)*)/gm))
      fields.set(name.toLowerCase(), value.trim())
    const words = (name: string) => (fields.get(name) ?? '').split(/\s+/).filter(Boolean)
    if (fields.get('enabled')?.toLowerCase() === 'no') return []
    return [
      {
        types: words('types'),
        uris: words('uris'),
        suites: words('suites'),
        components: words('components'),
        signedBy: fields.get('signed-by') ?? '',
      },
    ]
  })
}

function parseOneLine(text: string): Source[] {
  return text.split('\n').flatMap(line => {
    const [, type = '', options = '', uri = '', suite = '', components = ''] =
      line.match(/^\s*(deb|deb-src)\s+(?:\[([^\]]*)\]\s+)?(\S+)\s+(\S+)\s*([^#]*)/) ?? []
    if (uri === '') return []
    const signedBy = options.match(/signed-by=(\S+)/)?.[1] ?? ''
    return [
      { types: [type], uris: [uri], suites: [suite], components: components.split(/\s+/).filter(Boolean), signedBy },
    ]
  })
}

/** The Debian archives that this machine uses, or Debian's own if it uses none. */
export async function machineArchives(): Promise<readonly DebianArchive[]> {
  const folder = '/etc/apt/sources.list.d'
  const names = (await readdir(folder).catch(() => [])).filter(name => /\.(?:list|sources)$/.test(name)).sort()
  const paths = ['/etc/apt/sources.list', ...names.map(name => join(folder, name))]
  const archives = debianArchives(paths.map(name => ({ name, text: peekText(name) })))
  return archives.length > 0 ? archives : defaultDebianArchives
}
