import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { sha256 } from './content.ts'
import { copy, download } from './download.ts'
import { file, fileAbsent } from './file.ts'
import { assertResourceContract } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

suiteNeeds('curl')
const root = usePrivateRoot()
const tool = { url: 'file:///srv/source', sha256: sha256('new\n'), path: '/srv/bin/tool' }
const given = (script: string) => root().sh(`rm -rf /srv/bin; mkdir /srv/bin; echo new >/srv/source; ${script}`)

test('a download obeys the laws', async () => {
  await given('')
  await assertResourceContract(root(), {
    wish: download({ ...tool, mode: '4755', owner: 'daemon' }),
    undo: fileAbsent(tool.path),
  })
})

test('right content needs no server, also if its mode is wrong (ansible#65687, ansible#29614)', async () => {
  await given('mv /srv/source /srv/bin/tool')
  expect(await runAsPredicted(root(), download({ ...tool, mode: '0755' }))).toMatchObject([{ attribute: 'mode' }])
})

test.each([
  ['echo other >/srv/source', 'checksum-mismatch'],
  ['rm /srv/source', 'command-failed'],
])('after %s, the old file stays and nothing is left beside it', async (script, code) => {
  await given(`echo old >/srv/bin/tool; ${script}`)
  expect(await failureOf(root(), [download(tool)])).toMatchObject({ code })
  expect(await root().sh('ls -A /srv/bin; cat /srv/bin/tool')).toBe('tool\nold')
})

test('a checksum by URL (ansible#61369) and a password in a URL are refused', () => {
  expect(() => download({ ...tool, sha256: 'sha256:https://example.org/sums' })).toThrow('64 hexadecimal digits')
  expect(() => download({ ...tool, url: 'https://me:pw@example.org/tool' })).toThrow('.netrc')
})

const copied = () => copy({ from: '/srv/source', path: tool.path })

test('a copy obeys the laws, is as private as its source, and shows no checksum', async () => {
  await given('chmod 0600 /srv/source')
  await assertResourceContract(root(), { wish: copied(), undo: fileAbsent(tool.path) })
  expect(JSON.stringify(await runAsPredicted(root(), copied()))).not.toContain('sha256')
  expect(await root().sh('stat -c %a /srv/bin/tool')).toBe('600')
})

test('a copy of a link is a file with the content of its target', async () => {
  await given('ln -s ../source /srv/bin/link')
  await runAsPredicted(root(), copy({ from: '/srv/bin/link', path: tool.path }))
  expect(await root().sh('rm /srv/source; cat /srv/bin/tool')).toBe('new')
})

test('a copy follows a source that changes in the same run, and refuses a missing one', async () => {
  await given('cp /srv/source /srv/bin/tool')
  const list = [file({ path: '/srv/source', content: 'newer' }), fileAbsent('/srv/none'), copied()]
  expect((await runList(root(), list, true)).outcomes[2]).toBe('file /srv/bin/tool: unknown')
  await runList(root(), list)
  expect(await root().sh('cat /srv/bin/tool; rm /srv/source')).toBe('newer')
  expect(await refusalOf(root(), copied())).toBe('prerequisite-missing')
})
