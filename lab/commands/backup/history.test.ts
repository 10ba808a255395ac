import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { newestBackup, recordBackup } from './history.ts'

let stateFolder: string
beforeEach(() => {
  stateFolder = mkdtempSync(join(tmpdir(), 'andamio-history-'))
})
afterEach(() => rmSync(stateFolder, { recursive: true }))

const now = Date.parse('2026-03-10T12:00:00Z')
const newest = () => newestBackup({ stateFolder }, now)

async function record(name: string, hoursAgo: number, hasVolumes = true): Promise<string> {
  const file = join(stateFolder, name)
  writeFileSync(file, '')
  await recordBackup({ stateFolder }, { file, hasVolumes, time: new Date(now - hoursAgo * 3600_000).toISOString() })
  return file
}

it('names the newest backup, also after an older one was restored', async () => {
  const file = await record('new', 0.5)
  await record('old', 30)
  expect(await newest()).toEqual({ file, summary: '30 minutes ago', time: '2026-03-10T11:30:00.000Z' })
})

it('does not let a backup without volumes hide the age of the last full one', async () => {
  await record('full', 9 * 24)
  await record('upgrade', 2, false)
  expect((await newest()).summary).toBe('2 hours ago, without volumes (with them: 9 days ago)')
})

it('counts no file that was deleted or written again', async () => {
  await record('reused', 5)
  await record('reused', 1, false)
  rmSync(await record('deleted', 0))
  expect((await newest()).summary).toBe('1 hour ago, without volumes')
})

it('knows none without a record, and replaces a damaged one', async () => {
  expect(await newest()).toEqual({ summary: 'none known' })
  writeFileSync(join(stateFolder, 'backups.json'), '[{')
  expect(await newest()).toEqual({ summary: 'none known' })
  await record('next', 0)
  expect((await newest()).summary).toBe('just now')
})
