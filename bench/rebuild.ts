/**
 * The build after an edit of one source file in a Python app, as root and as an ordinary user, with the registry of its
 * base image stopped. Needs root; 2 minutes.
 *
 *   npx tsx bench/rebuild.ts
 */
import assert from 'node:assert'
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { writeFiles } from '../engine/testing/files.ts'
import { buildAs, publishPythonApp, startRegistry } from '../test/support/builder/loopback-registry.ts'
import { defineOrdinaryUser } from '../test/support/ordinary-user.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const rounds = 5

const user = defineOrdinaryUser([])
await user.create()
const app = join(user.home, 'app')
const registry = await startRegistry(join(user.home, 'registry'))
const contenders = { root: ['env', `XDG_CACHE_HOME=${join(user.home, 'cache-of-root')}`], user: user.within }
const names = ['root', 'user'] as const

try {
  writeFiles(app, await publishPythonApp(registry))
  const build = (name: (typeof names)[number]) => buildAs(contenders[name], app, registry)
  const [root, ofUser] = await Promise.all([build('root'), build('user')])
  const first = { root, user: ofUser }
  registry.stop()
  const samples = { root: [] as Sample[], user: [] as Sample[] }
  for (let round = 0; round < rounds; round++) {
    appendFileSync(join(app, 'app.py'), `# ${round}\n`)
    for (const name of names) {
      const { seconds, layers } = await build(name)
      assert.deepEqual(layers.slice(0, -1), first[name].layers.slice(0, -1), 'only the last layer is new')
      samples[name].push({ seconds })
    }
  }
  console.log(samples, `user / root: ${(medianSeconds(samples.user) / medianSeconds(samples.root)).toFixed(2)}`)
  await saveResults({
    cells: [{ cell: 'rebuild', title: 'The build after an edit of a Python app', commit: currentCommit(), samples }],
  })
  await writePerformancePage()
} finally {
  registry.stop()
  await user.remove()
}
