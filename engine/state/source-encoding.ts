/** Refuses a user's JavaScript or TypeScript in Latin-1, whose letters Node would replace without a word. */
import { existsSync, readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'
import { toText } from './text-file.ts'

/** Throws `file-encoding`. A missing file is left to Node. */
export function checkSource(file: string): void {
  if (/\.([cm]?[jt]s|json)$/.test(file) && existsSync(file)) toText(readFileSync(file), file, { isJavaScript: true })
}

/** Until the result is disposed of, an import fails for a file that `checkSource` refuses. Packages are exempt. */
export function checkImports(): Disposable {
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context)
      const { url } = resolved
      if (url.startsWith('file:') && !url.includes('/node_modules/')) checkSource(fileURLToPath(url))
      return resolved
    },
  })
  return { [Symbol.dispose]: () => hooks.deregister() }
}
