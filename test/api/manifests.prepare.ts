import { cacheFolder } from '../../engine/state/folders.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { registryProgram } from '../../mirror/image-programs.ts'

const context = { cacheFolder: cacheFolder(), signal: new AbortController().signal, emit: () => undefined }
await buildMirror(context, [registryProgram])
