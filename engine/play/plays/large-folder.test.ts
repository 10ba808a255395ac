import { expect, test, vi } from 'vitest'
import { resources } from '../../resources/catalogue.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { writeFolder } from '../../testing/scratch.ts'
import { runRole } from '../testing/run-role.ts'

vi.setConfig({ testTimeout: 120_000 })

const { command, file, folder } = resources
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
