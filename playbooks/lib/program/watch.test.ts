import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { exitCode } from '../../../engine/errors.ts'
import { listProject } from '../../../roles/apps/project.ts'
import { writeProject } from '../../../roles/apps/testing/project.ts'
import { repeatOnChanges } from './watch.ts'

test('an edit ends a waiting run, and watching goes on after a run that cannot read its files', async () => {
  const folder = writeProject({ old: '' })
  const said: string[] = []
  let rounds = 0
  const exit = await repeatOnChanges(
    async ({ outdated, watch }) => {
      rounds++
      if (rounds === 2) return exitCode.usage
      if (rounds === 1) {
        watch(() => listProject(folder))
        writeFileSync(join(folder, 'new'), '')
        await once(outdated, 'abort')
        said.push(outdated.reason)
      }
      return exitCode.interrupted
    },
    text => {
      said.push(text)
      rmSync(join(folder, 'old'), { force: true })
    },
  )
  expect(said.join('\n')).toMatch(/new has changed.\nWatching.*\n.*old has changed.$/)
  expect([exit, rounds]).toEqual([130, 3])
})
