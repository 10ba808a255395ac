import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import { cacheFolder, configsFolder, labsFolder } from '../../engine/state/folders.ts'
import { peekText } from '../../engine/state/text-file.ts'

/** The package, a mirror archive, or the output of `diagnose`. */
const archiveName = /^andamio-(\d.*\.tgz|mirror.*\.tar|.*-diagnose\.tar\.gz)$/

/** What `npm install --prefix . ./andamio-*.tgz` writes into a folder without a package.json. */
const installation = ['package.json', 'package-lock.json', 'node_modules']
const onlyAndamio = z.strictObject({ andamio: z.string() })
const installationPackage = z.union([
  z.strictObject({ dependencies: onlyAndamio }),
  z.strictObject({ devDependencies: onlyAndamio }),
])

/** Undefined for a missing or invalid file. */
function readPackage(folder: string): { readonly name?: unknown } | undefined {
  try {
    return JSON.parse(peekText(join(folder, 'package.json'))) ?? undefined
  } catch {
    return undefined
  }
}

const isInstallation = (folder: string): boolean => installationPackage.safeParse(readPackage(folder)).success

/** `npm install` in the image needs an archive that the project's own package.json names. */
const isDependency = (archive: string): boolean =>
  !isInstallation(dirname(archive)) && JSON.stringify(readPackage(dirname(archive)) ?? {}).includes(basename(archive))

/** Whether this file or folder is andamio's archive, installation, inventory, state or backup. */
export function isOwnFile(path: string): boolean {
  const name = basename(path)
  if (installation.includes(name)) return isInstallation(dirname(path))
  if (name.endsWith('.tar.age')) return true
  if (!name.startsWith('andamio')) return false
  if (archiveName.test(name)) return !isDependency(path)
  return (
    name === 'andamio.yaml' ||
    /\/node_modules\/(\.bin\/)?andamio$/.test(path) ||
    [cacheFolder(), configsFolder(), labsFolder()].includes(path) ||
    readPackage(path)?.name === 'andamio'
  )
}
