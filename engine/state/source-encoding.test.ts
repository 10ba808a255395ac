import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'

/** In a process of its own, because vitest loads modules without Node's hooks. */
const program = `import { checkImports } from ${JSON.stringify(import.meta.resolve('./source-encoding.ts'))}
using _ = checkImports()
await import('./role.mjs').then(role => console.log(role.default), error => console.log(error.failure.place))`

test.each([
  ["export default 'año'\n", /^\S+texts\.mjs:1$/],
  ["export default 'year' // año\n", /^year$/],
])('a role imports %j in Latin-1', (source, output) => {
  const folder = writeFolder({
    'main.mjs': program,
    'role.mjs': "export { default } from './texts.mjs'\n",
    'texts.mjs': Buffer.from(source, 'latin1'),
  })
  expect(execFileSync(process.execPath, [join(folder, 'main.mjs')], { encoding: 'utf8' }).trim()).toMatch(output)
})
