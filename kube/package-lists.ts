import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { httpGet } from '../engine/connection/http-get.ts'
import { compareVersions } from '../engine/resources/dpkg-probe.ts'

/** One version of a package in a repository's list (`Packages`). */
export interface OfferedPackage {
  readonly name: string
  /** With Debian's revision: `1.36.3-1.1`, `2.3.6-1~debian.12~bookworm`. */
  readonly version: string
  /** Architecture in dpkg's notation: `amd64`. */
  readonly architecture: string
}

/** Parses the paragraphs of a list; see "Packages" in the manual of dpkg-scanpackages(1). */
export function parsePackages(text: string): readonly OfferedPackage[] {
  return text.split(/\n\s*\n/).flatMap(paragraph => {
    const field = (name: string): string => new RegExp(`^${name}: *(\\S+)`, 'm').exec(paragraph)?.[1] ?? ''
    const [name, version, architecture] = [field('Package'), field('Version'), field('Architecture')]
    return name !== '' && version !== '' ? [{ name, version, architecture }] : []
  })
}

/**
 * Downloads the `Packages` index in a repository folder, compressed if available. It is only used to choose a version:
 * apt on the hosts checks its signature and installs from it.
 */
export async function fetchPackages(folder: string, signal: AbortSignal): Promise<readonly OfferedPackage[]> {
  const compressed = await fetchFile(`${folder}/Packages.gz`, signal)
  const list = compressed ? await unzip(compressed) : await fetchFile(`${folder}/Packages`, signal)
  if (!list) throw new Error(`there is no package list in ${folder}`)
  const text = list.toString('utf8')
  if (/^\s*</.test(text)) throw new Error('the response is a web page')
  return parsePackages(text)
}

const unzip = promisify<Buffer, Buffer>(gunzip)

/** Undefined if the server does not have the file. */
async function fetchFile(url: string, signal: AbortSignal): Promise<Buffer | undefined> {
  const { ok, status, body } = await httpGet(url, signal)
  if (status === 404) return undefined
  if (!ok) throw new Error(`${url} answered ${status}`)
  return body
}

/** `2.3.6-1~debian.12~bookworm` -> `2.3.6`. */
export const upstreamVersion = (version: string): string => version.replace(/^\d+:/, '').replace(/-[^-]*$/, '')

export interface PackageQuery {
  /** Packages that are published together. */
  readonly names: readonly string[]
  /** `2.3`, or a major version. */
  readonly minor: string
  readonly architecture: string
}

/**
 * Newest patch version of a minor, as `2.3.6`, that all of these packages have: during a release, a repository may have
 * it for some of them only. Undefined if there is none.
 */
export function newestPatch(list: readonly OfferedPackage[], query: PackageQuery): string | undefined {
  const { names, minor, architecture } = query
  const versionsOf = (name: string): readonly string[] =>
    list
      .filter(one => one.name === name && [architecture, 'all'].includes(one.architecture))
      .map(({ version }) => upstreamVersion(version))
      // A pre-release, `2.3.0~rc.1`, is not a patch.
      .filter(version => version.startsWith(`${minor}.`) && /^[\d.]+$/.test(version))
  const [first = [], ...others] = names.map(versionsOf)
  const common = first.filter(version => others.every(versions => versions.includes(version)))
  return [...common].sort(compareVersions).at(-1)
}
