import { cacheFolder } from '../../engine/state/folders.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { containerdPrograms, crictlProgram } from '../../mirror/go-modules.ts'
import { registryProgram } from '../../mirror/image-programs.ts'

const context = { cacheFolder: cacheFolder(), signal: new AbortController().signal, emit: () => undefined }
await buildMirror(context, [containerdPrograms, crictlProgram, registryProgram])
