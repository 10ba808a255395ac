import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { parseUsage, usageScript } from './folders.ts'

suiteNeeds('linux')

test('a file that a late clock has dated before the backup counts as newer, also after the clock was set', () => {
  const folder = writeFolder({ upload: 'text' })
  const backupTime = new Date(Date.now() + 600_000)
  const countNewer = (lagSeconds: number) =>
    parseUsage(execFileSync('sh', ['-c', usageScript(folder, backupTime, lagSeconds)]).toString()).newerFiles
  expect([countNewer(0), countNewer(660)]).toEqual([0, 1])
})
