import { readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { beforeEach, expect, it, vi } from 'vitest'
import { adviseRestore } from '../../../engine/inventory/command-for.ts'
import { writeFileAtomically } from '../../../engine/state/atomic.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { defaultKeyFile } from '../../../kube/backup/key.ts'
import { pinBuilds } from '../../../kube/registry/builds.ts'
import { writeEncryptedFile } from '../../testing/backups.ts'
import { findBackedUpBuilds, newestBackup, recordBackup } from './history.ts'

const [stateFolder, elsewhere] = [useEmptyFolder(), useEmptyFolder()]

const now = Date.parse('2026-03-10T12:00:00Z')
const newest = () => newestBackup({ stateFolder }, { now })

beforeEach(() => void vi.stubEnv('XDG_CONFIG_HOME', stateFolder))

async function record(name: string, hoursAgo: number, hasVolumes = true): Promise<string> {
  const file = join(elsewhere, name)
  await writeEncryptedFile(file)
  await recordBackup({ stateFolder }, { file, hasVolumes, time: new Date(now - hoursAgo * 3600_000).toISOString() })
  return file
}

it('names the newest backup, also after an older one was recorded again', async () => {
  const file = await record('new', 0.5)
  await record('old', 30)
  expect(await newest()).toEqual({ file, summary: '30 minutes ago', time: '2026-03-10T11:30:00.000Z' })
})

it('does not let a backup without volumes hide the age of the last full one', async () => {
  await record('full', 9 * 24)
  await record('upgrade', 2, false)
  expect((await newest()).summary).toBe('2 hours ago, without volumes (with them: 9 days ago)')
})

it('advises a backup with volumes only if those are lost', async () => {
  const advise = async (lost: 'objects' | 'volumes') => adviseRestore({ backup: await newest() }, lost)
  await record('upgrade', 2, false)
  expect(await advise('volumes')).toMatch(/ FILE$/)
  await record('full', 9 * 24)
  expect(await advise('volumes')).toMatch(/9 days ago.*\/full$/)
  expect(await advise('objects')).toMatch(/\/upgrade --no-volumes$/)
})

it('counts no file that was deleted or written again', async () => {
  await record('reused', 5)
  await record('reused', 1, false)
  rmSync(await record('deleted', 0))
  expect((await newest()).summary).toBe('1 hour ago, without volumes')
})

it('never names the backup of an empty etcd, even after a restore from it', async () => {
  const file = await record('whole', 5)
  const empty = { file: await record('empty', 0), time: new Date(now).toISOString(), hasVolumes: true, isEmpty: true }
  await recordBackup({ stateFolder }, empty)
  await record('renamed', 0)
  expect(await newest()).toMatchObject({ file })
})

it('knows none without a record, and sets a damaged one aside', async () => {
  expect(await newest()).toEqual({ summary: 'none known' })
  writeFileSync(join(stateFolder, 'backups.json'), '[{')
  expect(await newest()).toEqual({ summary: 'none known' })
  await record('next', 0)
  expect((await newest()).summary).toBe('just now')
  expect(readFileSync(join(stateFolder, 'backups.json.damaged'), 'utf8')).toBe('[{')
})

it("keeps a backup's builds after its name is used again, and after the record was damaged", async () => {
  const builds = ['3', '2', '1', 'unused'].map(tag => ({ name: 'web', tag, digest: '', time: '2026-01-01T00:00:00Z' }))
  for (const hoursAgo of [3, 2, 1]) {
    if (hoursAgo === 1) writeFileSync(join(stateFolder, 'backups.json'), '[,]')
    await pinBuilds(stateFolder, new Date(now - hoursAgo * 3600_000).toISOString(), [String(hoursAgo)])
    await record('reused', hoursAgo)
  }
  expect(await findBackedUpBuilds({ stateFolder }, builds)).toEqual(builds.slice(0, 3))
  await record('of another machine', 0)
  expect(await findBackedUpBuilds({ stateFolder }, builds)).toEqual(builds)
})

it("finds a backup of an earlier release by its name, but not another lab's or an unfinished one", async () => {
  vi.stubEnv('XDG_DATA_HOME', stateFolder)
  const ca = join(stateFolder, 'pki/ca.crt')
  writeFileAtomically(ca, '')
  utimesSync(ca, 0, new Date('2026-02-01'))
  const at = (end: string): string => join(stateFolder, 'andamio/backups', `${basename(stateFolder)}-${end}`)
  for (const end of ['20260101T120000Z.tar.age', 'two-20260309T120000Z.tar.age', '20260309T120000Z.tar.age.partial'])
    writeFileAtomically(at(end), '')
  expect(await newest()).toEqual({ summary: 'none known' })
  const file = at('20260301T120000Z.tar.age')
  await writeEncryptedFile(file)
  expect(await newest()).toEqual({
    file,
    summary: '9 days ago, contents not checked',
    time: '2026-03-01T12:00:00.000Z',
  })
  await recordBackup({ stateFolder }, { file, time: '2026-03-01T12:00:00.000Z', hasVolumes: true, isEmpty: true })
  expect(await newest()).toEqual({ summary: 'none known' })
})

it('counts no backup that cannot be opened', async () => {
  const file = await record('whole', 5)
  writeFileSync(await record('emptied', 1), '')
  const cut = { file: await record('cut', 0), time: new Date(now).toISOString(), hasVolumes: true, bytes: 10 ** 6 }
  await recordBackup({ stateFolder }, cut)
  expect(await newest()).toMatchObject({ file, summary: '5 hours ago' })
  rmSync(defaultKeyFile())
  expect(await newest()).toEqual({ summary: expect.stringMatching(/^none that can be opened .* key \S+ is missing/) })
})

it('advises the key that a backup was made with', async () => {
  const [file, key] = [join(elsewhere, 'own'), join(stateFolder, 'own.key')]
  await writeEncryptedFile(file, key)
  await recordBackup({ stateFolder }, { file, key, time: new Date(now).toISOString(), hasVolumes: true })
  expect(adviseRestore({ backup: await newest() }, 'volumes')).toContain(`${file} --key ${key}`)
})

it('says if the backup lacks a host whose data is at stake', async () => {
  const file = await record('partial', 0)
  await recordBackup({ stateFolder }, { file, time: new Date(now).toISOString(), hasVolumes: true, hosts: ['cp'] })
  const { summary } = await newestBackup({ stateFolder }, { hosts: ['cp', 'worker3'], now })
  expect(summary).toBe('just now, without worker3')
})

it('says which volumes the backup lacks, and which it copied while they changed, also after its restore', async () => {
  const backup = { file: await record('flawed', 0), time: new Date(now).toISOString(), hasVolumes: true }
  await recordBackup({ stateFolder }, { ...backup, omitted: ['/data of Pod shop/db'], inconsistent: ['/srv/volumes'] })
  await recordBackup({ stateFolder }, backup)
  expect((await newest()).summary).toBe('just now, without /data of Pod shop/db, perhaps inconsistent in /srv/volumes')
})

it('says that a backup in the state folder goes with the lab', async () => {
  await record(relative(elsewhere, join(stateFolder, 'inside')), 1)
  expect((await newest()).summary).toBe('1 hour ago, in the state folder, which down deletes')
})
