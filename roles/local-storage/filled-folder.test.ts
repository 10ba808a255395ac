import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { filledFolder } from './filled-folder.ts'

const root = usePrivateRoot()
let volumes = 0

/** A volume that was filled from a folder with `a`, `b` and `sub/c`. */
async function fill({ isSynced = true, source = '' } = {}) {
  const from = writeFolder({ a: 'a1', b: 'b1', 'sub/c': 'c1' })
  const path = `/mnt/volumes/shop.${++volumes}`
  const up = async () => {
    const changes = await runAsPredicted(root(), filledFolder({ host: '', path, from: join(from, source), isSynced }))
    return changes.flatMap(({ loses = [] }) => loses.map(({ what }) => /written to (.*) in /.exec(what)?.[1]))
  }
  const inVolume = (script: string) => root().writer.run(`cd ${path}; ${script}`, { what: 'a test' })
  const here = (script: string) => execFileSync('sh', ['-ec', script], { cwd: from })
  const list = async () => (await inVolume("grep -r '' . | sed 's/^..//' | sort")).trim().split('\n').join(' ')
  await up()
  return { from, up, here, inVolume, list }
}

test.each([
  // On this machine; in a container; the files afterwards; those that are lost.
  ['echo a2 >a', 'echo b2 >b; echo n >new', 'a:a2 b:b2 new:n sub/c:c1', []],
  ['echo a2 >a', 'echo a3 >a', 'a:a2 b:b1 sub/c:c1', ['a']],
  ['echo a2 >a', 'echo a2 >a', 'a:a2 b:b1 sub/c:c1', []],
  ['touch -d tomorrow a', 'echo a3 >a', 'a:a3 b:b1 sub/c:c1', []],
  ['echo n1 >new', 'echo n2 >new', 'a:a1 b:b1 new:n1 sub/c:c1', ['new']],
  ['rm a', 'rm b', 'sub/c:c1', []],
  ['rm a', 'echo a3 >a', 'b:b1 sub/c:c1', ['a']],
  ['rm -r sub', 'echo n >sub/new', 'a:a1 b:b1 sub/new:n', []],
  ['echo c2 >sub/c', 'rm -r sub', 'a:a1 b:b1 sub/c:c2', []],
  ['rm a; mkdir a; echo d >a/d', ':', 'a/d:d b:b1 sub/c:c1', []],
  ['rm -r sub; echo s >sub', 'echo n >sub/new', 'a:a1 b:b1 sub:s', ['sub']],
  ['echo c2 >sub/c', 'mv sub other; ln -s other sub', 'a:a1 b:b1 other/c:c1 sub/c:c2', ['sub']],
  ['rm sub/c', 'mv sub other; ln -s other sub', 'a:a1 b:b1 other/c:c1', []],
  ['echo d >x.db', 'echo w >x.db-wal', 'a:a1 b:b1 sub/c:c1 x.db:d', ['x.db']],
  ['rm -r ./*; touch .gitkeep', ':', 'a:a1 b:b1 sub/c:c1', []],
])('%s, against %s', async (edit, write, files, lost) => {
  const { up, here, inVolume, list } = await fill()
  here(edit)
  await inVolume(write)
  expect([await up(), await list()]).toEqual([lost, files])
})

test('an edit keeps the mode that a container gave a folder, and brings links and execute bits', async () => {
  const { up, here, inVolume } = await fill()
  await inVolume('chmod 700 sub')
  here('chmod +x sub/c; mkdir new; ln -s ../a new/link')
  await up()
  expect(await inVolume("stat -c '%a' sub sub/c new; readlink new/link")).toBe('700\n777\n777\n../a')
})

test('a name need not be UTF-8, or short', async () => {
  const { from, up, inVolume } = await fill()
  const name = Buffer.concat([Buffer.from(`${from}/`), Buffer.from(`a\xf1o\n${'o'.repeat(200)}`, 'latin1')])
  for (const text of ['first', 'second']) {
    writeFileSync(name, text)
    expect([await up(), await inVolume(String.raw`cat "$(printf 'a\361o')"*`)]).toEqual([[], text])
  }
})

test('a single file is filled and edited', async () => {
  const { up, here, list } = await fill({ source: 'sub/c' })
  here('echo c2 >sub/c')
  expect([await up(), await list()]).toEqual([[], 'c:c2'])
})

test("a database's volume gets no edits", async () => {
  const { up, here, list } = await fill({ isSynced: false })
  here('echo a2 >a')
  expect([await up(), await list()]).toEqual([[], 'a:a1 b:b1 sub/c:c1'])
})

test.each([
  ['of an earlier release', 'rm ../.*.sent'],
  ['with an empty record', 'truncate -s 0 ../.*.sent'],
])('a volume %s keeps its files, and gets the edits from then on', async (_, script) => {
  const { up, here, inVolume, list } = await fill()
  await inVolume(`${script}; echo a3 >a`)
  await up()
  here('echo b2 >b')
  expect([await up(), await list()]).toEqual([[], 'a:a3 b:b2 sub/c:c1'])
})
