import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build } from 'esbuild'

const sources = fileURLToPath(new URL('..', import.meta.url))

/** Options of esbuild for a Node program in one file. */
const bundleOptions = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  // CommonJS packages load Node's modules with this `require`.
  banner: {
    js: "import { createRequire as requireOf } from 'node:module'\nconst require = requireOf(import.meta.url)",
  },
  logLevel: 'silent',
} satisfies BuildOptions

/**
 * Bundles a program into one file and returns its path. It starts several times faster than the sources, which the
 * TypeScript loader reads one by one.
 */
export async function bundleProgram(program: 'broker' | 'server' | 'client', folder: string): Promise<string> {
  const outfile = join(folder, `${program}.mjs`)
  const main = join(sources, program, 'main.ts')
  const run = `import { run } from ${JSON.stringify(main)}; await run(process.argv.slice(2))`
  const entry = program === 'client' ? { stdin: { contents: run, resolveDir: sources } } : { entryPoints: [main] }
  await build({ ...entry, outfile, ...bundleOptions })
  return outfile
}
