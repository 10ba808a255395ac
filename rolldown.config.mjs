// `npm run types`: makes one file of the types that `import ... from 'andamio'` offers, out of the compiler's declarations.
// It is committed, because npm runs no script of ours when it installs from a git address.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { dts } from 'rolldown-plugin-dts'

const declarations = resolve('node_modules/.cache/andamio/types')

const entry = `
export type { Options } from './engine/play/options.ts'
export type { Role, RoleView } from './engine/play/role.ts'
export type { Step } from './engine/play/step.ts'
export type { Late } from './engine/resource/late.ts'
export type { About } from './playbooks/lib/program/about.ts'
export { labPlays } from './playbooks/lib/lab-plays.mjs'
export { ageSecrets, askSecret, defineRole, resources, Secret, secretFile } from './playbooks/lib/program/library.ts'
export { playbook } from './playbooks/lib/playbook.mjs'
export type { Steps } from './playbooks/lib/program/steps.ts'
`

/** Types with which only andamio itself works: the file names them without their parts, so that these may change. */
const internal = {
  'engine/play/run.d.ts': ['Run'],
  'engine/resource/host.d.ts': ['HostWriter'],
  'engine/resource/probe.d.ts': ['HostProbe', 'ApiProbe', 'JointProbe', 'ApiSession', 'Reach'],
  'kube/api/reader.d.ts': ['ClusterReader'],
  'kube/api/writer.d.ts': ['ClusterWriter'],
  'kube/registry/push.d.ts': ['RegistryReader', 'RegistryWriter'],
}

/** `interface A<T> { ... }` as `type A<T> = any`. */
function withoutParts(code, name) {
  const declaration = new RegExp(`^export (?:declare class|interface) ${name}\\b(<.*?>)?(?= [{ei]).*?^}$`, 'ms')
  if (!declaration.test(code)) throw new Error(`there is no type ${name} any more: correct the list in this file`)
  return code.replace(declaration, `export type ${name}$1 = any;`)
}

export default {
  input: { index: `${declarations}/index.d.ts` },
  external: /^(node:|[a-z@])/,
  plugins: [
    {
      name: 'public-types',
      resolveId: id => (id === `${declarations}/index.d.ts` ? id : undefined),
      load(id) {
        const path = id.split(`${declarations}/`)[1]
        return path === 'index.d.ts' ? entry : internal[path]?.reduce(withoutParts, readFileSync(id, 'utf8'))
      },
      generateBundle(_, bundle) {
        for (const name of Object.keys(bundle)) if (name !== 'index.d.mts') delete bundle[name]
        const { code } = bundle['index.d.mts']
        // Private members would keep the same class of two releases apart. Comments name the sources.
        bundle['index.d.mts'].code = code
          .replace(/^\s*#private;\n/gm, '')
          .replace(/^\/\/ .*\/andamio\/types\//gm, '// ')
      },
    },
    dts({ dtsInput: true, tsconfig: false }),
  ],
  checks: { pluginTimings: false },
  output: { dir: 'playbooks/lib', entryFileNames: '[name].d.mts' },
}
