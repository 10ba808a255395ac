import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runningOnLocalhost } from '../../../engine/play/testing/lab.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { App } from '../read/app.ts'
import { describeApps } from './descriptions.ts'

/** Returns whether the description is news to a reader. */
async function describe(stateFolder: string, { note = '2 objects from k8s', check = false, isNew = false } = {}) {
  const app = { system: { name: 'shop' }, notes: [note], entry: {} } as unknown as App
  const news: boolean[] = []
  const run = partialRun({
    stateFolder,
    options: { check, traits: { buildsLab: true } },
    lab: { apps: { shop: {} } },
    hosts: { found: new Map([['cp', isNew ? { is: 'absent' } : runningOnLocalhost]]) },
    emit: event => void (event.type === 'notice' && news.push(!event.routine)),
  })
  const { print, record } = describeApps([app], [])
  for (const step of [print, record]) await step.perform(run)
  expect(news).toHaveLength(1)
  return news[0]
}

test('an app is described until a run has applied it, and again when the text or the lab is new', async () => {
  const folder = writeFolder()
  expect([await describe(folder, { check: true }), readdirSync(folder)]).toEqual([true, []])
  expect(await describe(folder)).toBe(true)
  expect([await describe(folder), await describe(folder, { check: true })]).toEqual([false, false])
  expect(await describe(folder, { check: true, isNew: true })).toBe(true)
  expect(await describe(folder, { note: 'leaves out k8s/new.yaml' })).toBe(true)
})

test.each(['', '{"shop":', 'null'])('the damaged record %j is written again', async content => {
  const folder = writeFolder()
  writeFileSync(join(folder, 'app-descriptions.json'), content)
  expect([await describe(folder), await describe(folder)]).toEqual([true, false])
})
