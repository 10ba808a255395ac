/** Writes parts of an app's entry as YAML, for an inventory in the folder `base`. */
import { relative, resolve } from 'node:path'
import { stringify } from 'yaml'
import type { DataEntry, ImageEntry } from '../../engine/inventory/app-entry.ts'
import type { Deployment } from './project.ts'

export const writeScalar = (text: string): string =>
  /^[\w./+-]+$/.test(text) ? stringify(text).trim() : JSON.stringify(text)

export const writePath = (path: string, base: string): string =>
  writeScalar(relative(base, path).replace(/^(?!\.\.(\/|$))(?=.)/, './') || '.')

export function writePaths(paths: readonly string[], base: string): string {
  const list = paths.map(path => writePath(path, base)).join(', ')
  return paths.length === 1 ? list : `[${list}]`
}

export const writeDeployment = (choice: Deployment, base: string): string =>
  'chart' in choice ? `chart: ${writePath(choice.chart, base)}` : `manifests: ${writePaths(choice.manifests, base)}`

/** One item of `images:`. */
export function writeImage(key: string, image: ImageEntry, base: string): string {
  const { context, target, args } = image
  const dockerfile = relative(context, resolve(context, image.dockerfile ?? 'Dockerfile'))
  const values = Object.entries(args ?? {}).map(pair => pair.map(writeScalar).join(': '))
  const fields = [
    dockerfile !== 'Dockerfile' && `dockerfile: ${writeScalar(dockerfile)}`,
    target && `target: ${writeScalar(target)}`,
    values.length > 0 && `args: { ${values.join(', ')} }`,
  ].filter(Boolean)
  const path = writePath(context, base)
  return `${writeScalar(key)}: ${fields.length === 0 ? path : `{ context: ${path}, ${fields.join(', ')} }`}`
}

/** The lines of one item of `secrets:` or `configMaps:`, which has either env files or files. */
export function writeData(name: string, { envFile, files = [] }: DataEntry, base: string): readonly string[] {
  const key = writeScalar(name)
  if (envFile?.length === 1) return [`${key}: ${writePaths(envFile, base)}`]
  if (envFile) return [`${key}: { envFile: ${writePaths(envFile, base)} }`]
  if (Array.isArray(files)) return [`${key}: { files: ${writePaths(files, base)} }`]
  const items = Object.entries(files).map(([item, path]) => `${writeScalar(item)}: ${writePath(path, base)}`)
  return section(key, section('files', items))
}

export const section = (key: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [`${key}:`, ...lines.map(line => `  ${line}`)]
