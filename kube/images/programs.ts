import { goProgram } from './go-program.ts'
import { nodeProgram } from './node-program.ts'
import type { ImageProgram } from './program.ts'

const kinds: readonly ImageProgram[] = [goProgram, nodeProgram]

/** Kind of the program in an image's folder; undefined if its files need no build. */
export const programOf = (folder: string, files: readonly string[]): ImageProgram | undefined =>
  kinds.find(kind => kind.detect(folder, files))
