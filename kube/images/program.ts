import type { Emit } from '../../engine/report/events.ts'
import type { ImageBuild } from './dockerfile.ts'

/** An image's sources, and the platform of its nodes. */
export interface ImageSource {
  /** Name of the image: `file-manager-server`. */
  readonly name: string
  readonly folder: string
  /** `linux/amd64`. */
  readonly platform: string
}

/** Environment variables that select a Go toolchain; none for the one on the PATH. */
export type GoVariables = Readonly<Record<string, string>>

/** Provides a Go toolchain on machines that have none of their own. */
export interface GoToolchainSource {
  /** Finds a toolchain that needs no download. Reads only. */
  find(): Promise<GoVariables | undefined>
  canFetch(): Promise<boolean>
  fetch(): Promise<GoVariables>
}

/** A kind of program in images: its sources, and how to build it into a build context. */
export interface ImageProgram {
  /** Whether an image's folder, which contains these files, has such a program. */
  detect(folder: string, files: readonly string[]): boolean
  /** Name of the program in the build context. */
  outputName(folder: string): string
  /** Files of the folder that are left out of the build context. */
  excludes(path: string): boolean
  /** Everything besides the files of the build context that affects the program, as strings. Changes nothing. */
  hashInputs(folder: string): readonly string[]
  /** Throws the same error as `build` would if this machine lacks a required tool. Changes nothing. */
  requireTools?(source: ImageSource, go?: GoToolchainSource): Promise<void>
  /** Builds the program into the build context `into`, which contains the folder's other files already. */
  build(source: ImageSource, into: string, go?: GoToolchainSource, emit?: Emit): Promise<void>
  /** Replaces `build` on a host: the files that its stage `build` writes to /out are added to the build context. */
  hostBuild?(source: ImageSource): ImageBuild
  /** Builds the language runtime, such as Node. Its last stage holds the output files, as that of `hostBuild` does. */
  readonly runtime?: ImageBuild
}
