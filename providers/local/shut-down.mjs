// @ts-check
// The supervisor of a host runs this at a logout or shutdown, with the arguments STATE_FOLDER HOST [last].
import { enableTypeScript } from '../../engine/process/module-hooks.mjs'

enableTypeScript()
const { shutDownHost } = await import('./logout.ts')
const [stateFolder = '', host = '', order] = process.argv.slice(2)
await shutDownHost(stateFolder, host, order === 'last')
