import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { type ArchiveOptions, archive, archiveAbsent } from './archive.ts'
import { directory } from './directory.ts'
import { assertResourceContract } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, runAsPredicted } from './testing/run-list.ts'

suiteNeeds('curl', 'unzip', 'zip')
const root = usePrivateRoot()
const path = '/srv/to/tool'
const tar = 'tar -czf ../a.pack tool-1'

/** Packs `tool-1/` with a program, a link and a README, by `script`. */
async function packed(script: string, options: Partial<ArchiveOptions> = {}) {
  const sha256 = await root().sh(`rm -rf /srv/from /srv/a.pack; mkdir -p /srv/from/tool-1/bin; cd /srv/from
echo run >tool-1/bin/tool; chmod 4777 tool-1/bin/tool; echo read >'tool-1/READ ME'; ln -s bin/tool tool-1/link
chown -hR 77:77 .; ${script}; sha256sum /srv/a.pack | cut -c 1-64`)
  return archive({ url: 'file:///srv/a.pack', sha256, path, strip: 1, ...options })
}
const clean = () => root().sh('rm -rf /srv/to /var/lib/andamio/archives')
const listing = () => root().sh("find /srv/to -mindepth 1 -printf '%P %m %u\\n' | LC_ALL=C sort")

test.each([tar, 'tar -cf ../a.pack .', 'zip -qry ../a.pack tool-1'])(
  'obeys the laws, with another owner and mode than in the archive (ansible#57303, ansible#29682): %s',
  async script => {
    await clean()
    const wish = await packed(script, { owner: 'daemon', exclude: ['READ*'] })
    await assertResourceContract(root(), { wish, undo: archiveAbsent(path) })
    await runAsPredicted(root(), wish)
    expect(await listing()).toBe('tool 755 daemon\ntool/bin 755 daemon\ntool/bin/tool 755 daemon\ntool/link 777 daemon')
  },
)

test('a folder that is made earlier keeps its owner and mode (ansible#68929)', async () => {
  await clean()
  await runAsPredicted(
    root(),
    directory({ path, owner: 'bin', mode: '0750' }),
    await packed(tar, { only: ['bin/tool'] }),
  )
  expect(await listing()).toBe('tool 750 bin\ntool/bin 755 root\ntool/bin/tool 755 root')
})

test('the folders above a selected file get the owner too', async () => {
  await clean()
  await runAsPredicted(root(), await packed(tar, { only: ['bin/tool'], owner: 'daemon' }))
  expect(await listing()).toBe('tool 755 daemon\ntool/bin 755 daemon\ntool/bin/tool 755 daemon')
})

test('a modified file is restored; a new version removes its old files and no others', async () => {
  await clean()
  const first = await packed(tar)
  await runAsPredicted(root(), first)
  await root().sh(`cd ${path}; echo bad >bin/tool; touch mine`)
  expect(await runAsPredicted(root(), first)).toMatchObject([{ attribute: 'files', before: 'modified' }])
  await runAsPredicted(root(), await packed(`rm tool-1/READ*; ${tar}`))
  expect(await root().sh(`cd ${path}; ls -A; cat link`)).toBe('bin\nlink\nmine\nrun')
})

test.each<[string, Partial<ArchiveOptions>, string]>([
  ['tar -cPf ../a.pack ../from', {}, 'its path ../from/ leaves'],
  ['tar -cPf ../a.pack /srv/from', {}, 'its path /srv/from/ leaves'],
  ['zip -qr ../a.pack ../from', {}, 'its path ../from/ leaves'],
  [`ln -s /srv tool-1/out; ${tar}`, {}, 'its link ./out leaves'],
  [`ln -s .. tool-1/out; ${tar}`, {}, 'its link ./out leaves'],
  [`ln -s ../tool-1/bin tool-1/out; ${tar}`, {}, 'its link ./out leaves'],
  ['ln -s /srv/to out; tar -cf ../a.pack --transform s/tool-1/out/ out tool-1/bin/tool', {}, 'status 2'],
  [`mkfifo tool-1/pipe; ${tar}`, {}, 'a device or a pipe'],
  [tar, { strip: 2 }, 'no single enclosing folder'],
  [tar, { only: ['none'] }, 'does not contain ./none'],
  [tar, { sha256: '0'.repeat(64) }, 'received sha256:'],
  ['seq 999 >../a.pack', {}, 'status 2'],
])('refused, and the folder stays as it is: %s %j', async (script, options, cause) => {
  await root().sh(`mkdir -p ${path}`)
  const before = await listing()
  expect((await failureOf(root(), [await packed(script, options)]))?.cause).toContain(cause)
  expect(await listing()).toBe(before)
})
