import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { ExitCode } from '../../../engine/errors.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import { write } from '../../../engine/testing/files.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { adviseRecovery } from './recovery.ts'

/** The commands that follow a failed `up`. Without a target, it has failed before it reached a host. */
async function advise(target: string | undefined, exit: ExitCode, place: string): Promise<readonly string[]> {
  const stateFolder = writeFolder()
  for (const [name, day, files] of [
    ['early', 1, {}],
    ['late', 2, {}],
    ['damaged', 3, { gone: 1 }],
  ] as const) {
    const manifest = { version: 1, time: `2026-01-0${day}T00:00:00.000Z`, hosts: [], working: [], files }
    write(join(stateFolder, 'checkpoints', name, 'checkpoint.json'), JSON.stringify(manifest))
  }
  const commands: string[] = []
  await adviseRecovery(
    partialRun({
      stateFolder,
      lab: {},
      options: { traits: { buildsLab: true } },
      hosts: { found: new Map([['cp', { is: 'running' }]]) },
      results: {
        counts: new Map(target ? [['cp', { ok: 1 }]] : []),
        failures: new Map(target ? [[target, exit]] : []),
      },
      ending: { reportedFailures: [{ place }] },
      gate: { newestBackup: async () => ({ summary: 'just now', file: 'my lab.tar.age' }) },
      emit(event) {
        if (event.type === 'notice' && event.entry?.kind === 'recovery') commands.push(event.entry.key)
      },
    }),
  )
  return commands
}

test.each([
  ['cp', 70],
  ['cluster', 69],
] as const)('a failure of %s names the newest usable checkpoint, and the backup', async (target, exit) => {
  expect(await advise(target, exit, target)).toEqual([
    'npx andamio checkpoint revert late',
    "npx andamio restore 'my lab.tar.age'",
  ])
})

test.each([
  ["a mistake in the user's role", 'cp', 'web.mjs:10:5'],
  ['a refused manifest', 'cluster', 'cluster'],
  ['a full disk on this machine', 'cp', 'this machine'],
  ['a failed download', undefined, 'the mirror'],
])('%s is no reason to go back', async (_, target, place) => {
  expect(await advise(target, 70, place)).toEqual([])
})
