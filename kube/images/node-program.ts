import { mkdir } from 'node:fs/promises'
import { basename, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { versions } from '../versions.ts'
import { bundle, bundleInputs } from './bundle.ts'
import type { ImageProgram } from './program.ts'
import { fileChecksums } from './tool.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const runtime = fileURLToPath(new URL('./toolchains/node', import.meta.url))

/**
 * A TypeScript program on Node. The build context gets `<folder>.mjs`, the program bundled with its packages; `node`, a
 * root file system in which Node runs; and `empty`, from which a Dockerfile can create folders.
 */
export const nodeProgram: ImageProgram = {
  detect: (_, files) => files.includes('main.ts'),
  outputName: folder => `${basename(folder)}.mjs`,
  excludes: path => path.endsWith('.ts'),
  hashInputs(folder) {
    const { files, pinned } = bundleInputs(programIn(folder))
    return [
      versions.node.version,
      ...fileChecksums(runtime, ['Dockerfile', 'gather.sh']),
      ...pinned,
      ...fileChecksums(project, files),
    ]
  },
  runtime: { name: 'node-runtime', folder: runtime, dockerfile: join(runtime, 'Dockerfile') },
  async build(source, into) {
    await bundle(programIn(source.folder), join(into, nodeProgram.outputName(source.folder)))
    await mkdir(join(into, 'empty'))
  },
}

const programIn = (folder: string) => ({ root: project, entry: relative(project, join(folder, 'main.ts')) })
