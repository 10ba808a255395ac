/** Writes parts of an app's entry as YAML, for an inventory in the folder `base`. */
import { relative, resolve } from 'node:path'
import { stringify } from 'yaml'
import type { DataEntry, ImageEntry } from '../../../engine/inventory/app-entry.ts'
import type { Deployment } from './manifest-search.ts'

export const formatScalar = (text: string): string =>
  /^[\w./+-]+$/.test(text) ? stringify(text).trim() : JSON.stringify(text)

export const formatPath = (path: string, base: string): string =>
  formatScalar(relative(base, path).replace(/^(?!\.\.(\/|$))(?=.)/, './') || '.')

export function formatPaths(paths: readonly string[], base: string): string {
  const list = paths.map(path => formatPath(path, base)).join(', ')
  return paths.length === 1 ? list : `[${list}]`
}

export const formatDeployment = (choice: Deployment, base: string): string =>
  'chart' in choice ? `chart: ${formatPath(choice.chart, base)}` : `manifests: ${formatPaths(choice.manifests, base)}`

/** One item of `images:`. */
export function formatImage(key: string, image: ImageEntry, base: string): string {
  const { context, target, args } = image
  const dockerfile = relative(context, resolve(context, image.dockerfile ?? 'Dockerfile'))
  const values = Object.entries(args ?? {}).map(pair => pair.map(formatScalar).join(': '))
  const fields = [
    dockerfile !== 'Dockerfile' && `dockerfile: ${formatScalar(dockerfile)}`,
    target && `target: ${formatScalar(target)}`,
    values.length > 0 && `args: { ${values.join(', ')} }`,
  ].filter(Boolean)
  const path = formatPath(context, base)
  return `${formatScalar(key)}: ${fields.length === 0 ? path : `{ context: ${path}, ${fields.join(', ')} }`}`
}

/** The lines of one item of `secrets:` or `configMaps:`, which has either env files or files. */
export function formatData(name: string, { envFile, files = [] }: DataEntry, base: string): readonly string[] {
  const key = formatScalar(name)
  if (envFile?.length === 1) return [`${key}: ${formatPaths(envFile, base)}`]
  if (envFile) return [`${key}: { envFile: ${formatPaths(envFile, base)} }`]
  if (Array.isArray(files)) return [`${key}: { files: ${formatPaths(files, base)} }`]
  const items = Object.entries(files).map(([item, path]) => `${formatScalar(item)}: ${formatPath(path, base)}`)
  return formatSection(key, formatSection('files', items))
}

export const isComment = (line: string): boolean => line.startsWith('#')

/** A key with only comments below it would be null, so it becomes a comment too. */
export const formatSection = (key: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0
    ? []
    : lines.every(isComment)
      ? [`# ${key}:`, ...lines.map(line => line.replace('# ', '#   '))]
      : [`${key}:`, ...lines.map(line => `  ${line}`)]
