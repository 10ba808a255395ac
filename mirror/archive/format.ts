// A mirror archive is a plain tar file: `mirror.json`, then one `NAME.tar.gz` for each step and one for the images.
// GNU tar does the work, because it keeps disk images sparse.

import * as z from 'zod'
import { AndamioError } from '../../engine/errors.ts'
import { type ToolResult, tryTool } from '../../kube/images/tool.ts'
import { labVersionsSchema } from '../../kube/lab-versions.ts'
import type { BuildOptions } from '../build-step.ts'
import { forEachWithProgress } from './progress.ts'

export const manifestName = 'mirror.json'
/** The archive member that holds an `ImageCache` and a `PublicImageCache`. */
export const imagesMember = 'images'
export const fileOf = (member: string): string => `${member}.tar.gz`

const fileName = z.string().regex(/^\w[\w.-]*$/)

export const manifestSchema = z.object({
  format: z.literal(1),
  /** Cache key of each step, by name. */
  steps: z.record(fileName, z.string()),
  images: z.array(z.object({ name: fileName, tag: fileName })),
  /** The apps' public images. They are in the member of the images, where releases up to 0.10.0 ignore them. */
  publicImages: z.array(z.object({ name: z.string(), platform: z.string() })).optional(),
  /** The exporter's release, and the versions in the steps. Releases up to 0.6.0 wrote neither. */
  release: z.string().optional(),
  versions: labVersionsSchema.optional(),
  /** SHA-256 of each member. */
  checksums: z.record(fileName, z.string()),
  /** The exporter's choice of a kernel source, on which the kernel's cache key depends. */
  kernelChoice: z.record(z.string(), z.string()).optional(),
})

export type Manifest = z.infer<typeof manifestSchema>
export type Contents = Pick<Manifest, 'steps' | 'images' | 'publicImages' | 'release' | 'versions'>

/** Runs tar. Throws if the disk is full or tar did not run; other failures are left to the caller. */
export async function tryTar(args: readonly string[], signal: AbortSignal): Promise<ToolResult> {
  const env = { LC_ALL: 'C', TAR_OPTIONS: '' }
  const result = await tryTool('tar', ['--force-local', ...args], { timeoutSeconds: 3600, env, signal })
  signal.throwIfAborted()
  if (result.code === null || /No space left|quota exceeded|Wrote only/.test(result.stderr)) throw tarFailed(result)
  return result
}

export async function runTar(args: readonly string[], signal: AbortSignal): Promise<void> {
  const result = await tryTar(args, signal)
  if (result.code !== 0) throw tarFailed(result)
}

const tarFailed = ({ stderr }: ToolResult): AndamioError =>
  new AndamioError({
    code: 'mirror-step-failed',
    message: 'tar could not write the files of the mirror',
    place: 'this machine',
    cause: stderr.trim().split('\n')[0] ?? '',
    next: 'Check that GNU tar and gzip are installed and that the disk has room, then run the same command again.',
  })

/** Calls `work` for two members at a time, since gzip uses one CPU. */
export const forEachMember = (
  task: string,
  members: readonly string[],
  options: BuildOptions,
  work: (member: string) => Promise<void>,
): Promise<void> => forEachWithProgress({ task, unit: 'parts', concurrency: 2 }, members, options, work)
