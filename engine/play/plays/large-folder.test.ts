import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import type { ResourceList } from '../../resource/resource.ts'
import { resources } from '../../resources/catalogue.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import type { Files } from '../../testing/files.ts'
import { writeFolder } from '../../testing/scratch.ts'
import { runRole } from '../testing/run-role.ts'

vi.setConfig({ testTimeout: 120_000 })

const { assertion, attempt, command, directory, file, folder, read } = resources
const root = usePrivateRoot()
const longScript = `: '${'ñ'.repeat(200_000)}'\n`
const writeTree = (folders: number) =>
  writeFolder(Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`${index % folders}/${index}`, ''])))

test.each([undefined, 'nobody'])('a script longer than an argument gets its input (user: %s)', async user => {
  const { failure, outcomes } = await runRole(root().connection, () => [
    command({ id: 'long', ...(user && { user }), run: `${longScript}[ "$(cat)" = in ]`, stdin: 'in', always: true }),
  ])
  expect([failure, outcomes]).toEqual([undefined, 'changed'])
})

test('a script longer than an argument runs after its file has arrived', async () => {
  const validate = `${longScript}grep -q new "$file"`
  await runRole(root().connection, () => [file({ path: '/srv/validated', content: 'new', validate })])
  expect(await root().sh('cat /srv/validated')).toBe('new')
})

test('freshAfter takes more paths than a command line', async () => {
  const paths = Array.from({ length: 1000 }, (_, index) => `/srv/${`${'x'.repeat(250)}/`.repeat(10)}${index}`)
  await root().sh(`mkdir -p ${paths[0]}; cd ${paths[0]}/..; touch $(seq 999)`)
  const declare = () => [command({ id: 'many', run: ':', freshAfter: paths.map(id => ({ kind: 'file', id })) })]
  expect((await runRole(root().connection, declare)).outcomes).toBe('changed')
  await root().sh(`echo edited >${paths.at(-1)}`)
  expect((await runRole(root().connection, declare)).outcomes).toBe('changed')
})

test('what depends on a large folder is not probed after each upload', async () => {
  async function countProbes(folders: number): Promise<number> {
    const files = folder({ path: `/srv/tree${folders}`, from: writeTree(folders) })
    const last = file({ path: `/srv/last${folders}`, content: '', once: true, after: files })
    const parse = vi.spyOn(last.probe as { parse(output: string): unknown }, 'parse')
    expect((await runRole(root().connection, () => [files, last])).exit).toBe(0)
    return parse.mock.calls.length
  }
  expect(await countProbes(10)).toBe(await countProbes(3))
})

test('a command may undo a resource that is far behind it', async () => {
  const from = writeTree(1)
  const declare = () => [
    command({ id: 'undo', run: 'rm -f /srv/far/0/99', always: true }),
    folder({ path: '/srv/far', from }),
  ]
  for (const run of ['first', 'second'])
    expect((await runRole(root().connection, declare)).failure, run).toBeUndefined()
  expect(await root().sh('ls /srv/far/0 | wc -l')).toBe('300')
})

describe('a large folder', () => {
  const sources = {
    'a/edited': 'new\n',
    'a/mode': '',
    'b/c/lost': '',
    'b/was-folder': '',
    kept: 'new',
    '.env': 'KEY=1',
  }
  const padding = Object.fromEntries(Array.from({ length: 250 }, (_, index) => [`pad/${index}`, '']))
  const [small, large] = [sources, { ...sources, ...padding }]
  const options = { path: '/srv/whole', prune: true, keep: ['kept'], fileMode: '0644' }
  const edits = `cd /srv/whole; echo old | tee a/edited kept extra >/dev/null; chmod 666 a/mode .env
rm -r b/c b/was-folder; mkdir b/was-folder`
  type Declare = (files: ReturnType<typeof folder>) => ResourceList

  /** Every result that is not `ok`, of a plan and of the run, after these edits of a converged folder. */
  async function playAfter(script: string, files: Files, declare: Declare): Promise<readonly object[]> {
    const { connection } = root()
    const from = writeFolder(files)
    await root().sh('rm -rf /srv/whole')
    await runRole(connection, () => folder({ ...options, from }))
    await root().sh(script)
    const results: object[] = []
    for (const check of [true, false]) {
      const { events } = await runRole(connection, () => declare(folder({ ...options, from })), { check, diff: true })
      for (const event of events.filter(event => event.type === 'resource.end')) {
        const { role, kind, id, outcome, changes, folder, failure = event.ignored } = event
        if (outcome !== 'ok' || failure)
          results.push({ role, kind, id, outcome, changes, in: folder?.path, is: failure?.message })
      }
    }
    return results
  }

  const run = (script: string) => command({ id: 'by hand', run: script, always: true })
  const isEdited = { id: 'edited', script: 'cat /srv/whole/a/edited', expect: 'new', next: 'Upload it.' }

  test.each<[string, string, Declare, string]>([
    ['edits on the host', edits, files => files, '"/srv/whole/b/c/lost"'],
    ['an attempt', 'rm -r /srv/whole/a; ln -s /srv /srv/whole/a', files => attempt(files), 'symbolic link'],
    ['an earlier command', edits, files => [run('echo new >/srv/whole/a/edited'), files], 'a/edited'],
    ['a later command', ':', files => [files, run('rm /srv/whole/a/mode')], '"failed"'],
    [
      'an assertion after it',
      'echo old >/srv/whole/a/edited',
      files => [files, assertion({ ...isEdited, after: files })],
      '"assertion"',
    ],
    [
      'a read after it',
      'echo old >/srv/whole/a/edited',
      files => [
        files,
        read({ id: 'edited', script: isEdited.script, after: files }, text => [run(`test ${text} = new`)]),
      ],
      '"read"',
    ],
    ['a second declaration', ':', files => [files, file({ path: '/srv/whole/a/mode', content: 'x' })], 'two ways'],
  ])('is planned and changed like a small one, with %s', async (_, script, declare, sign) => {
    const ofLarge = await playAfter(script, large, declare)
    expect(ofLarge).toEqual(await playAfter(script, small, declare))
    expect(JSON.stringify(ofLarge)).toContain(sign)
  })

  test('notices the last byte of a file of any size', async () => {
    const sizes = [1, 65_536, 65_537, 65_538, 200_000]
    const from = writeFolder({ ...padding, ...Object.fromEntries(sizes.map(size => [size, 'x'.repeat(size)])) })
    const declare = () => folder({ path: '/srv/sizes', from })
    await root().sh(`cp -r --no-preserve=mode ${from} /srv/sizes`)
    expect((await runRole(root().connection, declare)).outcomes).toBe('ok ok')
    await root().sh(`cd /srv/sizes; sed -i 's/x$/y/' ${sizes.join(' ')}`)
    expect((await runRole(root().connection, declare)).outcomes).toBe(`ok ok${' changed'.repeat(sizes.length)}`)
  })

  test('changes nothing if a source vanishes before it is hashed', async () => {
    const from = writeFolder(large)
    const { failure } = await runRole(root().connection, () => {
      const files = folder({ path: '/srv/vanished', from })
      rmSync(join(from, 'pad/7'))
      return files
    })
    expect(failure).toMatchObject({ code: 'source-changed', message: expect.stringContaining(join(from, 'pad/7')) })
    expect(await root().sh('ls /srv')).not.toContain('vanished')
  })

  test('loses no restart that a later read declares, if the run ends before that', async () => {
    const from = writeFolder(large)
    const play = (mode: string, script: string) =>
      runRole(root().connection, () => {
        const data = directory({ path: '/srv/data', mode })
        const reload = command({ id: 'reload data', run: 'echo >>/srv/reloads', freshAfter: [data] })
        return [
          folder({ path: '/srv/before', from }),
          data,
          run(script),
          read({ id: 'v', script: ':' }, () => [reload]),
        ]
      })
    await play('0755', 'rm -f /srv/reloads')
    await root().sh('rm /srv/before/pad/1?')
    expect((await play('0750', 'false')).failure).toBeDefined()
    await play('0750', ':')
    expect(await root().sh('wc -l </srv/reloads')).toBe('2')
  })

  test('is one resource while it is in order, and a new mode of one file still counts for freshAfter', async () => {
    const { connection } = root()
    const from = writeFolder(large)
    function declare(): ResourceList {
      const files = folder({ path: '/srv/one', from, fileMode: '0644' })
      return [files, command({ id: 'reload', run: ':', freshAfter: files })]
    }
    await runRole(connection, declare)
    expect((await runRole(connection, declare)).outcomes).toBe('ok ok ok')
    await root().sh('chmod 640 /srv/one/pad/7')
    expect((await runRole(connection, declare)).outcomes).toBe('ok ok changed changed')
  })
})
