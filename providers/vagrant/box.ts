// The box of new machines: from a URL or a file with its checksum, by name from a registry, or made here.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { httpStream } from '../../engine/connection/http-get.ts'
import { AndamioError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { SettingsOf } from '../../engine/inventory/provider-fields.ts'
import { foldersIn } from '../../engine/state/layout.ts'
import { isOlder } from '../shared/call-tool.ts'
import { resolveInventoryPath } from '../static/static.ts'
import { cloudImageUrl, fetchImageChecksum } from './cloud-image.ts'

export const defaultBox = 'debian/bookworm64'

/** Takes the place of the default box, unless Vagrant has that or a registry of the user's may: see cloud-box.ts. */
export const cloudBox: Box = { name: 'andamio-debian-12' }

export const boxAdvice =
  "Set vagrant: { box: URL or FILE, boxSha256: ... } (docs/guides/vagrant.md); the last day of Vagrant's public registry is 2026-12-31. --inventory multipass and docker need no box."

export interface Box {
  readonly name: string
  readonly download?: { readonly url: string; readonly sha256: string }
}

const isUrl = (text: string): boolean => /^https?:\/\//.test(text)
const vagrantHome = (): string => process.env.VAGRANT_HOME || join(homedir(), '.vagrant.d')

/** Vagrant skips download and checksum for a box name that it already has, so the name contains the checksum. */
export function boxOf({ settings, file }: Pick<LabHosts, 'settings' | 'file'>): Box {
  const { box = defaultBox, boxSha256, hypervisor } = settings as SettingsOf<'vagrant'>
  if (box === defaultBox && !process.env.VAGRANT_SERVER_URL && !isInstalled({ name: box }, hypervisor)) return cloudBox
  if (boxSha256 === undefined) return { name: box }
  const sha256 = boxSha256.toLowerCase()
  const url = isUrl(box) ? box : resolve(resolveInventoryPath(box, file))
  return { name: `andamio-${sha256.slice(0, 16)}`, download: { url, sha256 } }
}

/**
 * Version of the box for new machines: the newest one downloaded, because our Vagrantfile does not look for updates.
 * Undefined if there is none. Reads Vagrant's folder, because the program takes seconds to answer.
 */
export const installedVersion = (box: Box): string | undefined =>
  listVersions(box).sort((one, other) => (isOlder(one, other) ? 1 : -1))[0]

/** Since Vagrant 2.4, the hypervisor's folder may be within one for the architecture. */
export const isInstalled = (box: Box, hypervisor = ''): boolean =>
  listVersions(box).some(version =>
    ['', 'amd64', 'arm64', 'unknown'].some(arch => existsSync(join(folderOf(box), version, arch, hypervisor))),
  )

const folderOf = ({ name }: Box): string =>
  join(vagrantHome(), 'boxes', name.replaceAll('/', '-VAGRANTSLASH-').replaceAll(':', '-VAGRANTCOLON-'))

const listVersions = (box: Box): string[] => foldersIn(folderOf(box)).filter(version => /^\d/.test(version))

/** Says where Vagrant will find the box. Throws `box-unavailable` if it certainly will not. */
export async function checkBox(box: Box, signal: AbortSignal): Promise<string> {
  const { name, download } = box
  if (installedVersion(box) !== undefined) return `Vagrant has ${name}`
  if (box === cloudBox) {
    await fetchImageChecksum(cloudImageUrl, signal)
    return `up makes it from ${cloudImageUrl}`
  }
  if (download && !isUrl(download.url)) return checkFile(download.url, download.sha256)
  const registry = process.env.VAGRANT_SERVER_URL || 'https://vagrantcloud.com'
  // Versions of Vagrant differ in the path that they ask for.
  const urls = download ? [download.url] : [`${registry}/api/v2/vagrant/${name}`, `${registry}/${name}`]
  const responses = await Promise.all(
    urls.map(async url => (await httpStream(url, signal, { accept: 'application/json, */*' })).destroy()),
  )
  const statuses = responses.map(({ statusCode }) => statusCode)
  const server = new URL(download?.url ?? registry).host
  const found = responses.filter(({ statusCode }) => statusCode === 200)
  if (found.some(({ headers }) => !headers['content-type']?.startsWith('text/html'))) return `${server} has it`
  if (found.length > 0) throw new Error(`${server} answered with a web page, such as a download page or a login`)
  const cause = `${server} answered ${statuses[0]}`
  const isGone = statuses.every(status => status === 404 || status === 410)
  if (!isGone || (!download && mayBePrivate())) throw new Error(cause)
  throw unavailable(`The box ${download?.url ?? name} does not exist`, cause, boxAdvice)
}

/** The registry hides a private box from our anonymous request. */
const mayBePrivate = (): boolean =>
  ['VAGRANT_CLOUD_TOKEN', 'HCP_CLIENT_ID'].some(name => name in process.env) ||
  existsSync(join(vagrantHome(), 'data/vagrant_login_token'))

async function checkFile(file: string, sha256: string): Promise<string> {
  const actual = await hashOfFile(file, 'sha256', 'hex').catch((error: NodeJS.ErrnoException) => {
    throw unavailable(
      `Cannot read the box ${file}`,
      error.code ?? error.message,
      'Give its path relative to the inventory.',
    )
  })
  if (actual === sha256) return `${file} has the right checksum`
  throw unavailable(`The box ${file} has the wrong checksum`, `${actual} instead of ${sha256}`, checksumAdvice)
}

export const checksumAdvice =
  'Download the box again, and compare boxSha256 with the checksum that its publisher gives.'

const unavailable = (message: string, cause: string, next: string): AndamioError =>
  new AndamioError({ code: 'box-unavailable', message, cause, next })
