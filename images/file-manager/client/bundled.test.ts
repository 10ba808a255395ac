import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { clientSources, createHome, type ProcessResult, startClient } from '../testing/client.ts'
import { useServers } from '../testing/serving.ts'

suiteNeeds('openssl')

const { made, folder } = useServers()

const refused: ProcessResult = { exit: 69, out: '', err: expect.stringContaining('127.0.0.1 port 1 cannot be reached') }

test('the first command bundles the client into one file, and later ones run that file', async () => {
  const home = folder()
  const cache = join(home, 'cache', 'andamio', 'file-manager-client')
  const env = { ...createHome(home, made, '127.0.0.1'), XDG_CACHE_HOME: join(home, 'cache') }
  const client = (...words: string[]) => startClient([clientSources, ...words], home, env).ended
  expect(await client('--help')).toMatchObject({ exit: 0, err: '' })
  expect(readdirSync(home)).not.toContain('cache')
  expect(await client('127.0.0.1:1', 'lls')).toEqual(refused)
  const [project = ''] = readdirSync(cache)
  const record = JSON.parse(readFileSync(join(cache, project, 'current.json'), 'utf8')) as { folder: string }
  expect(await client('127.0.0.1:1', 'lls')).toEqual(refused)

  // Only running the bundle leaves V8's compiled code beside it.
  expect(readdirSync(record.folder)).toEqual(['bundle.js', expect.stringMatching(/\.cache$/)])
  expect(readFileSync(join(cache, project, 'current.json'), 'utf8')).toContain(record.folder)

  // A changed bundle counts as damaged, and is built again.
  for (const name of readdirSync(record.folder, { recursive: true, encoding: 'utf8' })) {
    const path = join(record.folder, name)
    if (/\.[cm]?js$/.test(name))
      writeFileSync(path, readFileSync(path, 'utf8').replaceAll('cannot be reached', 'is kept'))
  }
  expect(await client('127.0.0.1:1', 'lls')).toEqual(refused)
})

test('the client runs from its sources if the cache is not writable', async () => {
  const home = folder()
  const env = { ...createHome(home, made, '127.0.0.1'), XDG_CACHE_HOME: '/dev/null' }
  const ended = await startClient([clientSources, '127.0.0.1:1', 'lls'], home, env).ended
  expect(ended).toEqual(refused)
  expect(ended.err).toContain('This program starts slowly')
})
