import { mkdir } from 'node:fs/promises'
import { basename, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { versions } from '../versions.ts'
import { bundle, bundleParts } from './bundle.ts'
import type { ImageProgram } from './program.ts'
import { sums } from './tool.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const runtime = fileURLToPath(new URL('./toolchains/node', import.meta.url))

/**
 * A TypeScript program on Node. The build context gets `<folder>.mjs`, the program bundled with its packages; `node`, a
 * root file system in which Node runs; and `empty`, from which a Dockerfile can create folders.
 */
export const nodeProgram: ImageProgram = {
  isIn: (_, files) => files.includes('main.ts'),
  result: folder => `${basename(folder)}.mjs`,
  leavesOut: path => path.endsWith('.ts'),
  identity(folder) {
    const { files, pinned } = bundleParts(programIn(folder))
    return [versions.node.version, ...sums(runtime, ['Dockerfile', 'gather.sh']), ...pinned, ...sums(project, files)]
  },
  runtime: { name: 'node-runtime', folder: runtime, dockerfile: join(runtime, 'Dockerfile') },
  async build(source, into) {
    await bundle(programIn(source.folder), join(into, nodeProgram.result(source.folder)))
    await mkdir(join(into, 'empty'))
  },
}

const programIn = (folder: string) => ({ root: project, entry: relative(project, join(folder, 'main.ts')) })
