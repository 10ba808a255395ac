import { cacheFolder } from '../../engine/state/folders.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { gatewayCrds } from '../../mirror/gateway-api.ts'

const context = { cacheFolder: cacheFolder(), signal: new AbortController().signal, emit: () => undefined }
await buildMirror(context, [gatewayCrds])
